//! Postrider inside an axum service, which is in `host.rs`. docs/embedding.md shows its output.
//!
//! ```sh
//! cargo run --example axum_service                   # on a private PostgreSQL, with receivers on this machine
//! cargo run --example axum_service -- 127.0.0.1:3000 # with the variables of `postrider serve`, until Ctrl-C or SIGTERM
//! ```
//!
//! The second form needs the tables of `tables.sql`. For tests, further arguments such as 127.0.0.0/8 allow receivers there.

mod host;
mod tour;

use postrider::Settings;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> host::Fallible {
    // rustls needs this choice if another dependency of yours turns on its feature `ring`.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();

    let mut arguments = std::env::args().skip(1);
    let Some(address) = arguments.next() else { return tour::run().await };
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let database_url = std::env::var("DATABASE_URL").map_err(|_| "set DATABASE_URL, or give no argument")?;
    let mut settings = Settings::from_env()?;
    for network in arguments {
        settings.networks.allow_network_for_tests_and_demos.push(network.parse()?);
    }

    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let stop = async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    let listener = TcpListener::bind(address).await?;
    eprintln!("listening on http://{}: /sign-up/ADDRESS, /sign-out/USER, /health/ready", listener.local_addr()?);
    host::serve(&database_url, settings, listener, stop).await
}
