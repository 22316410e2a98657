//! Ordinary troubles of the machine, the database and the relay.

use std::process::Stdio;

use postrider::local::ca::Ca;
use postrider::local::mailbox::Mailbox;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::channels::any_mail::text;
use support::eventually;
use support::program::{PATIENCE, command, run, signal};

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
        text(&database, "select postrider.send_mail('{ada@rcpt.example}', 'Hi', 'Hello')::text").await;
        eventually(PATIENCE, "the mail arrives", async || {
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
    for (identity, advice) in [(own.identity(), "CA:FALSE"), (Ca::new().certify(&["127.0.0.1"]), "PGSSLROOTCERT")] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, root) = (listener.local_addr().unwrap(), own.path().display());
        let tls = TlsAcceptor::from(std::sync::Arc::new(identity.server_config()));
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let _request_for_tls = stream.read_u64().await;
                _ = stream.write_all(b"S").await;
                _ = tls.accept(stream).await;
            }
        });
        let url = format!("postgresql://app@{address}/app?sslmode=verify-full&sslrootcert={root}");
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
