//! `postrider deliveries move`: moves pending and failed deliveries to another channel.

use clap::Args;
use postrider::queue::{self, Filter, Operator, Relocation};
use postrider_actors::{ChannelName, Status};

use super::bulk::{confirm, format_delivery_count};
use super::{hold, lookup, query_failure};
use crate::arguments::GlobalArguments;
use crate::connection::{BULK_TIMEOUT, ReconnectingSession, with_locking_session};
use crate::failure::{Exit, Failure};
use crate::operator::OperatorArgument;
use crate::run_until_interrupted;
use crate::signals::ShutdownSignals;
use crate::stderr::print_stderr;

/// The most deliveries that are counted before the confirmation.
const MAX_COUNTED_DELIVERIES: u32 = 1_000_000;
const UNFINISHED_STATUSES: [Status; 2] = [Status::Pending, Status::Failed];

#[derive(Debug, Args)]
pub(crate) struct MoveArguments {
    /// The channel to move deliveries from.
    from: ChannelName,
    /// The channel that sends them from now on. It must understand their payloads.
    to: ChannelName,
    /// Print the number of deliveries and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    by: OperatorArgument,
}

pub(super) async fn run(
    global: &GlobalArguments,
    arguments: &MoveArguments,
    signals: &mut ShutdownSignals,
) -> Result<String, Failure> {
    let by = arguments.by.operator()?;
    let MoveArguments { from, to, dry_run, yes, .. } = arguments;
    if from == to {
        return Err(Failure::new(Exit::Usage, format!("FROM and TO are the same channel, {from}: use two channels")));
    }

    with_locking_session(BULK_TIMEOUT, global, "run the command again to continue", async |connection| {
        let counting = async {
            lookup::check_channel_exists(connection, "FROM", from).await?;
            if !lookup::is_known_channel(connection, to).await? {
                print_stderr(format!(
                    "channel {to} is not registered here and has no deliveries; make sure that a program serves it"
                ));
            }
            let filter = Filter { channel: Some(from.clone()), ..Filter::default() };
            queue::select(connection, &filter, &UNFINISHED_STATUSES, MAX_COUNTED_DELIVERIES)
                .await
                .map_err(query_failure("counting deliveries"))
        };
        let selected = run_until_interrupted(signals, counting).await?;
        hold::report_held_channels(connection, Some(to.as_str())).await?;

        let action = format!("move {} from {from} to {to}", format_delivery_count(selected.ids.len(), selected.more));
        if *dry_run {
            return Ok(format!("would {action}\n"));
        }
        if selected.ids.is_empty() {
            print_stderr(format!("{from} has no pending or failed deliveries"));
            return Ok(String::new());
        }

        run_until_interrupted(signals, confirm(&format!("M{}?", &action[1..]), *yes)).await?;
        // With --yes nobody has confirmed a count, so move all deliveries and not only the counted ones.
        let start = if *yes { Relocation::default() } else { Relocation::only(&selected.ids) };
        move_in_batches(connection, (from, to), start, &by, signals).await
    })
    .await
}

async fn move_in_batches(
    connection: &mut ReconnectingSession<'_>,
    (from, to): (&ChannelName, &ChannelName),
    mut progress: Relocation,
    by: &Operator,
    signals: &mut ShutdownSignals,
) -> Result<String, Failure> {
    while !progress.done {
        let moved = progress.moved;
        let add_progress_advice = |failure: Failure| {
            failure.advise(format!("{moved} were moved before that; run the command again to continue"))
        };
        let step = async {
            let relocated = connection
                .run_with_retry(async |connection| queue::relocate(connection, (from, to), progress.clone(), by).await)
                .await;
            relocated.map_err(query_failure("moving deliveries"))
        };
        // Each step is one transaction, so an interrupted step changes nothing.
        progress = run_until_interrupted(signals, step).await.map_err(add_progress_advice)?;
    }

    if progress.keys_left > 0 {
        print_stderr(format!(
            "{} ordering keys stay in {from}: each has a delivery that is being sent or changed, that was recorded \
             after this command counted the deliveries, or that has failed while {to} has deliveries with the same \
             key; run the command again later",
            progress.keys_left
        ));
    }
    let moved = usize::try_from(progress.moved).unwrap_or(usize::MAX);
    let has_more = false;
    Ok(format!("moved {} from {from} to {to}\n", format_delivery_count(moved, has_more)))
}
