//! `postrider demo`: runs the demo. No other command writes to stdout while it runs.

use std::path::PathBuf;

use postrider::local::postgres::default_data_folder;

use super::deliveries::table::terminal_width;
use crate::arguments::GlobalArguments;
use crate::connection::{ConnectAttempts, connect};
use crate::database::CommandDatabase;
use crate::demo;
use crate::failure::{Exit, Failure};
use crate::or_fail::OrFail;
use crate::shell::shell_quote;
use crate::suggestions::database_flags;

pub(crate) async fn run(global: &GlobalArguments) -> Result<String, Failure> {
    let mut global = global.clone();
    let mut default_folder = String::new();
    if global.database_url.is_none() && global.data.is_none() {
        let folder = global.data.insert(demo_data_folder()?);
        default_folder = format!(" --data {}", shell_quote(&folder.to_string_lossy()));
    }
    let database = CommandDatabase::open_or_create(&global).await?;
    let migrated = postrider::migrate(&mut connect(&database, ConnectAttempts::Once).await?).await;
    migrated.or_exit(Exit::Failed)?;
    let connection = connect(&database, ConnectAttempts::Once).await?;
    let as_expected =
        demo::run(&database.primary, connection).await.map_err(|error| Failure::of(Exit::Failed, &*error))?;
    database.close().await?;
    if !as_expected {
        return Err(Failure::new(Exit::Failed, "the demo had unexpected results: see the lines marked DIFFERS"));
    }
    let program = std::env::args().next().unwrap_or_else(|| "postrider".into());
    let command = format!("  {program} serve --send off");
    let flags = format!("{}{default_folder}", database_flags());
    let is_long = terminal_width().is_some_and(|width| command.len() + flags.len() > width);
    let line_break = if is_long && !flags.is_empty() { " \\\n   " } else { "" };
    Ok(format!(
        "\nEverything went as expected. To see it at http://127.0.0.1:8642/admin, run:\n{command}{line_break}{flags}\n"
    ))
}

/// A folder beside that of `serve`, so that neither sees the other's deliveries.
fn demo_data_folder() -> Result<PathBuf, Failure> {
    let mut folder = default_data_folder().or_exit(Exit::Failed)?;
    folder.as_mut_os_string().push("-demo");
    Ok(folder)
}
