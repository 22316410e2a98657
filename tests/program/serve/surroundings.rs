//! Ordinary troubles of the machine, the database and the relay.

use std::process::Stdio;

use postrider::local::ca::Ca;
use postrider::local::mailbox::Mailbox;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use support::eventually;
use support::program::{TIMEOUT, command, run, signal};

const SENDER: [&str; 4] = ["--mail-from", "post@mill.example", "--name-server", "127.0.0.1:9"];

#[tokio::test]
async fn a_log_that_cannot_be_written_ends_no_delivery() {
    let (database, mailbox) = (support::granted_database().await, Mailbox::start(None).await.unwrap());
    let (url, relay) = (database.url(), format!("smtp+plain://{}", mailbox.address()));
    let full_disk = Stdio::from(std::fs::File::options().write(true).open("/dev/full").unwrap());
    let without_reader = Stdio::from(std::io::pipe().unwrap().1);
    for (log, format, sent) in [(full_disk, "text", 1), (without_reader, "json", 2)] {
        let mut serve = command(&["serve", "--listen", "127.0.0.1:0", "--database-url", &url, "--smtp-url", &relay]);
        let mut serve = serve.args(SENDER).args(["--log-format", format]).stderr(log).spawn().unwrap();
        database.scalar::<String>("select postrider.send_mail('{ada@rcpt.example}', 'Hi', 'Hello')::text").await;
        eventually(TIMEOUT, "the mail arrives", async || {
            assert_eq!(serve.try_wait().unwrap(), None);
            mailbox.received().len() == sent
        })
        .await;
        signal(serve.id().unwrap(), "TERM");
        assert!(serve.wait().await.unwrap().success());
    }
}

#[tokio::test]
async fn a_refused_certificate_of_the_database_gets_advice_about_certificates() {
    let own = Ca::of_server(&["127.0.0.1"], |_| ());
    let trusted = Ca::new();
    for (identity, ca, mode, advice) in [
        (own.identity(), &own, "verify-full", "CA:FALSE"),
        (Ca::new().certify(&["127.0.0.1"]), &own, "verify-full", "PGSSLROOTCERT"),
        // A public authority would certify a stranger in the same way.
        (trusted.certify(&["stranger.example"]), &trusted, "verify-ca", "lacks the URL's host"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, root) = (listener.local_addr().unwrap(), ca.path().display());
        let tls = TlsAcceptor::from(std::sync::Arc::new(identity.server_config()));
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let _request_for_tls = stream.read_u64().await;
                _ = stream.write_all(b"S").await;
                _ = tls.accept(stream).await;
            }
        });
        let url = format!("postgresql://app@{address}/app?sslmode={mode}&sslrootcert={root}");
        let done = run(&["deliveries", "list", "--database-url", &url]).await;
        assert!(done.stderr.contains(advice) && !done.stderr.contains("the server runs"), "{done:?}");
    }
}

#[tokio::test]
async fn a_sleeping_database_and_a_port_without_tls_get_their_own_advice() {
    let (silent, mailbox) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Mailbox::start(None).await.unwrap());
    let url = format!("postgresql://app@{}/app", silent.local_addr().unwrap());
    let relay = format!("smtps://{}", mailbox.address());
    let doctor = ["doctor", "--database-url", &url, "--database-timeout", "1s", "--smtp-url", &relay];
    let done = run(&[&doctor[..], &SENDER].concat()).await;
    for advice in ["raise --database-timeout", "does not speak TLS on this port"] {
        assert!(done.stdout.contains(advice), "{done:?}");
    }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn an_address_is_found_and_erased_in_any_letter_case_under_a_turkish_locale() {
    // PostgreSQL 14 needs the locale from the machine.
    support::peer::needed();
    let (database, other) = (support::empty_database().await, support::empty_database().await);
    let has_icu_databases = other.scalar::<String>("show server_version_num").await.as_str() >= "15";
    let locale = if has_icu_databases { "locale_provider icu icu_locale 'tr'" } else { "locale 'tr_TR.UTF-8'" };
    let name = database.name();
    let create = format!("create database {name} template template0 encoding utf8 {locale}");
    for statement in [format!("drop database {name}"), create] {
        sqlx::query(sqlx::AssertSqlSafe(statement)).execute(other.pool()).await.unwrap();
    }
    find_and_erase_in_any_letter_case(database).await;
}

#[tokio::test]
async fn an_address_is_found_and_erased_in_any_letter_case() {
    find_and_erase_in_any_letter_case(support::empty_database().await).await;
}

async fn find_and_erase_in_any_letter_case(database: support::TestDatabase) {
    let url = database.url();
    let program = async |words: &[&str]| run(&[words, &["--database-url", &url]].concat()).await;
    program(&["migrate"]).await.ok();
    let record = "select postrider.put_account('1', 'one', 'Ida@mill.example')::text,
                         postrider.send_mail('{Ida@mill.example,ida@mIll.example,ida@mill.example,ada@mill.example}', 'Hi', 'Hi',
                                             bulk => true)";
    for person in ["--address=ida@mill.example", "--address=IDA@MILL.EXAMPLE", "--account=1"] {
        database.scalar::<String>(record).await;
        let listed = program(&["deliveries", "list", "--to", "ida@mill.example", "--json"]).await.json();
        assert_eq!(listed.as_array().unwrap().len(), 3);
        let of_domain = program(&["deliveries", "list", "--to", "@MILL.example", "--json"]).await.json();
        assert!(listed.as_array().unwrap().iter().all(|one| of_domain.to_string().contains(&one["id"].to_string())));
        assert_eq!(program(&["erase", person, "--yes", "--json"]).await.json()["erased"], 3, "{person}");
        assert_eq!(database.scalar::<String>("select count(*)::text from postrider_identity.accounts").await, "0");
    }
}
