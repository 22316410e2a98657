//! `postrider webhooks replay`: sends the messages of a period again.

use clap::Args;
use postrider::channels::webhook::{EndpointId, Replay, Webhook};
use sqlx::PgConnection;

use super::EndpointFlags;
use crate::commands::deliveries::filters::PeriodArguments;
use crate::commands::deliveries::hold::report_held_channels;
use crate::commands::receivers::warn_of_old_url;
use crate::connection::query_failure;
use crate::failure::{Exit, Failure};
use crate::operator::OperatorArgument;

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
    by: OperatorArgument,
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
    let mut replay = Replay::of(arguments.period.resolve(&mut *connection).await?);
    (replay.accepted, replay.cancelled) = (arguments.accepted, arguments.cancelled);
    let sent = replay.send(connection, endpoint, &by).await.map_err(query_failure("sending messages again"))?;
    report_held_channels(connection, Some(Webhook::channel_name().as_str())).await?;
    warn_of_old_url::<EndpointFlags>(connection, &endpoint.to_string()).await?;
    Ok(if sent == 1 { "1 message is sent again\n".to_owned() } else { format!("{sent} messages are sent again\n") })
}
