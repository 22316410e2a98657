//! The database URL: TLS and several hosts, with real connections.

mod libpq;

use std::sync::Arc;

use postrider::local::ca::Ca;
use postrider::primary::Primary;
use sqlx::postgres::PgPoolOptions;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use support::program::{TIMEOUT, command, run, run_command};
use support::relay::Relay;
use support::{TestDatabase, eventually};

fn url(database: &TestDatabase, ports: &[u16], query: &str) -> String {
    let hosts: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    format!("postgresql://{}@{}/{}?{query}", database.options().get_username(), hosts.join(","), database.name())
}

/// Listens on a new port and runs `serve` for each connection, until the result is dropped.
async fn listen<F: Future<Output = ()> + Send + 'static>(
    serve: impl Fn(TcpStream) -> F + Send + 'static,
) -> (u16, JoinSet<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (port, mut task) = (listener.local_addr().unwrap().port(), JoinSet::new());
    task.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream));
        }
    });
    (port, task)
}

#[tokio::test]
async fn ssl_true_never_connects_in_plain_text() {
    let database = support::granted_database().await;
    let relay = Relay::start(&database.options()).await;
    let list = async |query| {
        run(&["deliveries", "list", "--database-url", &url(&database, &[relay.options().get_port()], query)]).await
    };
    list("sslmode=disable").await.ok();
    list("ssl=true").await.failed(7, &["TLS"]);
}

/// Like [`listen`], with a certificate from `ca` in front of `relay`.
async fn listen_with_tls(relay: &Relay, ca: &Ca) -> (u16, JoinSet<()>) {
    let behind = relay.options().get_port();
    let tls = TlsAcceptor::from(Arc::new(ca.certify(&["127.0.0.1", "db.example"]).server_config()));
    listen(move |mut client| {
        let tls = tls.clone();
        async move {
            client.read_u64().await.unwrap(); // SSLRequest
            client.write_all(b"S").await.unwrap();
            let Ok(mut client) = tls.accept(client).await else { return };
            let mut server = TcpStream::connect(("127.0.0.1", behind)).await.unwrap();
            _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
        }
    })
    .await
}

#[tokio::test]
async fn a_renewed_certificate_file_is_read_without_a_restart() {
    let (database, ca, former) = (support::granted_database().await, Ca::new(), Ca::new());
    let relay = Relay::start(&database.options()).await;
    let (port, _listening) = listen_with_tls(&relay, &ca).await;
    let query = format!("sslmode=verify-full&sslrootcert={}", former.path().display());
    let primary = Primary::find(url(&database, &[port], &query).parse().unwrap(), TIMEOUT).await.unwrap();
    let pool = primary.pool(PgPoolOptions::new());
    assert!(pool.acquire().await.is_err());

    pool.set_connect_options(primary.options().application_name("set by the host"));
    assert!(pool.acquire().await.is_err());

    std::fs::copy(ca.path(), former.path()).unwrap();
    eventually(TIMEOUT, "the pool trusts the new root", async || pool.acquire().await.is_ok()).await;
    assert_eq!(pool.connect_options().get_application_name(), Some("set by the host"));
}

#[tokio::test]
async fn the_server_is_checked_against_the_roots_that_the_url_names() {
    let (database, ca, other) = (support::granted_database().await, Ca::new(), Ca::new());
    let relay = Relay::start(&database.options()).await;
    let (port, _listening) = listen_with_tls(&relay, &ca).await;
    for (trusted, code) in [(&ca, 0), (&other, 7)] {
        for query in ["sslrootcert=system", &format!("sslmode=require&sslrootcert={}", trusted.path().display())] {
            let mut list = command(&[
                "deliveries",
                "list",
                "--database-timeout",
                "50s",
                "--database-url",
                &url(&database, &[port], query),
            ]);
            list.env("SSL_CERT_FILE", trusted.path()).env_remove("SSL_CERT_DIR");
            let done = run_command(list).await;
            assert_eq!(done.code, Some(code), "{query}: {done:?}");
        }
    }
}

#[tokio::test]
async fn the_connection_goes_to_hostaddr_and_the_certificate_is_checked_for_the_host() {
    let (database, ca) = (support::granted_database().await, Ca::new());
    let relay = Relay::start(&database.options()).await;
    let (port, _listening) = listen_with_tls(&relay, &ca).await;
    let login = format!("user={}&port={port}&sslrootcert={}", database.options().get_username(), ca.path().display());
    let url = format!("postgresql:///{}?{login}", database.name());

    for (host, code) in [("db.example", 0), ("other.example", 7)] {
        let whole = format!("{url}&host={host}&hostaddr=127.0.0.1&sslmode=verify-full");
        let in_url = command(&["deliveries", "list", "--database-url", &whole]);
        let mut in_variables = command(&["deliveries", "list", "--database-url", &url]);
        in_variables.envs([("PGHOST", host), ("PGHOSTADDR", "127.0.0.1"), ("PGSSLMODE", "verify-ca")]);

        for list in [in_url, in_variables] {
            let done = run_command(list).await;
            assert_eq!(done.code, Some(code), "{host}: {done:?}");
            assert_eq!(done.stderr.contains(&format!("on 127.0.0.1:{port}")), code != 0, "{done:?}");
        }
    }
}

#[tokio::test]
async fn of_several_hosts_the_one_that_answers_is_used() {
    let database = support::granted_database().await;
    let relay = Relay::start(&database.options()).await;
    let (broken, _listening) = listen(async |_| ()).await;
    let list = async |ports: [u16; 2], timeout| {
        let url = url(&database, &ports, "target_session_attrs=read-write&sslmode=disable");
        run(&["deliveries", "list", "--database-timeout", timeout, "--database-url", &url]).await
    };
    list([broken, relay.options().get_port()], "50s").await.ok();
    list([broken, broken], "3s")
        .await
        .failed(7, &["cannot connect to a primary", &format!("127.0.0.1:{broken} failed")]);
}

#[tokio::test]
async fn a_tls_file_that_cannot_be_read_is_named_only_if_it_is_the_cause() {
    let database = support::granted_database().await;
    let (offering_tls, _offering) = listen(async |mut client| {
        client.read_u64().await.unwrap(); // SSLRequest
        client.write_all(b"S").await.unwrap();
        _ = client.read_u8().await;
    })
    .await;
    // Closing with unread bytes resets the connection, which is an I/O error too.
    let (hanging_up, _hanging_up) = listen(async |mut client| drop(client.read_u8().await)).await;
    let ca = Ca::new();
    let without_key = format!("sslcert={}&sslkey=missing.pem", ca.path().display());
    for (ports, query, advice) in [
        (&[offering_tls][..], "sslmode=verify-full", "(PGSSLROOTCERT) cannot be read"),
        (&[offering_tls], "sslmode=require&sslrootcert=/", "(PGSSLROOTCERT) cannot be read"),
        (&[offering_tls, offering_tls], "sslmode=verify-full", "(PGSSLROOTCERT) cannot be read"),
        (&[offering_tls], "sslcert=missing.pem&sslkey=missing.pem", "(PGSSLCERT) cannot be read"),
        (&[offering_tls], &without_key, "(PGSSLKEY) cannot be read"),
        (&[hanging_up], "sslmode=verify-full", "that the server runs"),
    ] {
        let mut list = command(&["deliveries", "list", "--database-url", &url(&database, ports, query)]);
        list.env("PGSSLROOTCERT", "missing.pem");
        run_command(list).await.failed(7, &[advice]);
    }
}
