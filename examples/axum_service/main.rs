//! Postrider inside an axum service. A sign-out is one transaction, and its request does not wait for the clients that
//! are told about it.
//!
//! ```sh
//! postrider keys generate signing.pem
//! DATABASE_URL=postgresql://localhost/test cargo run --example axum_service -- signing.pem
//! curl -X POST http://127.0.0.1:3000/sign-out/SESSION
//! ```
//!
//! The service runs until Ctrl-C or SIGTERM. Then it takes no more requests, lets attempts finish, records their outcomes and
//! exits.

use std::error::Error;
use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use postrider::channels::BackchannelLogout;
use postrider::identity::{
    ReferenceDirectory, RevokedBy, SessionId, Sessions, create_account, create_session, revoke_sessions,
};
use postrider::keys::signing::SigningKeys;
use postrider::outbound::{HttpsClient, HttpsConfig};
use postrider::{Recorder, Subsystem};
use sqlx::PgPool;
use tokio::signal::unix::{Signal, SignalKind, signal};
use uuid::Uuid;

#[derive(Clone)]
struct Service {
    /// The service's own pool. The actors have separate connections, so neither can use up those of the other.
    pool: PgPool,
    recorder: Recorder,
    postrider: Subsystem,
}

type Answer<T> = Result<T, StatusCode>;

/// Logs the error. The caller learns only that there was one.
fn broken(error: impl std::fmt::Display) -> StatusCode {
    eprintln!("error: {error}");
    StatusCode::INTERNAL_SERVER_ERROR
}

async fn sign_in(State(service): State<Service>, Path(handle): Path<String>) -> Answer<String> {
    let mut transaction = service.pool.begin().await.map_err(broken)?;
    let account = create_account(&mut transaction, &handle).await.map_err(broken)?;
    let session = create_session(&mut transaction, account).await.map_err(broken)?;
    transaction.commit().await.map_err(broken)?;
    Ok(session.0.to_string())
}

/// Ends the session and records its logout messages in one transaction. The clients with tokens from the session are
/// told after the commit.
async fn sign_out(State(service): State<Service>, Path(session): Path<Uuid>) -> Answer<StatusCode> {
    let mut transaction = service.pool.begin().await.map_err(broken)?;
    let which = Sessions::One(SessionId(session));
    let revoked =
        revoke_sessions(&mut transaction, &service.recorder, which, RevokedBy::SignOut).await.map_err(broken)?;
    transaction.commit().await.map_err(broken)?;
    let found = revoked.sessions() > 0;
    revoked.committed(); // wakes the actors
    Ok(if found { StatusCode::NO_CONTENT } else { StatusCode::NOT_FOUND })
}

/// The state of each channel, for the host's own health page.
async fn health(State(service): State<Service>) -> Json<Vec<(String, String)>> {
    let channels = service.postrider.health().tree.channels;
    Json(channels.into_iter().map(|channel| (channel.channel.to_string(), format!("{:?}", channel.state))).collect())
}

/// Waits for Ctrl-C, or for SIGTERM, which Kubernetes and systemd send.
async fn terminated(mut sigterm: Signal) {
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        _ = sigterm.recv() => {}
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let key = std::env::args().nth(1).ok_or("give the file of a signing key: postrider keys generate signing.pem")?;
    let pool = PgPool::connect(&std::env::var("DATABASE_URL")?).await?;

    let keys = SigningKeys::from_pem_files(&[key.into()])?;
    let client = HttpsClient::new(HttpsConfig::default())?;
    let logout = BackchannelLogout::new(Arc::new(ReferenceDirectory), client, "https://idp.example".into(), keys);
    let postrider = Subsystem::builder(&pool).channel(logout).start().await?;

    let service = Service { pool, recorder: postrider.recorder(), postrider: postrider.clone() };
    let router = Router::new()
        .route("/sign-in/{handle}", post(sign_in))
        .route("/sign-out/{session}", post(sign_out))
        .route("/health", get(health))
        .with_state(service);
    let sigterm = signal(SignalKind::terminate())?;
    let listener = tokio::net::TcpListener::bind(std::env::var("LISTEN").unwrap_or("127.0.0.1:3000".into())).await?;
    println!("http://{}", listener.local_addr()?);
    axum::serve(listener, router).with_graceful_shutdown(terminated(sigterm)).await?;
    // All requests have ended. This finishes and records the attempts under way, for 15 s at most; other deliveries wait
    // in the database. Give the process more time than that, in Kubernetes with terminationGracePeriodSeconds.
    postrider.shut_down().await;
    Ok(())
}
