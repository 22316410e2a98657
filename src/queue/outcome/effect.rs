//! Effects: changes that a channel makes in the transaction that stores its outcome.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use sqlx::PgConnection;

use crate::queue::connection::database_error::describe_sqlx_error;
use crate::queue::outcome::transaction_guard::TransactionGuardError;

/// An effect could not be applied. The outcome is rolled back with it, and the delivery is tried again after its lease.
#[derive(Debug, thiserror::Error)]
#[error("the outcome's effect failed")]
pub struct EffectFailed(#[source] EffectError);

#[derive(Debug, thiserror::Error)]
enum EffectError {
    #[error(transparent)]
    Database(sqlx::Error),
    #[error(transparent)]
    NotCommitted(TransactionGuardError),
}

impl From<sqlx::Error> for EffectFailed {
    fn from(error: sqlx::Error) -> Self {
        Self(EffectError::Database(error))
    }
}

impl From<TransactionGuardError> for EffectFailed {
    fn from(error: TransactionGuardError) -> Self {
        Self(EffectError::NotCommitted(error))
    }
}

impl EffectFailed {
    /// The database's error, if that is the cause.
    pub(in crate::queue) fn database_error(&self) -> Option<&sqlx::Error> {
        match &self.0 {
            EffectError::Database(error) => Some(error),
            EffectError::NotCommitted(_) => None,
        }
    }

    /// The cause in words for the log, which quote no value.
    pub(in crate::queue) fn describe_cause(&self) -> String {
        match &self.0 {
            EffectError::Database(error) => describe_sqlx_error(error),
            EffectError::NotCommitted(error) => error.to_string(),
        }
    }
}

type Applied<'c> = Pin<Box<dyn Future<Output = Result<(), EffectFailed>> + Send + 'c>>;
type EffectFn = dyn for<'c> Fn(&'c mut PgConnection) -> Applied<'c> + Send + Sync;

/// A closure that writes in the outcome's transaction. These changes commit together with the outcome or not at all. It
/// may run more than once for one delivery, so it must be idempotent.
///
/// ```
/// use postrider::queue::Effect;
///
/// let remember_remote_id = Effect::new(|connection| {
///     Box::pin(async move {
///         sqlx::query("update links set remote_id = $1 where subject = $2")
///             .bind("2819c223").bind("alice")
///             .execute(connection).await?;
///         Ok(())
///     })
/// });
/// # let _ = remember_remote_id;
/// ```
#[derive(Clone)]
pub struct Effect {
    closure: Arc<EffectFn>,
    /// The closure is Postrider's own: see [`Effect::built_in`].
    pub(super) is_built_in: bool,
}

impl Effect {
    /// Creates an effect that runs `apply` on the outcome's connection.
    pub fn new(apply: impl for<'c> Fn(&'c mut PgConnection) -> Applied<'c> + Send + Sync + 'static) -> Self {
        Self { closure: Arc::new(apply), is_built_in: false }
    }

    /// An effect that never pauses between its statements, so it may lock what a login needs. Outcomes with clones of
    /// it are stored in one transaction, which runs it once.
    pub(crate) fn built_in(
        apply: impl for<'c> Fn(&'c mut PgConnection) -> Applied<'c> + Send + Sync + 'static,
    ) -> Self {
        Self { is_built_in: true, ..Self::new(apply) }
    }

    /// Joins two [built-in](Self::built_in) effects. Either may be missing.
    pub(crate) fn chain(first: Option<Self>, second: Option<Self>) -> Option<Self> {
        let both = match (first, second) {
            (Some(first), Some(second)) => [first, second],
            (first, second) => return first.or(second),
        };

        Some(Self::built_in(move |connection| {
            let [first, second] = both.clone();
            Box::pin(async move {
                first.apply(connection).await?;
                second.apply(connection).await
            })
        }))
    }

    pub(super) fn can_share_transaction(&self, other: &Self) -> bool {
        self.is_built_in && Arc::ptr_eq(&self.closure, &other.closure)
    }

    pub(in crate::queue) async fn apply(&self, connection: &mut PgConnection) -> Result<(), EffectFailed> {
        (self.closure)(connection).await
    }
}

impl fmt::Debug for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Effect")
    }
}
