//! Adds, lists and revokes the tokens of the API. The database stores only their digests.

use std::fmt::Write;

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde_json::json;
use sqlx::{Connection, PgConnection, PgPool};
use uuid::Uuid;

use crate::channels::webhook::POSTRIDER;
use crate::identity::directory::TokenDigest;
use crate::model::delivery::MAX_KEY_BYTES;
use crate::queue::{Operator, note_event};

/// Lets scanners for leaked secrets recognize a token.
const PREFIX: &str = "postrider_";
const RANDOM_BYTES: usize = 32;
const LONGEST_NAME: usize = 100;

/// A token without its text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, sqlx::FromRow)]
#[non_exhaustive]
pub struct Token {
    #[serde(skip)]
    pub(super) id: Uuid,
    /// A unique name. Acts are recorded with the author `token NAME`.
    pub name: String,
    /// The customer that it is limited to.
    pub customer: Option<String>,
    /// Whether it only reads.
    pub is_read_only: bool,
    /// When it was added.
    pub created_at: DateTime<Utc>,
    /// The operator who added it.
    pub created_by: String,
}

/// The limits of a new token. The default has none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scope {
    /// Limits it to the webhook endpoints of this customer, and to their deliveries.
    pub customer: Option<String>,
    /// It changes nothing and sees no secret.
    pub is_read_only: bool,
}

/// The reason that a token was not added.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The name is not valid.
    #[error("a token's name has 1 to 100 characters, none of them a control character")]
    Name,
    /// The customer is not valid.
    #[error("a customer has 1 to 500 bytes")]
    Customer,
    /// The customer's endpoints would hear of other customers.
    #[error("the customer `postrider` hears of the holds of all customers, so no token can be limited to it")]
    Reserved,
    /// The name is in use.
    #[error("another token has this name")]
    Taken,
    /// The system's random number generator failed.
    #[error("cannot get random numbers from the system")]
    Random,
    /// The database failed.
    #[error("database error")]
    Database(#[from] sqlx::Error),
}

/// Adds a token and returns its **secret** text, which cannot be read again.
///
/// # Errors
/// See [`TokenError`].
pub async fn add(
    connection: &mut PgConnection,
    name: &str,
    scope: &Scope,
    by: &Operator,
) -> Result<String, TokenError> {
    if Operator::new(name).is_none() || name.chars().count() > LONGEST_NAME {
        return Err(TokenError::Name);
    }
    if scope.customer.as_ref().is_some_and(|customer| !(1..=MAX_KEY_BYTES).contains(&customer.len())) {
        return Err(TokenError::Customer);
    }
    if scope.customer.as_deref() == Some(POSTRIDER) {
        return Err(TokenError::Reserved);
    }
    let mut random = [0; RANDOM_BYTES];
    aws_lc_rs::rand::fill(&mut random).map_err(|_| TokenError::Random)?;
    let mut text = PREFIX.to_owned();
    for byte in random {
        let _ = write!(text, "{byte:02x}");
    }
    let mut transaction = connection.begin().await?;
    let added = sqlx::query(
        "insert into postrider.api_tokens (id, name, digest, customer, is_read_only, created_by)
         values ($1, $2, $3, $4, $5, $6)
             on conflict (name) do nothing",
    )
    .bind(Uuid::now_v7())
    .bind(name)
    .bind(TokenDigest::of_text(&text).0)
    .bind(&scope.customer)
    .bind(scope.is_read_only)
    .bind(by.name())
    .execute(&mut *transaction)
    .await?;
    if added.rows_affected() == 0 {
        return Err(TokenError::Taken);
    }
    let what = json!({ "name": name, "customer": scope.customer, "is_read_only": scope.is_read_only, "by": by.name() });
    note_event(&mut transaction, "token_added", &what).await?;
    transaction.commit().await?;
    Ok(text)
}

/// Selects tokens as a [`Token`] reads them.
macro_rules! tokens {
    ($rest:literal) => {
        concat!(
            "select t.id, t.name, t.customer, t.is_read_only, t.created_at, t.created_by from postrider.api_tokens t ",
            $rest
        )
    };
}

/// Lists all tokens by name.
///
/// # Errors
/// The database failed.
pub async fn list(connection: &mut PgConnection) -> Result<Vec<Token>, sqlx::Error> {
    sqlx::query_as(tokens!("order by t.name")).fetch_all(connection).await
}

/// Revokes a token. Every replica refuses the next request with it. Returns false if no token has this name.
///
/// # Errors
/// The database failed.
pub async fn revoke(connection: &mut PgConnection, name: &str, by: &Operator) -> Result<bool, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let delete = sqlx::query("delete from postrider.api_tokens where name = $1").bind(name);
    if delete.execute(&mut *transaction).await?.rows_affected() == 0 {
        return Ok(false);
    }
    note_event(&mut transaction, "token_revoked", &json!({ "name": name, "by": by.name() })).await?;
    transaction.commit().await?;
    Ok(true)
}

pub(super) fn is_well_formed(text: &str) -> bool {
    text.strip_prefix(PREFIX).is_some_and(|random| random.len() == 2 * RANDOM_BYTES)
}

pub(super) async fn find(pool: &PgPool, text: &str) -> Result<Option<Token>, sqlx::Error> {
    sqlx::query_as(tokens!("where t.digest = $1")).bind(TokenDigest::of_text(text).0).fetch_optional(pool).await
}

pub(super) async fn any_exists(pool: &PgPool) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar("select exists (select from postrider.api_tokens)").fetch_one(pool).await
}
