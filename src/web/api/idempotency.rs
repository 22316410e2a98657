//! Makes a request with an `Idempotency-Key` safe to repeat.
//!
//! The key is stored in the transaction of the action. A repeat on any replica waits for that transaction, and then
//! finds its result. A refused request stores nothing, so its key is still free.

use aws_lc_rs::hmac::{self, HMAC_SHA256};
use axum::http::StatusCode;
use axum::http::request::Parts;
use sqlx::PgConnection;

use super::problem::ApiError;
use crate::web::request_results;

pub(super) const HEADER: &str = "Idempotency-Key";
pub(super) const MAX_KEY_BYTES: usize = 255;

/// The digests of a request's key and content, if it has a key.
#[derive(Clone)]
pub(super) struct IdempotencyKey(Option<(hmac::Tag, hmac::Tag)>);

impl IdempotencyKey {
    /// The digests are keyed with the token, which the database never sees. A body can hold a password that is easy to
    /// guess.
    pub(super) fn from_request(token: &str, head: &Parts, body: &[u8]) -> Result<Self, ApiError> {
        let Some(key) = head.headers.get(HEADER) else { return Ok(Self(None)) };
        if !(1..=MAX_KEY_BYTES).contains(&key.len()) {
            let why = format!("{HEADER} must have 1 to {MAX_KEY_BYTES} characters; use a new UUID");
            return Err(ApiError::new(StatusCode::BAD_REQUEST, why));
        }
        let token = hmac::Key::new(HMAC_SHA256, token.as_bytes());
        let request = [format!("{} {}\n", head.method, head.uri.path()).as_bytes(), body].concat();
        Ok(Self(Some((hmac::sign(&token, key.as_bytes()), hmac::sign(&token, &request)))))
    }

    /// Returns the result of an earlier request with this key. If there is none, act and then call
    /// [`Self::store_result`].
    pub(super) async fn reserve(&self, transaction: &mut PgConnection) -> Result<Option<String>, ApiError> {
        let Some((key, request)) = &self.0 else { return Ok(None) };
        // The update changes nothing. It makes the statement return the row of the earlier request.
        let (is_same, result): (bool, String) = sqlx::query_as(
            "insert into postrider.api_requests as r (key_digest, request_digest) values ($1, $2)
                 on conflict (key_digest) do update set result = r.result
             returning r.request_digest = $2, r.result",
        )
        .bind(key.as_ref())
        .bind(request.as_ref())
        .fetch_one(transaction)
        .await?;
        if !is_same {
            return Err(ApiError::invalid(format!("this {HEADER} was used for another request; use a new one")));
        }
        Ok(Some(result).filter(|result| !result.is_empty()))
    }

    /// Stores the result, which must not be empty or secret.
    pub(super) async fn store_result(&self, transaction: &mut PgConnection, result: &str) -> Result<(), sqlx::Error> {
        let Some((key, _)) = &self.0 else { return Ok(()) };
        request_results::store_result(transaction, key.as_ref(), result).await
    }
}
