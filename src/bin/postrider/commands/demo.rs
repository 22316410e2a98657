//! `postrider demo`: runs the demo. No other command writes to stdout while it runs.

use std::error::Error;
use std::net::SocketAddr;

use clap::Args;
use postrider::local::postgres::default_data_folder;

use super::deliveries::table::terminal_width;
use crate::arguments::{GlobalArguments, addresses};
use crate::connection::{ConnectAttempts, connect};
use crate::database::CommandDatabase;
use crate::failure::{Exit, Failure};
use crate::or_fail::OrFail;
use crate::signals::ShutdownSignals;
use crate::suggestions::database_flags;
use crate::{demo, run_until_interrupted, serve};

#[derive(Debug, Args)]
pub(crate) struct DemoArguments {
    /// Do not run the demo, but serve the admin page on its deliveries. Sends nothing.
    #[arg(long)]
    pub(crate) admin: bool,

    /// The address of that page.
    #[arg(long, requires = "admin", value_name = "ADDR:PORT", default_value = "127.0.0.1:8642",
          value_parser = addresses::parse_listen_address)]
    listen: SocketAddr,
}

pub(crate) async fn run(global: &GlobalArguments) -> Result<String, Failure> {
    let database = CommandDatabase::open_or_create(&with_demo_folder(global)?).await?;
    let migrated = postrider::migrate(&mut connect(&database, ConnectAttempts::Once).await?).await;
    migrated.or_exit(Exit::Failed)?;
    let connection = connect(&database, ConnectAttempts::Once).await?;
    let as_expected = demo::run(&database.primary, connection).await.map_err(to_failure)?;
    database.close().await?;
    if !as_expected {
        return Err(Failure::new(Exit::Failed, "the demo had unexpected results: see the lines marked DIFFERS"));
    }
    let program = std::env::args().next().unwrap_or_else(|| "postrider".into());
    let command = format!("  {program} demo --admin");
    let flags = database_flags();
    let is_long = terminal_width().is_some_and(|width| command.len() + flags.len() > width);
    let line_break = if is_long && !flags.is_empty() { " \\\n   " } else { "" };
    Ok(format!(
        "\nEverything went as expected. To see it at http://127.0.0.1:8642/admin, run:\n{command}{line_break}{flags}\n"
    ))
}

pub(crate) async fn serve_admin_page(
    global: &GlobalArguments,
    arguments: &DemoArguments,
    signals: &mut ShutdownSignals,
) -> Result<String, Failure> {
    let global = with_demo_folder(global)?;
    let prepare = async {
        let database = CommandDatabase::open(&global)
            .await
            .map_err(|failure| failure.advise("or run the demo first, without --admin"))?;
        let settings = demo::admin_page_settings(&mut connect(&database, ConnectAttempts::Once).await?).await;
        database.close().await?;
        settings.map_err(to_failure)
    };
    let mut settings = run_until_interrupted(signals, prepare).await?;
    settings.listen = Some(arguments.listen);
    serve::run(&global, &settings, signals).await.map(|()| String::new())
}

/// Defaults to a folder beside that of `serve`, so that neither sees the other's deliveries.
fn with_demo_folder(global: &GlobalArguments) -> Result<GlobalArguments, Failure> {
    let mut global = global.clone();
    if global.database_url.is_none() && global.data.is_none() {
        global.data.insert(default_data_folder().or_exit(Exit::Failed)?).as_mut_os_string().push("-demo");
    }
    Ok(global)
}

fn to_failure(error: Box<dyn Error + Send + Sync>) -> Failure {
    match error.downcast_ref::<Failure>() {
        // A `Failure` already prints its causes.
        Some(failure) => Failure::new(Exit::Failed, failure.to_string()),
        None => Failure::of(Exit::Failed, &*error),
    }
}
