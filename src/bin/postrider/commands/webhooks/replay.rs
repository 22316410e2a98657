//! `postrider webhooks replay`: sends the messages of a period again.

use clap::Args;
use postrider::channels::webhook::{Endpoint, replay_accepted, replay_cancelled, replay_refused};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::commands::deliveries::which::PeriodArguments;
use crate::connection::failed;
use crate::failure::{Exit, Failure};
use crate::operator::By;

#[derive(Debug, Args)]
pub(crate) struct ReplayArguments {
    /// The endpoint's id.
    pub(super) id: Uuid,
    #[command(flatten)]
    period: PeriodArguments,
    /// Also send the messages that it did accept, with new ids, for a receiver that lost its data.
    #[arg(long)]
    accepted: bool,
    /// Also send the messages that were cancelled, unless they are ordered.
    #[arg(long)]
    cancelled: bool,
    #[command(flatten)]
    by: By,
}

pub(super) async fn replay(
    connection: &mut PgConnection,
    endpoint: &Endpoint,
    arguments: &ReplayArguments,
) -> Result<String, Failure> {
    let by = arguments.by.operator()?;
    if arguments.period.since.is_none() {
        return Err(Failure::new(Exit::Usage, "--since is missing").advise("pass the first time, such as --since 3h"));
    }
    let (period, again) = (arguments.period.resolve(&mut *connection).await?, "sending messages again");
    let mut sent = 0;
    // The copies come first, so that no retried message overtakes them.
    if arguments.accepted {
        sent += replay_accepted(connection, endpoint.id, period).await.map_err(failed(again))?;
    }
    sent += replay_refused(connection, endpoint.id, period, &by).await.map_err(failed(again))?;
    if arguments.cancelled {
        sent += replay_cancelled(connection, endpoint.id, period, &by).await.map_err(failed(again))?;
    }
    Ok(format!("{sent} messages are sent again\n"))
}
