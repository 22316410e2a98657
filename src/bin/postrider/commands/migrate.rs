//! `postrider migrate`, and the migration at the start of `serve`.

use clap::Args;
use clap::builder::BoolishValueParser;
use postrider::queue::{MigrateError, has_identity_schema, migration_sql};
use sqlx::{Connection, PgConnection};

use crate::arguments::Global;
use crate::connection::{Patience, connect, schema_failure};
use crate::database::Database;
use crate::failure::{Exit, Failure, exit_of, is_denied};
use crate::index_builds::log_index_builds;

const AS_OWNER: &str = "migrate as the role that owns Postrider's tables; the first time, it needs `create` on the database, or schemas that an administrator has prepared (docs/install.md)";
const WHEN_FREE: &str =
    "wait for that transaction or end it, then migrate again; it goes on where it stopped (docs/upgrading.md)";

#[derive(Debug, Args)]
pub(crate) struct MigrateArguments {
    /// Do not create the schema postrider_identity. Webhooks and channels of your own need only the queue. A later
    /// `postrider migrate` without this flag adds it.
    #[arg(long, env = "POSTRIDER_WITHOUT_IDENTITY", value_parser = BoolishValueParser::new())]
    pub(crate) without_identity: bool,
}

#[derive(Debug, Args)]
pub(crate) struct MigrateCommand {
    #[command(flatten)]
    schema: MigrateArguments,
    /// Print the SQL for your own migration tool instead, without a database. Run it in one transaction. It applies only
    /// what the database lacks.
    #[arg(long)]
    print_sql: bool,
}

/// Migrates the existing database and prints its versions.
pub(crate) async fn run(global: &Global, command: &MigrateCommand) -> Result<String, Failure> {
    let arguments = &command.schema;
    if command.print_sql {
        return Ok(migration_sql(!arguments.without_identity));
    }
    let database = Database::existing(global).await?;
    let migrated = migrate(&database, global, arguments).await;
    let name = database.shown();
    database.close().await?;
    let versions = migrated?;
    let release = env!("CARGO_PKG_VERSION");
    Ok(format!("{name} is up to date for postrider {release}: {versions}\n"))
}

/// Returns the newest migration of each schema, in words.
pub(crate) async fn migrate(
    database: &Database,
    global: &Global,
    arguments: &MigrateArguments,
) -> Result<String, Failure> {
    let mut connection = connect(database, global, Patience::UntilTimeout).await?;
    let backend = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut connection).await.ok();
    let migrating = async {
        match arguments.without_identity {
            true => postrider::migrate_without_identity(&mut connection).await,
            false => postrider::migrate(&mut connection).await,
        }
    };
    let migrated = tokio::select! {
        migrated = migrating => migrated,
        never = log_index_builds(&database.options, backend) => match never {},
    };
    migrated.map_err(|error| match &error {
        MigrateError::Schema(error) => schema_failure(database, error),
        MigrateError::Migration(source) => {
            use sqlx::migrate::MigrateError::{Execute, ExecuteMigration};
            let exit = match source {
                Execute(sqlx::Error::Configuration(_)) => Exit::Usage,
                Execute(error) => exit_of(error),
                _ => Exit::Failed,
            };
            let failure = Failure::new(exit, format!("cannot migrate {}", database.shown())).because(&error);
            match source {
                Execute(error) | ExecuteMigration(error, _) if is_denied(error) => failure.advise(AS_OWNER),
                Execute(error) | ExecuteMigration(error, _) if is_locked(error) => failure.advise(WHEN_FREE),
                _ => failure,
            }
        }
    })?;
    let versions = versions(&mut connection).await;
    // The migrations are committed, so an error while closing does not matter.
    let _ = connection.close().await;
    versions.map_err(|error| Failure::new(exit_of(&error), "migrated, but cannot read the versions").because(&error))
}

fn is_locked(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == "55P03")
}

async fn versions(connection: &mut PgConnection) -> Result<String, sqlx::Error> {
    let queue = sqlx::query_scalar("select max(abs(version)) from postrider.queue_migrations");
    let queue: i64 = queue.fetch_one(&mut *connection).await?;
    if !has_identity_schema(connection).await? {
        return Ok(format!("queue {queue}, no identity schema"));
    }
    let identity = sqlx::query_scalar("select max(abs(version)) from postrider.identity_migrations");
    let identity: i64 = identity.fetch_one(connection).await?;
    Ok(format!("queue {queue}, identity {identity}"))
}
