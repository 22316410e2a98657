//! One-time links, which sign a browser in to an admin page without accounts.
//!
//! A person who can write to the database is an operator already, so a command may create a link, and any replica
//! accepts it. A link is a row of `api_tokens` with only the permission `admin_page`. The API never accepts its secret,
//! which lacks a token's prefix.

use std::time::Duration;

use sqlx::{PgConnection, PgPool};
use uuid::Uuid;

use crate::identity::directory::TokenDigest;
use crate::queue::{Operator, interval};
use crate::web::api::tokens::delete_expired;

/// How long an unused link is valid.
pub const LIFETIME: Duration = Duration::from_secs(10 * 60);

/// The parameter of the sign-in page that carries the secret.
pub(super) const PARAMETER: &str = "link";

/// Stores a new link, and returns its **secret** path below the page. The visitor will act as `operator`.
///
/// # Errors
/// The database failed.
pub async fn create(connection: &mut PgConnection, operator: &Operator) -> Result<String, sqlx::Error> {
    let id = Uuid::now_v7();
    let name = format!("admin link {id}");
    let secret = random_secret();

    delete_expired(connection, &name).await?;
    sqlx::query(
        "insert into postrider.api_tokens
                (id, name, digest, created_by, expires_at, permissions, is_read_only, is_send_only)
         values ($1, $2, $3, $4, pg_catalog.statement_timestamp() + $5, '{admin_page}', true, true)",
    )
    .bind(id)
    .bind(name)
    .bind(TokenDigest::of_text(&secret).0)
    .bind(operator.name())
    .bind(interval(LIFETIME))
    .execute(connection)
    .await?;
    Ok(format!("/login?{PARAMETER}={secret}"))
}

/// Uses a link up, and returns its operator. Returns `None` if the link is unknown, used or expired.
pub(super) async fn redeem(pool: &PgPool, secret: &str) -> Result<Option<Operator>, sqlx::Error> {
    let delete = sqlx::query_scalar::<_, String>(
        "delete from postrider.api_tokens t
          where t.digest = $1 and 'admin_page' = any (t.permissions)
            and t.expires_at > pg_catalog.statement_timestamp()
         returning t.created_by",
    );
    Ok(delete.bind(TokenDigest::of_text(secret).0).fetch_optional(pool).await?.and_then(Operator::new))
}

/// Two UUIDs: 244 random bits.
pub(super) fn random_secret() -> String {
    format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple())
}
