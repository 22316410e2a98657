//! `postrider webhooks replay`: sends the messages of a period again.

use clap::Args;
use postrider::channels::webhook::{EndpointId, Replay, Webhook};
use sqlx::PgConnection;

use super::EndpointFlags;
use crate::commands::deliveries::hold::tell_of_held_channels;
use crate::commands::deliveries::which::{PeriodArguments, Purpose};
use crate::commands::receivers::tell_of_old_url;
use crate::connection::failed;
use crate::failure::{Exit, Failure};
use crate::operator::By;

#[derive(Debug, Args)]
pub(crate) struct ReplayArguments {
    /// The endpoint's id, or its customer.
    pub(super) id: String,
    #[command(flatten)]
    period: PeriodArguments,
    /// Also resend the messages that the endpoint accepted, with new ids. Use this if the receiver has lost its data.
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
    endpoint: EndpointId,
    arguments: &ReplayArguments,
) -> Result<String, Failure> {
    let by = arguments.by.operator()?;
    if arguments.period.since.is_none() {
        return Err(
            Failure::new(Exit::Usage, "--since is missing").advise("pass the start of the period, such as --since 3h")
        );
    }
    let mut replay = Replay::of(arguments.period.resolve(&mut *connection, Purpose::Change).await?);
    (replay.accepted, replay.cancelled) = (arguments.accepted, arguments.cancelled);
    let sent = replay.send(connection, endpoint, &by).await.map_err(failed("sending messages again"))?;
    tell_of_held_channels(connection, Some(Webhook::channel_name().as_str())).await?;
    tell_of_old_url::<EndpointFlags>(connection, &endpoint.to_string()).await?;
    Ok(format!("{sent} messages are sent again\n"))
}
