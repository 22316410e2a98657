//! An auth service with its own tables and a channel for text messages. docs/auth-service.md walks through it.
//!
//! ```sh
//! cargo run --example auth_service                   # a tour on servers of its own, on this machine
//! cargo test --example auth_service                  # kills a sender
//! cargo run --example auth_service -- 127.0.0.1:3000 # with the guide's variables, until Ctrl-C or SIGTERM
//! ```
//!
//! The last form needs the tables of `tables.sql`. For tests, further arguments such as 127.0.0.0/8 allow receivers there.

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
    let variable = |name| std::env::var(name).map_err(|_| format!("set {name}, as in docs/auth-service.md"));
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
