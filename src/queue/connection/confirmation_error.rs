//! The error of a claim whose commit no standby has confirmed.

use postrider_actors::QueueError;

/// Why a claim was not confirmed.
#[derive(Debug, thiserror::Error)]
pub(in crate::queue) enum ConfirmationError {
    #[error(
        "no standby in synchronous_standby_names confirmed a commit in time: look at pg_stat_replication as a role with pg_monitor, and start the standby if it is missing"
    )]
    StandbyAway,
    #[error("the primary was lost or replaced before its standby confirmed a commit")]
    PrimaryLost,
}

impl ConfirmationError {
    pub(in crate::queue) fn into_queue_error(self, during: &'static str) -> QueueError {
        QueueError::Unreachable { during, source: Box::new(self) }
    }
}
