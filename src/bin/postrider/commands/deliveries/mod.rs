//! `postrider deliveries`: lets operators list and explain deliveries, and retry, cancel, hold and move them.

pub(crate) mod bulk;
mod explain;
pub(crate) mod hold;
mod known;
mod list;
mod listed;
pub(crate) mod names;
mod operate;
mod owners;
mod relocate;
mod remedy;
mod show;
mod summary;
pub(crate) mod table;
pub(crate) mod which;

use clap::Subcommand;
use postrider::queue::{BulkAction, ShortId, find_by_ending};
use postrider_actors::{ChannelName, DeliveryId, Reason};
use sqlx::PgConnection;

use self::bulk::{BulkArguments, DoubtfulArguments};
use self::hold::Whose;
use self::relocate::MoveArguments;
use self::which::FilterArguments;
use crate::arguments::Global;
use crate::connection::{BULK_TIMEOUT, COMMAND_TIMEOUT, Session, ask, change_for, failed};
use crate::failure::{Exit, Failure};
use crate::operator::By;
use crate::signals::Signals;
use crate::unless_interrupted;

const HINT: &str = "a long transaction may lock the delivery's row; `postrider doctor` names it";

#[derive(Debug, Subcommand)]
pub(crate) enum DeliveriesCommand {
    /// Search deliveries and list them, the newest first.
    List {
        /// An address, customer, receiver, reference, event type, Message-ID, id or error, in any letter case.
        text: Option<String>,
        #[command(flatten)]
        filter: FilterArguments,
        /// The most rows to list.
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
        limit: u32,
        /// Print a JSON array instead of a table. docs/cli.md lists its fields.
        #[arg(long)]
        json: bool,
    },
    /// List what is wrong now: receivers that do not accept deliveries, failures and holds, with the command that helps.
    Summary {
        /// Print a JSON array instead of text. docs/cli.md lists its fields.
        #[arg(long)]
        json: bool,
    },
    /// Show one delivery and its latest attempts.
    Show {
        /// The delivery's id, or its last digits.
        id: ShortId,
        /// Print a JSON object instead of text.
        #[arg(long)]
        json: bool,
    },
    /// Explain why a delivery waits and for how long, and name the command that helps.
    Explain {
        /// The delivery's id, or its last digits.
        id: ShortId,
    },
    /// Send failed deliveries (dead letters) again, or cancelled ones that have no ordering key. Receivers may get them
    /// twice.
    Retry {
        #[command(flatten)]
        arguments: BulkArguments,
        #[command(flatten)]
        doubtful: DoubtfulArguments,
    },
    /// Cancel pending or failed deliveries. Sealed mail and deliveries with an ordering key cannot be retried
    /// afterwards.
    Cancel(BulkArguments),
    /// End the wait for a retry and send now, even if the receiver sent a Retry-After. With --owner and without
    /// --error, also send deliveries that were recorded with a delay.
    MakeDue {
        /// The channel.
        #[arg(long, value_name = "NAME")]
        channel: ChannelName,
        /// Only this owner, as `list` shows it.
        #[arg(long)]
        owner: Option<String>,
        /// Only this last error: a status code such as 535, or a kind such as connection.
        #[arg(long, value_name = "CODE|KIND", value_parser = Reason::stored)]
        error: Option<Reason>,
        #[command(flatten)]
        by: By,
    },
    /// Count the deliveries of each owner that has pending, failed or cancelled ones.
    Owners {
        /// The channel.
        #[arg(long, value_name = "NAME")]
        channel: ChannelName,
        /// Start after this owner, to see the next page.
        #[arg(long, value_name = "OWNER")]
        after: Option<String>,
        /// The most rows to list.
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
        limit: u32,
        /// Print a JSON array instead of a table. docs/cli.md lists its fields.
        #[arg(long)]
        json: bool,
    },
    /// Stop sending to an owner, in a whole channel, or all mail. Deliveries wait until `release` and do not expire meanwhile.
    Hold {
        #[command(flatten)]
        whose: Whose,
        #[command(flatten)]
        by: By,
    },
    /// Start sending to a held owner or in a held channel again, oldest deliveries first.
    Release {
        #[command(flatten)]
        whose: Whose,
        #[command(flatten)]
        by: By,
    },
    /// List the owners that are held, or whose receivers asked for a wait.
    Held {
        /// Only this channel.
        #[arg(long, value_name = "NAME")]
        channel: Option<ChannelName>,
        /// The most rows to list.
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
        limit: u32,
        /// Print a JSON array instead of a table. docs/cli.md lists its fields.
        #[arg(long)]
        json: bool,
    },
    /// Move pending and failed deliveries to another channel, for example after a channel was renamed.
    Move(MoveArguments),
}

/// Performs the command over one connection. A signal ends it; `retry` and `cancel` of many deliveries first finish the
/// current batch.
pub(crate) async fn run(
    global: &Global,
    command: &DeliveriesCommand,
    signals: &mut Signals,
) -> Result<String, Failure> {
    match command {
        DeliveriesCommand::List { text, filter, limit, json } => {
            let work = async |connection: &mut PgConnection| {
                list::list(connection, text.as_deref(), filter, *limit, *json).await
            };
            ask_briefly(global, signals, work).await
        }
        DeliveriesCommand::Summary { json } => {
            ask_briefly(global, signals, async |connection| summary::summary(connection, *json).await).await
        }
        DeliveriesCommand::Show { id, json } => {
            ask_briefly(global, signals, async |connection| {
                let id = whole(connection, id).await?;
                show::show(connection, id, *json).await
            })
            .await
        }
        DeliveriesCommand::Explain { id } => {
            ask_briefly(global, signals, async |connection| {
                let id = whole(connection, id).await?;
                explain::explain(connection, id).await
            })
            .await
        }
        DeliveriesCommand::Retry { arguments, doubtful } => {
            one_or_many(global, BulkAction::Retry, arguments, doubtful, signals).await
        }
        DeliveriesCommand::Cancel(arguments) => {
            one_or_many(global, BulkAction::Cancel, arguments, &DoubtfulArguments::default(), signals).await
        }
        DeliveriesCommand::MakeDue { channel, owner, error, by } => {
            let (by, owner) = (by.operator()?, owner.as_deref());
            let work = async |connection: &mut Session<'_>| {
                hold::tell_of_held_channels(connection, Some(channel.as_str())).await?;
                owners::make_due(connection, channel, owner, *error, &by).await
            };
            unless_interrupted(signals, change_for(COMMAND_TIMEOUT, global, HINT, work)).await
        }
        DeliveriesCommand::Owners { channel, after, limit, json } => {
            let page = (after.as_deref(), *limit);
            let work = async |connection: &mut PgConnection| {
                hold::tell_of_held_channels(connection, Some(channel.as_str())).await?;
                owners::list(connection, channel, page, *json).await
            };
            ask_briefly(global, signals, work).await
        }
        DeliveriesCommand::Hold { whose, by } => {
            let by = by.operator()?;
            ask_briefly(global, signals, async |connection| hold::hold(connection, whose, &by).await).await
        }
        DeliveriesCommand::Release { whose, by } => {
            let by = by.operator()?;
            ask_briefly(global, signals, async |connection| hold::release(connection, whose, &by).await).await
        }
        DeliveriesCommand::Held { channel, limit, json } => {
            let work =
                async |connection: &mut PgConnection| hold::held(connection, channel.as_ref(), *limit, *json).await;
            ask_briefly(global, signals, work).await
        }
        DeliveriesCommand::Move(arguments) => relocate::run(global, arguments, signals).await,
    }
}

/// Finds the delivery that an operator named by its last digits.
async fn whole(connection: &mut PgConnection, id: &ShortId) -> Result<DeliveryId, Failure> {
    let ending = match id {
        ShortId::Whole(id) => return Ok(*id),
        ShortId::Ending(ending) => ending,
    };
    match find_by_ending(connection, ending).await.map_err(failed("looking for the delivery"))?.as_slice() {
        [id] => Ok(*id),
        [] => Err(Failure::new(Exit::NotFound, format!("no recent delivery has an id that ends with {ending}"))
            .advise("pass the whole id")),
        _ => Err(Failure::new(Exit::NotFound, format!("several deliveries have an id that ends with {ending}"))
            .advise("pass more digits, or the whole id")),
    }
}

/// Does `work` that normally takes a moment. A signal or the timeout of [`ask`] ends it.
async fn ask_briefly(
    global: &Global,
    signals: &mut Signals,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<String, Failure>,
) -> Result<String, Failure> {
    unless_interrupted(signals, ask(global, HINT, work)).await
}

async fn one_or_many(
    global: &Global,
    act: BulkAction,
    arguments: &BulkArguments,
    doubtful: &DoubtfulArguments,
    signals: &mut Signals,
) -> Result<String, Failure> {
    let Some(id) = arguments.only_id().filter(|_| !doubtful.is_given()) else {
        return bulk::run(global, act, arguments, doubtful, signals).await;
    };
    let by = arguments.by.operator()?;
    let work = async |connection: &mut Session<'_>| match act {
        BulkAction::Retry => {
            hold::tell_of_held_channels(connection, None).await?;
            operate::retry(connection, id, arguments.is_asked(), &by).await
        }
        BulkAction::Cancel => operate::cancel(connection, id, &by).await,
    };
    let patience = if act == BulkAction::Retry && arguments.is_asked() { BULK_TIMEOUT } else { COMMAND_TIMEOUT };
    unless_interrupted(signals, change_for(patience, global, HINT, work)).await
}
