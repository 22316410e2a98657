//! A request that has passed the guard, and the privileges of its token.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use sqlx::pool::PoolConnection;
use sqlx::{Postgres, Transaction};

use super::Api;
use super::idempotency::IdempotencyKey;
use super::problem::ApiError;
use super::tokens::{self, Permission, Token};
use crate::customer::{Caller, ConnectionWithPermit};
use crate::queue::Operator;

/// Checking and sealing a larger body, and sending it to the server, can take longer than a transaction may usually
/// pause.
const LARGE_BODY_BYTES: usize = 512 * 1024;
const EXTEND_IDLE_TIMEOUT_SQL: &str = "set local idle_in_transaction_session_timeout = '5s'";

#[derive(Clone)]
pub(super) struct ApiContext {
    pub(super) api: Arc<Api>,
    pub(super) token: Token,
    /// The rights of the token below HTTP.
    pub(super) caller: Caller,
    pub(super) idempotency: IdempotencyKey,
    pub(super) body_bytes: usize,
}

impl<S: Sync> FromRequestParts<S> for ApiContext {
    type Rejection = StatusCode;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        parts.extensions.remove().ok_or(StatusCode::UNAUTHORIZED)
    }
}

impl ApiContext {
    pub(super) fn new(api: &Arc<Api>, token: Token, idempotency: IdempotencyKey, body_bytes: usize) -> Self {
        let author = Operator::new(tokens::author(&token.name)).unwrap_or_else(|| Operator::from_static("token"));
        let caller = Caller::new(Arc::clone(&api.config), token.customer.clone(), author);
        Self { api: Arc::clone(api), token, caller, idempotency, body_bytes }
    }

    /// A connection for reading. Drop it before you ask for another, because a customer gets one at a time.
    pub(super) async fn connect(&self) -> Result<ConnectionWithPermit<PoolConnection<Postgres>>, sqlx::Error> {
        self.caller.connect().await
    }

    /// Begins the transaction of an action. After a lock timeout in it, the guard runs the handler again.
    pub(super) async fn begin(&self) -> Result<ConnectionWithPermit<Transaction<'static, Postgres>>, sqlx::Error> {
        self.caller.begin().await
    }

    /// Like [`begin`](Self::begin), but any token waits only briefly for a lock, as a customer's does.
    pub(super) async fn begin_with_short_lock_timeout(
        &self,
    ) -> Result<ConnectionWithPermit<Transaction<'static, Postgres>>, sqlx::Error> {
        let mut transaction = self.caller.begin_with_short_lock_timeout().await?;
        if self.body_bytes > LARGE_BODY_BYTES {
            sqlx::raw_sql(EXTEND_IDLE_TIMEOUT_SQL).execute(&mut *transaction).await?;
        }
        Ok(transaction)
    }

    /// The author that actions are stored with.
    pub(super) fn operator(&self) -> Operator {
        self.caller.author().clone()
    }

    /// Refuses a customer's token. `action` completes "a customer's token may not".
    pub(super) fn deny_customer_token(&self, action: &str) -> Result<(), ApiError> {
        Ok(self.caller.deny_customer(action)?)
    }

    pub(super) fn require(&self, permission: Permission) -> Result<(), ApiError> {
        self.deny_customer_token("use this route")?;
        if self.token.permissions.contains(&permission) {
            return Ok(());
        }
        let word = permission.as_str();
        Err(ApiError::insufficient_scope(format!(
            "this token lacks the permission `{word}`; add one with `postrider tokens add NAME --allow {word}`"
        )))
    }

    /// Counts a delivery that the request records. Each stays in the host's database for days.
    pub(super) fn check_message_rate(&self) -> Result<(), ApiError> {
        self.caller.customer().map_or(Ok(()), |customer| self.api.limits.check_message_rate(customer))
    }

    /// A URL as the token may see it. The query can be a secret.
    pub(super) fn redact_url(&self, mut url: String) -> String {
        if let Some(query) = url.find('?').filter(|_| self.token.is_read_only) {
            url.truncate(query);
        }
        url
    }
}
