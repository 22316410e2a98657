//! Runs the service on a private PostgreSQL, calls it, and prints the messages that arrive. Nothing leaves this machine.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use axum::http::StatusCode;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use postrider::channels::webhook::{NewEndpoint, add_endpoint};
use postrider::keys::link_key::LinkKey;
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use postrider::local::ca::Ca;
use postrider::local::https::{Answer, Receiver};
use postrider::local::mailbox::Mailbox;
use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use postrider::outbound::AddressPolicy;
use postrider::{Key, Settings};
use serde_json::Value;
use sqlx::{Connection, PgConnection};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::host::{self, Fallible};

const THIS_MACHINE: &str = "127.0.0.1/32";

pub async fn run() -> Fallible {
    let folder = std::env::temp_dir().join(format!("postrider-example-{}", uuid::Uuid::new_v4().simple()));
    let done = run_in(&folder).await;
    let _ = std::fs::remove_dir_all(folder);
    done
}

async fn run_in(folder: &Path) -> Fallible {
    let postgres = PrivatePostgres::start(Options::new(Binaries::find(None)?, folder).throw_away()).await?;
    let (ca, mailbox) = (Ca::try_new()?, Mailbox::start(None).await?);
    let receiver = Receiver::start(ca.certify(&["127.0.0.1"]), |_, _| Answer::with(StatusCode::OK)).await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let (url, address, stop) = (postgres.url("postgres"), listener.local_addr()?, CancellationToken::new());

    let serving = host::serve(&url, settings(&ca, &mailbox)?, listener, stop.clone().cancelled_owned());
    let visiting = async {
        let _stop_afterwards = stop.drop_guard();
        timeout(Duration::from_secs(60), visit(address, &url, &mailbox, &receiver)).await?
    };
    let (served, visited) = tokio::join!(serving, visiting);
    served.and(visited)?;
    Ok(postgres.stop().await?)
}

fn settings(ca: &Ca, mailbox: &Mailbox) -> Fallible<Settings> {
    let mut settings = Settings::default();
    settings.issuer = "https://idp.example".into();
    settings.signing_keys = vec![Key::text(SigningKey::generate(SigningAlgorithm::Es256)?.to_pkcs8_pem()?)];
    settings.seal_keys = vec![Key::text(LinkKey::generate()?.to_text())];
    settings.webhook_key = vec![Key::text(LinkKey::generate()?.to_text())];
    settings.smtp_urls = vec![format!("smtp+plain://{}", mailbox.address())];
    settings.without_identity = true;
    settings.extra_roots = Some(ca.path().into());
    settings.networks.allow_network_for_tests_and_demos = vec![THIS_MACHINE.parse()?];
    // No URL has a host name, so the machine needs no name server.
    settings.name_server = Some(mailbox.address());
    Ok(settings)
}

async fn visit(service: SocketAddr, database_url: &str, mailbox: &Mailbox, receiver: &Receiver) -> Fallible {
    // The service answers once it has created Postrider's tables.
    call(service, "GET /health/live").await?;
    let mut database = PgConnection::connect(database_url).await?;
    sqlx::raw_sql(include_str!("tables.sql")).execute(&mut database).await?;
    let (url, event_types) = (&receiver.url("/hooks"), &["user.*".to_owned()]);
    let endpoint =
        NewEndpoint { owner: "acme", url, event_types, description: "", is_ordered: false, per_second: None };
    let policy = AddressPolicy::allowing_networks_for_tests_and_demos(vec![THIS_MACHINE.parse()?]);
    add_endpoint(&mut database, &endpoint, &policy).await?;

    call(service, "POST /sign-up/ada@example.com").await?;
    let mail = arrival(|| mailbox.received().pop()).await;
    println!("  the relay got a mail for {}: {}", mail.to, mail.field("Subject").unwrap_or_default());
    let webhook: Value = serde_json::from_slice(&arrival(|| receiver.requests().pop()).await.body)?;
    println!("  the customer got the webhook {}: {}", webhook["type"], webhook["data"]);

    let sign_in = sqlx::query("insert into grants values (1, 'shop', $1)").bind(receiver.url("/logout"));
    sign_in.execute(&mut database).await?;
    call(service, "POST /sign-out/1").await?;
    let form = arrival(|| receiver.requests().into_iter().find(|request| request.uri == "/logout")).await.body;
    let claims = form.split(|byte| *byte == b'.').nth(1).ok_or("the request has no logout token")?;
    let claims: Value = serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(claims)?)?;
    println!("  the application {} got a logout token for the user {}", claims["aud"], claims["sub"]);
    Ok(())
}

async fn call(service: SocketAddr, request: &str) -> Fallible {
    let mut stream = TcpStream::connect(service).await?;
    stream.write_all(format!("{request} HTTP/1.0\r\n\r\n").as_bytes()).await?;
    let status = BufReader::new(stream).lines().next_line().await?.ok_or("the service did not answer")?;
    println!("{request}: {}", status.trim_start_matches("HTTP/1.0 "));
    Ok(())
}

async fn arrival<T>(look: impl Fn() -> Option<T>) -> T {
    loop {
        match look() {
            Some(message) => return message,
            None => sleep(Duration::from_millis(10)).await,
        }
    }
}
