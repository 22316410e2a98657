//! A service that mails links to reset a password. docs/embedding.md has its variables, and explains it.

use std::{env, error::Error, time::Duration};

use aws_lc_rs::digest::{SHA256, digest};
use axum::{Router, extract::State, http::StatusCode, routing};
use postrider::{Mail, Postrider};
use sqlx::PgPool;
use tokio::signal::unix::{SignalKind, signal};

const LINK_LIFETIME: Duration = Duration::from_secs(30 * 60);
const RESET_PAUSE: Duration = Duration::from_secs(5 * 60);
const YOUR_TABLES: &str = "
    create table if not exists members (address text primary key, reset_hash bytea, reset_until timestamptz);
    insert into members values ('ada@example.com') on conflict do nothing";

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    // Without this line, rustls can panic if another dependency turns on its feature `ring`.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let pool = PgPool::connect(&env::var("DATABASE_URL")?).await?;
    sqlx::raw_sql(YOUR_TABLES).execute(&pool).await?;

    // Creates Postrider's tables, starts the actors, and serves health and metrics on POSTRIDER_LISTEN.
    let post = Postrider::from_env()?.install_metrics().start().await?;
    eprintln!("health is on {}", post.address().ok_or("set POSTRIDER_LISTEN")?);

    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let stop = async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    let app = Router::new().route("/reset", routing::post(reset)).with_state((pool, post.clone()));
    let listener = tokio::net::TcpListener::bind(env::var("SHOP_LISTEN")?).await?;
    eprintln!("listening on http://{}: POST /reset", listener.local_addr()?);
    let served = axum::serve(listener, app).with_graceful_shutdown(stop).await;
    post.shut_down().await;
    Ok(served?)
}

async fn reset(State((pool, post)): State<(PgPool, Postrider)>, address: String) -> StatusCode {
    let Err(error) = send_reset(&pool, &post, &address).await else { return StatusCode::ACCEPTED };
    eprintln!("cannot record the reset: {error}");
    StatusCode::INTERNAL_SERVER_ERROR
}

async fn send_reset(pool: &PgPool, post: &Postrider, address: &str) -> Result<(), Box<dyn Error>> {
    let token = uuid::Uuid::new_v4().to_string();
    let link = format!("https://shop.example/reset/{token}");
    let mail = Mail::new("Reset your password", format!("Choose a new password: {link}"))
        .with_html(format!(r#"<p><a href="{link}">Choose a new password</a></p>"#))
        .with_max_age(LINK_LIFETIME)
        .with_reference("password reset")
        .replacing("password reset")
        .to(address);

    let mut transaction = pool.begin().await?;
    // `reset_until - $2` is the time of the last reset. During the pause, its link stays valid and nothing is sent.
    let update = "update members set reset_hash = $1, reset_until = now() + $2
                   where address = $3 and (reset_until is null or reset_until - $2 < now() - $4)";
    let updated = sqlx::query(update)
        .bind(digest(&SHA256, token.as_bytes()).as_ref())
        .bind(LINK_LIFETIME)
        .bind(address)
        .bind(RESET_PAUSE)
        .execute(&mut *transaction)
        .await?;
    if updated.rows_affected() == 1 {
        post.send(&mut transaction, mail).await?;
    }
    Ok(transaction.commit().await?)
}
