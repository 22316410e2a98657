//! `postrider deliveries move`: moves pending and failed deliveries to another channel.

use clap::Args;
use postrider::queue::{self, Filter, Operator, Relocation};
use postrider_actors::{ChannelName, Status};

use super::bulk::{confirm, counted};
use super::{failed, hold, known};
use crate::arguments::Global;
use crate::connection::{BULK_TIMEOUT, Session, change_for};
use crate::failure::{Exit, Failure};
use crate::operator::By;
use crate::signals::Signals;
use crate::tell::tell;
use crate::unless_interrupted;

/// The most deliveries that are counted before the confirmation.
const COUNTED: u32 = 1_000_000;
const UNFINISHED: [Status; 2] = [Status::Pending, Status::Failed];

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
    by: By,
}

pub(super) async fn run(global: &Global, arguments: &MoveArguments, signals: &mut Signals) -> Result<String, Failure> {
    let by = arguments.by.operator()?;
    let MoveArguments { from, to, dry_run, yes, .. } = arguments;
    if from == to {
        return Err(Failure::new(Exit::Usage, format!("FROM and TO are the same channel, {from}: use two channels")));
    }
    change_for(BULK_TIMEOUT, global, "run the command again to continue", async |connection| {
        let counting = async {
            known::refuse_unknown(connection, "FROM", from).await?;
            if !known::is_known(connection, to).await? {
                tell(format!(
                    "channel {to} is not registered here and has no deliveries; make sure that a program serves it"
                ));
            }
            let filter = Filter { channel: Some(from.clone()), ..Filter::default() };
            queue::select(connection, &filter, &UNFINISHED, COUNTED).await.map_err(failed("counting deliveries"))
        };
        let selected = unless_interrupted(signals, counting).await?;
        hold::tell_of_held_channels(connection, Some(to.as_str())).await?;
        let what = format!("move {} from {from} to {to}", counted(selected.ids.len(), selected.more));
        if *dry_run {
            return Ok(format!("would {what}\n"));
        }
        if selected.ids.is_empty() {
            tell(format!("{from} has no pending or failed deliveries"));
            return Ok(String::new());
        }
        unless_interrupted(signals, confirm(&format!("M{}?", &what[1..]), *yes)).await?;
        // A script has confirmed no number, and expects to empty the channel.
        let start = if *yes { Relocation::default() } else { Relocation::only(&selected.ids) };
        in_steps(connection, (from, to), start, &by, signals).await
    })
    .await
}

async fn in_steps(
    connection: &mut Session<'_>,
    (from, to): (&ChannelName, &ChannelName),
    mut so_far: Relocation,
    by: &Operator,
    signals: &mut Signals,
) -> Result<String, Failure> {
    while !so_far.done {
        let moved = so_far.moved;
        let stopped = |failure: Failure| {
            failure.advise(format!("{moved} were moved before that; run the command again to continue"))
        };
        let step = async {
            let step = connection
                .transact(async |connection| queue::relocate(connection, (from, to), so_far.clone(), by).await)
                .await;
            step.map_err(failed("moving deliveries"))
        };
        // Each step is one transaction, so an interrupted step changes nothing.
        so_far = unless_interrupted(signals, step).await.map_err(stopped)?;
    }
    if so_far.keys_left > 0 {
        tell(format!(
            "{} ordering keys stay in {from}: each has a delivery that is being sent or changed, that was recorded \
             after this command counted the deliveries, or that has failed while {to} has deliveries with the same \
             key; run the command again later",
            so_far.keys_left
        ));
    }
    Ok(format!("moved {} from {from} to {to}\n", counted(usize::try_from(so_far.moved).unwrap_or(usize::MAX), false)))
}
