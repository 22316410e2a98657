//! `postrider deliveries retry` and `cancel` of a single delivery.

use postrider::internal::{old_url_note, retry_warning};
use postrider::queue::{self, OperateError, Operator};
use postrider_actors::DeliveryId;

use super::bulk::confirm;
use super::query_failure;
use crate::connection::ReconnectingSession;
use crate::failure::{Exit, Failure, exit_code_for};
use crate::stderr::print_stderr;

pub(super) async fn retry(
    connection: &mut ReconnectingSession<'_>,
    id: DeliveryId,
    is_interactive: bool,
    by: &Operator,
) -> Result<String, Failure> {
    if let Some(warning) = retry_warning(connection, id).await.map_err(query_failure("reading the delivery"))? {
        print_stderr(format!("warning: {warning}"));
        confirm("Retry it anyway?", !is_interactive).await?;
    }
    connection
        .run_with_retry(async |connection| queue::retry(connection, id, by).await)
        .await
        .map_err(|error| to_failure(&error))?;
    print_stderr(format!(
        "delivery {id} is due now, by {}; the receiver may get it twice, with the same id",
        by.name()
    ));
    old_url_note(connection, id)
        .await
        .map_err(query_failure("reading the receiver"))?
        .into_iter()
        .for_each(print_stderr);
    Ok(String::new())
}

pub(super) async fn cancel(
    connection: &mut ReconnectingSession<'_>,
    id: DeliveryId,
    by: &Operator,
) -> Result<String, Failure> {
    let before = queue::get(connection, id).await.map_err(query_failure("reading the delivery"))?;
    connection
        .run_with_retry(async |connection| queue::cancel(connection, id, by).await)
        .await
        .map_err(|error| to_failure(&error))?;
    print_stderr(format!("cancelled delivery {id}, by {}", by.name()));
    if before.is_some_and(|row| row.leased_until.is_some()) {
        print_stderr("it was being sent and may still reach the receiver");
    }
    Ok(String::new())
}

/// The failure for a refused change, with the next step.
pub(super) fn to_failure(error: &OperateError) -> Failure {
    let exit = match error {
        OperateError::NotFound(_) => Exit::NotFound,
        OperateError::NotAllowed { .. } => Exit::NotAllowed,
        OperateError::Database(error) => exit_code_for(error),
    };
    let failure = Failure::of(exit, error);
    match error {
        OperateError::NotFound(_) => failure
            .advise("see `postrider deliveries list`; by default, finished deliveries are deleted after 7 or 30 days"),
        OperateError::NotAllowed { id, .. } => failure.advise(format!("see `postrider deliveries explain {id}`")),
        OperateError::Database(_) => failure,
    }
}
