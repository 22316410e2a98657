//! Effects: changes that a channel makes in the transaction that stores its outcome.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use postrider_actors::{Attempted, Ended, ErrorKind, Outcome, Reason, Verdict};
use sqlx::PgConnection;

use crate::model::cause;
use crate::model::receipt::Receipt;
use crate::model::receiver_signal::ReceiverSignal;
use crate::outbound::LastRequest;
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
    /// `None` if the effect only carries values for the row. Such an outcome is stored like one without an effect.
    closure: Option<Arc<EffectFn>>,
    /// It travels here because hosts build the engine's types, which can gain no field.
    last_request: LastRequest,
    /// The closure is Postrider's own: see [`Effect::built_in`].
    pub(super) is_built_in: bool,
    /// Why a success needed no send.
    not_sent: Option<&'static ErrorKind>,
}

impl Effect {
    /// An effect that writes nothing.
    pub(crate) fn none() -> Self {
        Self { closure: None, last_request: LastRequest::default(), is_built_in: false, not_sent: None }
    }

    /// Creates an effect that runs `apply` on the outcome's connection.
    pub fn new(apply: impl for<'c> Fn(&'c mut PgConnection) -> Applied<'c> + Send + Sync + 'static) -> Self {
        Self { closure: Some(Arc::new(apply)), ..Self::none() }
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
        self.is_built_in
            && self.closure.as_ref().zip(other.closure.as_ref()).is_some_and(|(own, other)| Arc::ptr_eq(own, other))
    }

    pub(crate) fn with_last_request(self, last_request: LastRequest) -> Self {
        Self { last_request, ..self }
    }

    /// A success without a send, for one of the reasons in [`not_sent`](crate::model::not_sent).
    pub(crate) fn not_sent(why: &'static ErrorKind, effect: Option<Self>) -> Attempted<Self> {
        let effect = Self { not_sent: Some(why), ..effect.unwrap_or_else(Self::none) };
        Attempted { outcome: Outcome::Succeeded, effect: Some(effect) }
    }

    /// Why the attempt of this effect succeeded without a send.
    pub(in crate::queue) fn why_not_sent(&self) -> Option<Reason> {
        self.not_sent.map(Reason::declared)
    }

    pub(crate) const fn has_closure(&self) -> bool {
        self.closure.is_some()
    }

    pub(in crate::queue) async fn apply(&self, connection: &mut PgConnection) -> Result<(), EffectFailed> {
        let Some(closure) = &self.closure else { return Ok(()) };
        closure(connection).await
    }
}

/// The effect of an outcome, if it needs a transaction.
pub(super) fn transactional_effect(ended: &Ended<Effect>) -> Option<&Effect> {
    ended.effect.as_ref().filter(|effect| effect.has_closure())
}

/// What an attempt says about its receiver.
pub(in crate::queue) fn receiver_signal(ended: &Ended<Effect>) -> ReceiverSignal {
    // An attempt that its sender has ended at the time limit has noted nothing. A connect would have given up sooner,
    // so the receiver was reached.
    let was_cut_short = matches!(ended.verdict, Verdict::Retry { reason: Reason::Timeout, .. });
    ReceiverSignal::from_verdict(
        &ended.verdict,
        ended.effect.as_ref().map_or(was_cut_short, |effect| effect.last_request.was_sent),
        ended.effect.as_ref().is_some_and(|effect| effect.last_request.was_connection_stale),
    )
}

/// The HTTP status or SMTP code that the receiver answered with.
pub(super) fn response_code(ended: &Ended<Effect>) -> Option<i16> {
    let in_reason = match ended.verdict {
        Verdict::Retry { reason: Reason::Code(code), .. }
        | Verdict::Failed { reason: Reason::Code(code) }
        | Verdict::Cancelled { reason: Reason::Code(code) } => Some(code).filter(|code| code.get() > 0),
        _ => None,
    };
    in_reason.or_else(|| ended.effect.as_ref()?.last_request.code)?.get().try_into().ok()
}

/// The receipt of a success. A host's channel may send a mail and then fail at a later step.
pub(super) fn receipt(ended: &Ended<Effect>) -> Option<&Receipt> {
    ended.effect.as_ref()?.last_request.receipt.as_deref().filter(|_| ended.verdict == Verdict::Succeeded)
}

/// The cause of the error, if the attempt has noted one that fits.
pub(super) fn error_cause(ended: &Ended<Effect>) -> Option<cause::ErrorCause> {
    match ended.verdict {
        Verdict::Retry { reason, .. } | Verdict::Defer { reason, .. } | Verdict::Failed { reason } => {
            ended.effect.as_ref()?.last_request.cause.filter(|cause| cause.can_explain(reason))
        }
        _ => None,
    }
}

impl fmt::Debug for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Effect")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_success_without_a_send_keeps_its_reason() {
        static GONE: ErrorKind = ErrorKind::new("gone", "the recipient is gone");
        let effect = Effect::not_sent(&GONE, None).effect;
        assert_eq!(effect.as_ref().and_then(Effect::why_not_sent), Some(Reason::declared(&GONE)));
    }
}
