//! `postrider scim`: manages the destinations that receive accounts and groups.

mod add;
mod list;
mod set;
mod sync;

use clap::Subcommand;
use postrider::channels::scim::{pause_destination, remove_destination};
use postrider::identity::DestinationId;
use sqlx::PgConnection;
use uuid::Uuid;

use self::add::AddArguments;
use self::set::SetArguments;
use crate::arguments::Global;
use crate::connection::{ask, failed};
use crate::failure::{Exit, Failure};
use crate::tell::tell;

#[derive(Debug, Subcommand)]
pub(crate) enum ScimCommand {
    /// Manage the destinations.
    #[command(subcommand)]
    Destinations(DestinationsCommand),
    /// Compare destinations with every account and group, and send the differences. Older deliveries that are pending
    /// or failed are cancelled, because this replaces them.
    Sync {
        /// The destination's id. Default: all destinations.
        id: Option<Uuid>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum DestinationsCommand {
    /// List the destinations and their unfinished deliveries.
    List {
        /// Print a JSON array instead of a table. docs/cli.md lists its fields.
        #[arg(long)]
        json: bool,
    },
    /// Add a destination and print its id.
    Add(AddArguments),
    /// Set options of a destination.
    Set(SetArguments),
    /// Pause a destination. Changes wait until you resume it.
    Pause {
        /// The destination's id.
        id: Uuid,
    },
    /// Resume a destination and send the changes that waited.
    Resume {
        /// The destination's id.
        id: Uuid,
    },
    /// Remove a destination and cancel its unfinished deliveries. Accounts and groups that it already has stay there.
    Remove {
        /// The destination's id.
        id: Uuid,
    },
}

pub(crate) async fn run(global: &Global, command: &ScimCommand) -> Result<String, Failure> {
    let command = match command {
        ScimCommand::Sync { id } => return sync::run(global, id.map(DestinationId)).await,
        ScimCommand::Destinations(command) => command,
    };
    let hint = "a long transaction may lock a row that this needs; `postrider doctor` names it";
    ask(global, hint, async |connection| match command {
        DestinationsCommand::List { json } => list::list(connection, *json).await,
        DestinationsCommand::Add(arguments) => add::add(connection, arguments).await,
        DestinationsCommand::Set(arguments) => set::set(connection, arguments).await,
        DestinationsCommand::Pause { id } => pause(connection, DestinationId(*id), true).await,
        DestinationsCommand::Resume { id } => pause(connection, DestinationId(*id), false).await,
        DestinationsCommand::Remove { id } => {
            let id = DestinationId(*id);
            match remove_destination(connection, id).await.map_err(failed("removing the destination"))? {
                true => tell(format!("removed destination {id}")),
                false => return Err(unknown(id)),
            }
            Ok(String::new())
        }
    })
    .await
}

async fn pause(connection: &mut PgConnection, id: DestinationId, pause: bool) -> Result<String, Failure> {
    let changed = pause_destination(connection, id, pause).await.map_err(failed("changing the destination"))?;
    let is = if changed.ok_or_else(|| unknown(id))? { "is now" } else { "was already" };
    tell(format!("destination {id} {is} {}", if pause { "paused" } else { "enabled" }));
    Ok(String::new())
}

fn unknown(id: DestinationId) -> Failure {
    Failure::new(Exit::NotFound, format!("there is no destination {id}"))
        .advise("see `postrider scim destinations list`")
}
