//! A request that has passed the guard, and the rights of its token.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use sqlx::pool::PoolConnection;
use sqlx::{Postgres, Transaction};

use super::Api;
use super::connections::Borrowed;
use super::once::Once;
use super::problem::Refusal;
use super::tokens::{Permission, Token};
use crate::outbound::AddressPolicy;
use crate::queue::Operator;

/// Checking and sealing a larger body, and sending it to the server, can take longer than a transaction may usually pause.
const LARGE_BODY: usize = 512 * 1024;
const WAIT_FOR_LARGE_BODY: &str = "set local idle_in_transaction_session_timeout = '5s'";

#[derive(Clone)]
pub(super) struct Call {
    pub(super) api: Arc<Api>,
    pub(super) token: Token,
    pub(super) once: Once,
    pub(super) body_bytes: usize,
}

impl<S: Sync> FromRequestParts<S> for Call {
    type Rejection = StatusCode;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        parts.extensions.remove().ok_or(StatusCode::UNAUTHORIZED)
    }
}

impl Call {
    /// A connection for reading. Drop it before you ask for another, because a customer gets one at a time.
    pub(super) async fn connect(&self) -> Result<Borrowed<PoolConnection<Postgres>>, sqlx::Error> {
        self.api.connections.connect(self.customer()).await
    }

    /// Begins the transaction of an act. After a lock timeout in it, the guard runs the handler again.
    pub(super) async fn begin(&self) -> Result<Borrowed<Transaction<'static, Postgres>>, sqlx::Error> {
        self.api.connections.begin(self.customer(), self.customer().is_some()).await
    }

    /// Like [`begin`](Self::begin), but any token waits only briefly for a lock, as a customer's does.
    pub(super) async fn begin_giving_way(&self) -> Result<Borrowed<Transaction<'static, Postgres>>, sqlx::Error> {
        let mut transaction = self.api.connections.begin(self.customer(), true).await?;
        if self.body_bytes > LARGE_BODY {
            sqlx::raw_sql(WAIT_FOR_LARGE_BODY).execute(&mut *transaction).await?;
        }
        Ok(transaction)
    }

    /// The author that acts are recorded with.
    pub(super) fn by(&self) -> Operator {
        Operator::new(format!("token {}", self.token.name)).unwrap_or_else(|| Operator::from_static("token"))
    }

    /// The customer that the token is limited to.
    pub(super) fn customer(&self) -> Option<&str> {
        self.token.customer.as_deref()
    }

    /// Refuses a customer's token. `act` completes "a customer's token may not".
    pub(super) fn refuse_customer(&self, act: &str) -> Result<(), Refusal> {
        self.customer().map_or(Ok(()), |_| Err(Refusal::lacks_right(format!("a customer's token may not {act}"))))
    }

    pub(super) fn require(&self, permission: Permission) -> Result<(), Refusal> {
        self.refuse_customer("use this route")?;
        if self.token.permissions.contains(&permission) {
            return Ok(());
        }
        let word = permission.as_str();
        Err(Refusal::lacks_right(format!(
            "this token lacks the permission `{word}`; add one with `postrider tokens add NAME --allow {word}`"
        )))
    }

    /// The customer that a request means: the token's own, or else the one that it names.
    pub(super) fn customer_meant(&self, named: Option<String>) -> Result<Option<String>, Refusal> {
        if named.is_some() && named != self.token.customer {
            self.refuse_customer("name another customer")?;
        }
        Ok(named.or_else(|| self.token.customer.clone()))
    }

    /// Counts a delivery that the request records. Each stays in the host's database for days.
    pub(super) fn count_message(&self) -> Result<(), Refusal> {
        self.customer().map_or(Ok(()), |customer| self.api.limits.check_messages(customer))
    }

    pub(super) fn policy(&self) -> AddressPolicy {
        match self.customer() {
            Some(_) => self.api.policy.without_private_networks(),
            None => self.api.policy.clone(),
        }
    }

    /// A URL as the token may see it. The query can be a secret.
    pub(super) fn shown_url(&self, mut url: String) -> String {
        if let Some(query) = url.find('?').filter(|_| self.token.is_read_only) {
            url.truncate(query);
        }
        url
    }
}
