//! `postrider deliveries`: lets operators list and explain deliveries, and retry, cancel, hold and move them.

pub(crate) mod bulk;
mod explain;
pub(crate) mod filters;
pub(crate) mod hold;
mod list;
mod lookup;
pub(crate) mod names;
mod owners;
mod relocate;
mod remedy;
mod restored;
mod show;
mod single;
mod summary;
pub(crate) mod table;
mod view;

use clap::Subcommand;
use postrider::internal::inspect::{ShortId, find_by_ending};
use postrider::internal::plans::BulkAction;
use postrider_actors::{ChannelName, DeliveryId, Reason};
use sqlx::PgConnection;

use self::bulk::{BulkArguments, RetryKindArguments};
use self::filters::FilterArguments;
use self::hold::{HoldTargetArguments, ReleaseArguments};
use self::relocate::MoveArguments;
use crate::arguments::GlobalArguments;
use crate::connection::{
    BULK_TIMEOUT, BULK_TIMEOUT_HINT, COMMAND_TIMEOUT, READ_TIMEOUT_HINT, ReconnectingSession, TIMEOUT_HINT,
    query_failure, with_connection, with_connection_within, with_locking_session,
};
use crate::failure::{Exit, Failure};
use crate::operator::OperatorArgument;
use crate::run_until_interrupted;
use crate::signals::ShutdownSignals;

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
    /// List what is wrong now: receivers that do not accept deliveries, failures and holds, with the command that
    /// helps.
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
    ///
    /// Without --status, the filters select failed deliveries. A delivery goes to its receiver's current URL. The
    /// channel's maximum age counts from the retry, and a delay or maximum age that was recorded with the delivery
    /// still applies if it has not passed. The retry of a single id ends both.
    ///
    /// If one of several ids is wrong, nothing is changed. Ctrl-C stops the command after the current batch; run it
    /// again to continue.
    Retry {
        #[command(flatten)]
        arguments: BulkArguments,
        #[command(flatten)]
        doubtful: RetryKindArguments,
    },
    /// Cancel pending or failed deliveries. Deliveries with an ordering key cannot be retried afterwards.
    ///
    /// An attempt in progress may still arrive.
    ///
    /// If one of several ids is wrong, nothing is changed. Ctrl-C stops the command after the current batch; run it
    /// again to continue.
    Cancel(BulkArguments),
    /// End the wait for a retry and send now, even if the receiver sent a Retry-After.
    ///
    /// A delivery goes to its receiver's current URL. Its maximum age does not start over. A delivery that was recorded
    /// with a delay keeps it.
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
        /// Only these causes of the error, as `summary` prints them.
        #[arg(long, value_name = "CAUSES", requires = "error", value_parser = postrider::internal::parse_cause_filter)]
        cause: Option<String>,
        #[command(flatten)]
        by: OperatorArgument,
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
    /// Stop sending to an owner, in a whole channel, or all mail. Deliveries wait until `release` and expire only by a
    /// max_age of their own.
    Hold {
        #[command(flatten)]
        whose: HoldTargetArguments,
        #[command(flatten)]
        by: OperatorArgument,
    },
    /// Start sending to a held owner, in a held channel or from a restored database again, oldest deliveries first.
    Release {
        #[command(flatten)]
        whose: ReleaseArguments,
        #[command(flatten)]
        by: OperatorArgument,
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
    ///
    /// Deliveries that share an ordering key move together, and queue behind any that have this key in the other
    /// channel. Deliveries that are being sent do not move, so run the command again later. The other channel must
    /// understand the payloads.
    Move(MoveArguments),
}

/// Performs the command over one connection. A signal ends it; `retry` and `cancel` of many deliveries first finish the
/// current batch.
pub(crate) async fn run(
    global: &GlobalArguments,
    command: &DeliveriesCommand,
    signals: &mut ShutdownSignals,
) -> Result<String, Failure> {
    match command {
        DeliveriesCommand::List { text, filter, limit, json } => {
            let work = async |connection: &mut PgConnection| {
                list::list(connection, text.as_deref(), filter, *limit, *json).await
            };
            with_interruptible_connection(global, signals, work).await
        }
        DeliveriesCommand::Summary { json } => {
            with_interruptible_connection(global, signals, async |connection| summary::summary(connection, *json).await)
                .await
        }
        DeliveriesCommand::Show { id, json } => {
            with_interruptible_connection(global, signals, async |connection| {
                let id = resolve_short_id(connection, id).await?;
                show::show(connection, id, *json).await
            })
            .await
        }
        DeliveriesCommand::Explain { id } => {
            with_interruptible_connection(global, signals, async |connection| {
                let id = resolve_short_id(connection, id).await?;
                explain::explain(connection, id).await
            })
            .await
        }
        DeliveriesCommand::Retry { arguments, doubtful: kinds } => {
            retry_or_cancel(global, BulkAction::Retry, arguments, kinds, signals).await
        }
        DeliveriesCommand::Cancel(arguments) => {
            retry_or_cancel(global, BulkAction::Cancel, arguments, &RetryKindArguments::default(), signals).await
        }
        DeliveriesCommand::MakeDue { channel, owner, error, cause, by } => {
            let by = by.operator()?;
            let owner = owner.as_deref();
            let work = async |connection: &mut ReconnectingSession<'_>| {
                hold::report_held_channels(connection, Some(channel.as_str())).await?;
                owners::make_due(connection, channel, owner, *error, cause.as_deref(), &by).await
            };
            run_until_interrupted(signals, with_locking_session(BULK_TIMEOUT, global, BULK_TIMEOUT_HINT, work)).await
        }
        DeliveriesCommand::Owners { channel, after, limit, json } => {
            let page = (after.as_deref(), *limit);
            let work = async |connection: &mut PgConnection| {
                hold::report_held_channels(connection, Some(channel.as_str())).await?;
                owners::list(connection, channel, page, *json).await
            };
            with_interruptible_connection(global, signals, work).await
        }
        DeliveriesCommand::Hold { whose: target, by } => {
            let by = by.operator()?;
            let work = async |connection: &mut PgConnection| hold::hold(connection, target, &by).await;
            run_until_interrupted(signals, with_connection(global, TIMEOUT_HINT, work)).await
        }
        DeliveriesCommand::Release { whose: ReleaseArguments { restored: true, yes, .. }, by } => {
            let by = by.operator()?;
            let work = async |connection: &mut PgConnection| restored::release(connection, *yes, &by).await;
            // The release changes all the mail that was set aside.
            run_until_interrupted(signals, with_connection_within(BULK_TIMEOUT, global, BULK_TIMEOUT_HINT, work)).await
        }
        DeliveriesCommand::Release { whose: target, by } => {
            let by = by.operator()?;
            let work = async |connection: &mut PgConnection| hold::release(connection, target, &by).await;
            run_until_interrupted(signals, with_connection(global, TIMEOUT_HINT, work)).await
        }
        DeliveriesCommand::Held { channel, limit, json } => {
            let work = async |connection: &mut PgConnection| {
                hold::list_held(connection, channel.as_ref(), *limit, *json).await
            };
            with_interruptible_connection(global, signals, work).await
        }
        DeliveriesCommand::Move(arguments) => relocate::run(global, arguments, signals).await,
    }
}

/// Finds the delivery that an operator named by its last digits.
async fn resolve_short_id(connection: &mut PgConnection, id: &ShortId) -> Result<DeliveryId, Failure> {
    let ending = match id {
        ShortId::Whole(id) => return Ok(*id),
        ShortId::Ending(ending) => ending,
    };
    match find_by_ending(connection, ending).await.map_err(query_failure("looking for the delivery"))?.as_slice() {
        [id] => Ok(*id),
        [] => Err(Failure::new(Exit::NotFound, format!("no recent delivery has an id that ends with {ending}"))
            .advise("pass the whole id")),
        _ => Err(Failure::new(Exit::NotFound, format!("several deliveries have an id that ends with {ending}"))
            .advise("pass more digits, or the whole id")),
    }
}

/// Does `work` that only reads. A signal or the timeout of [`with_connection`] ends it.
async fn with_interruptible_connection(
    global: &GlobalArguments,
    signals: &mut ShutdownSignals,
    work: impl AsyncFnOnce(&mut PgConnection) -> Result<String, Failure>,
) -> Result<String, Failure> {
    run_until_interrupted(signals, with_connection(global, READ_TIMEOUT_HINT, work)).await
}

async fn retry_or_cancel(
    global: &GlobalArguments,
    action: BulkAction,
    arguments: &BulkArguments,
    kinds: &RetryKindArguments,
    signals: &mut ShutdownSignals,
) -> Result<String, Failure> {
    let Some(id) = arguments.single_id().filter(|_| !kinds.is_given()) else {
        return bulk::run(global, action, arguments, kinds, signals).await;
    };
    let by = arguments.by.operator()?;
    let work = async |connection: &mut ReconnectingSession<'_>| match action {
        BulkAction::Retry => {
            hold::report_held_channels(connection, None).await?;
            single::retry(connection, id, arguments.is_interactive(), &by).await
        }
        BulkAction::Cancel => single::cancel(connection, id, &by).await,
    };
    let timeout =
        if action == BulkAction::Retry && arguments.is_interactive() { BULK_TIMEOUT } else { COMMAND_TIMEOUT };
    run_until_interrupted(signals, with_locking_session(timeout, global, TIMEOUT_HINT, work)).await
}
