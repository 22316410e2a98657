//! `postrider migrate`.

use clap::Args;
use clap::builder::BoolishValueParser;
use postrider::internal::database::{hold_if_restored, migrate};
use postrider::queue::migration_sql;

use crate::arguments::GlobalArguments;
use crate::database::CommandDatabase;
use crate::failure::Failure;
use crate::stderr::print_stderr;

#[derive(Debug, Args)]
pub(crate) struct MigrateCommand {
    /// Do not create the schema postrider_identity. Webhooks and channels of your own need only the queue. A later
    /// `postrider migrate` without this flag adds it.
    #[arg(long, env = "POSTRIDER_WITHOUT_IDENTITY", value_parser = BoolishValueParser::new())]
    without_identity: bool,
    /// Print the SQL for your own migration tool instead, without a database. Run it in one transaction. It applies
    /// only what the database lacks.
    #[arg(long)]
    print_sql: bool,
}

/// Migrates the existing database and prints its versions.
pub(crate) async fn run(global: &GlobalArguments, command: &MigrateCommand) -> Result<String, Failure> {
    if command.print_sql {
        return Ok(migration_sql(!command.without_identity));
    }
    let database = CommandDatabase::open(global).await?;
    let migrated = migrate(&database, command.without_identity).await;
    if migrated.is_ok() {
        match hold_if_restored(&database).await {
            Ok(notice) => notice.into_iter().for_each(print_stderr),
            // Each sender checks again before its first claim, so this is no reason to stop a deployment.
            Err(failure) => tracing::warn!("{}", failure.told().0),
        }
    }

    let name = database.describe();
    database.close().await?;
    let versions = migrated?;
    let release = env!("CARGO_PKG_VERSION");
    Ok(format!("{name} is up to date for postrider {release}: {versions}\n"))
}
