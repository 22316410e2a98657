//! An auth service with its own tables and a channel for text messages. docs/auth-service.md explains its main parts.
//!
//! ```sh
//! cargo run --example auth_service                   # a tour on servers of its own, on this machine
//! cargo test --example auth_service                  # kills a sender
//! cargo run --example auth_service -- 127.0.0.1:3000 # with the variables below, until Ctrl-C or SIGTERM
//! ```
//!
//! The last form needs the tables of `tables.sql`. For tests, further arguments such as 127.0.0.0/8 allow receivers there.
//!
//! ```sh
//! (umask 077 && openssl rand -hex 32 > seal.key && openssl rand -hex 32 > link.key)
//! (umask 077 && openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out signing.pem)
//! export DATABASE_URL=postgresql://auth@localhost/auth
//! export POSTRIDER_WITHOUT_IDENTITY=true       # leaves out Postrider's own tables of accounts
//! export POSTRIDER_SMTP_URLS='smtps://USER:PASSWORD@relay.example'
//! export POSTRIDER_MAIL_FROM='Example <no-reply@id.example>'
//! export POSTRIDER_PAGES=https://id.example    # the base of the links in mail
//! export POSTRIDER_LINK_KEY=$(cat link.key)
//! export POSTRIDER_SEAL_KEY=$(cat seal.key)
//! export POSTRIDER_ISSUER=https://id.example   # this and the next are only for logout
//! export POSTRIDER_SIGNING_KEYS=signing.pem
//! export SMS_URL=https://api.twilio.com/2010-04-01/Accounts/SID/Messages.json SMS_FROM=+15555550100
//! export SMS_AUTHORIZATION="Basic $(printf %s SID:TOKEN | openssl base64 -A)"
//! ```
//!
//! To copy this example into a project of your own, give it these dependencies. Without the admin page, the feature
//! `embed` can replace `service`.
//!
//! ```toml
//! [dependencies]
//! postrider = { git = "…", default-features = false, features = ["service"] }
//! async-trait = "0.1"
//! axum = "0.8"
//! rustls = "0.23"
//! serde = { version = "1", features = ["derive"] }
//! serde_json = "1"
//! sqlx = { version = "0.9", features = ["postgres", "uuid"] }
//! tokio = { version = "1", features = ["full"] }
//! tracing-subscriber = "0.3"
//! uuid = { version = "1", features = ["v4"] }
//!
//! [dev-dependencies]
//! postrider = { git = "…", features = ["cli"] } # the local servers for tests
//! ```

mod accounts;
mod directory;
mod local;
mod routes;
mod sms;
mod start;
#[cfg(test)]
mod tests;
mod tour;

use postrider::Settings;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> accounts::Fallible {
    // rustls needs this choice if another dependency of yours turns on its feature `ring`.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();

    let mut arguments = std::env::args().skip(1);
    let Some(address) = arguments.next() else { return tour::run().await };
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let variable = |name| std::env::var(name).map_err(|_| format!("set {name}, as the head of main.rs shows"));
    let twilio = sms::Twilio {
        url: variable("SMS_URL")?,
        authorization: variable("SMS_AUTHORIZATION")?,
        from: variable("SMS_FROM")?,
    };
    let mut settings = Settings::from_env()?;
    for network in arguments {
        settings.networks.allow_network_for_tests_and_demos.push(network.parse()?);
    }

    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let listener = TcpListener::bind(address).await?;
    eprintln!("listening on http://{}: /sign-up, /code, /sign-in, /admin, /health/ready", listener.local_addr()?);
    let accounts = start::start(settings, twilio).await?;
    let app = routes::routes(accounts.clone());
    let drained = async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        accounts.post.shut_down().await;
    };
    Ok(axum::serve(listener, app).with_graceful_shutdown(drained).await?)
}
