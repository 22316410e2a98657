//! A service with its own users. It sends sealed mail, webhooks and logout tokens, and follows a failover.

use std::error::Error;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::{Router, routing};
use postrider::primary::Primary;
use postrider::{Logout, Mail, Postrider, Settings, WebhookEvent};
use serde_json::json;
use sqlx::postgres::{PgPool, PgPoolOptions};
use tokio::net::TcpListener;

pub type Fallible<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;
type Shared = State<(PgPool, Postrider)>;

/// Serves until `stop` has come and the attempts under way have finished.
pub async fn serve(
    database_url: &str,
    settings: Settings,
    listener: TcpListener,
    stop: impl Future<Output = ()> + Send + 'static,
) -> Fallible {
    let primary = Primary::find(database_url.parse()?, settings.database_timeout).await?;
    let pool = primary.pool(PgPoolOptions::new());
    let post = Postrider::builder(settings).following(&primary).start().await?;
    // Health has no login. If this port is public, serve health on POSTRIDER_LISTEN instead, as reset_mail.rs does.
    let app = routes().merge(post.health_routes()).with_state((pool, post.clone()));
    let drained = async move {
        stop.await;
        post.shut_down().await;
    };
    Ok(axum::serve(listener, app).with_graceful_shutdown(drained).await?)
}

async fn sign_up(State((pool, post)): Shared, Path(address): Path<String>) -> Fallible {
    let mut transaction = pool.begin().await?;
    let insert = "insert into users (address, code) values ($1, gen_random_uuid()) returning id, code::text";
    let (user, code): (i64, String) = sqlx::query_as(insert).bind(&address).fetch_one(&mut *transaction).await?;
    post.send(&mut transaction, Mail::new("Your code", format!("It is {code}.")).to(&address)).await?;
    post.send(&mut transaction, WebhookEvent::new("acme", "user.created", &json!({ "user": user }))).await?;
    Ok(transaction.commit().await?)
}

async fn sign_out(State((pool, post)): Shared, Path(user): Path<i64>) -> Fallible {
    let mut transaction = pool.begin().await?;
    let delete = "delete from grants where user_id = $1 returning client, logout_uri";
    let grants: Vec<(String, String)> = sqlx::query_as(delete).bind(user).fetch_all(&mut *transaction).await?;
    for (client, uri) in grants {
        post.send(&mut transaction, Logout::client(client, uri).subject(user)).await?;
    }
    Ok(transaction.commit().await?)
}

fn routes() -> Router<(PgPool, Postrider)> {
    Router::new()
        .route("/sign-up/{address}", routing::post(async |shared, address| status(sign_up(shared, address).await)))
        .route("/sign-out/{user}", routing::post(async |shared, user| status(sign_out(shared, user).await)))
}

/// Logs the error. The caller learns only that there was one.
fn status(done: Fallible) -> StatusCode {
    let Err(error) = done else { return StatusCode::NO_CONTENT };
    eprintln!("error: {error}");
    StatusCode::INTERNAL_SERVER_ERROR
}
