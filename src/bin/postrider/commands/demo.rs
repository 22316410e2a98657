//! `postrider demo`: runs the demo. No other command writes to stdout while it runs.

use std::error::Error;
use std::net::SocketAddr;

use clap::Args;
use postrider::internal::bind;
use postrider::local::postgres::default_data_folder;
use tokio_util::sync::CancellationToken;

use super::deliveries::table::terminal_width;
use crate::arguments::{GlobalArguments, addresses};
use crate::connection::{ConnectAttempts, connect};
use crate::database::CommandDatabase;
use crate::database_guard::{DatabaseGuard, GuardedCommand};
use crate::demo::LiveDemo;
use crate::failure::{Exit, Failure};
use crate::or_fail::OrFail;
use crate::public_listen::PublicListenArguments;
use crate::signals::ShutdownSignals;
use crate::suggestions::database_flags;
use crate::{demo, run_until_interrupted, serve};

#[derive(Debug, Args)]
pub(crate) struct DemoArguments {
    /// Run until Ctrl-C, with the admin page: messages flow while actors are killed and receivers go down.
    #[arg(long, group = "page")]
    pub(crate) live: bool,

    /// Only show a finished demo on the admin page. Sends nothing.
    #[arg(long, group = "page")]
    pub(crate) admin: bool,

    /// The address of the admin page and the health routes, on this machine.
    #[arg(long, requires = "page", value_name = "ADDR:PORT", default_value = "127.0.0.1:8642",
          value_parser = addresses::parse_listen_address)]
    listen: SocketAddr,
}

/// Opens the database, and migrates it if the guard accepts it.
async fn open_database(global: &GlobalArguments) -> Result<(CommandDatabase, DatabaseGuard), Failure> {
    let database = CommandDatabase::open_or_create(&with_demo_folder(global)?).await?;
    let command = GuardedCommand::Demo { is_in_own_folder: is_in_own_folder(global), is_admin_page: false };
    let guard = DatabaseGuard::acquire(&database, command).await?;
    if !is_in_own_folder(global) {
        // A variable may have chosen it without the user's knowledge.
        demo::print(format_args!("The demo writes to the {}.", database.describe()));
    }
    let migrated = postrider::migrate(&mut connect(&database, ConnectAttempts::Once).await?).await;
    migrated.or_exit(Exit::Failed)?;
    Ok((database, guard))
}

pub(crate) async fn run(global: &GlobalArguments, signals: &mut ShutdownSignals) -> Result<String, Failure> {
    let (database, guard) = run_until_interrupted(signals, open_database(global)).await?;
    let connection = run_until_interrupted(signals, connect(&database, ConnectAttempts::Once)).await?;
    let stop = CancellationToken::new();
    let ended = tokio::select! {
        ended = demo::run(&database.primary, connection, guard, &stop) => ended,
        () = wait_for_second_signal(signals, &stop) => return Err(Failure::interrupted()),
    };
    if stop.is_cancelled() {
        return Err(Failure::interrupted());
    }
    let as_expected = ended.map_err(to_failure)?;
    run_until_interrupted(signals, database.close()).await?;
    if !as_expected {
        return Err(Failure::new(Exit::Failed, "the demo had unexpected results: see the lines marked DIFFERS"));
    }
    let program = std::env::args().next().unwrap_or_else(|| "postrider".into());
    let command = format!("  {program} demo --live");
    let flags = database_flags();
    let is_long = terminal_width().is_some_and(|width| command.len() + flags.len() > width);
    let line_break = if is_long && !flags.is_empty() { " \\\n   " } else { "" };
    Ok(format!(
        "\nEverything went as expected. To watch Postrider heal in your browser, run:\n{command}{line_break}{flags}\n"
    ))
}

pub(crate) async fn run_live(
    global: &GlobalArguments,
    arguments: &DemoArguments,
    signals: &mut ShutdownSignals,
) -> Result<String, Failure> {
    check_listen_address(arguments.listen)?;
    let (listener, _) = bind(arguments.listen).await?;
    let (database, mut guard) = run_until_interrupted(signals, open_database(global)).await?;
    let start = async {
        let connection = connect(&database, ConnectAttempts::Once).await?;
        let start = LiveDemo::start(&database.primary, connection, &mut guard, listener);
        start.await.map_err(to_failure)
    };
    let demo = run_until_interrupted(signals, Box::pin(start)).await?;
    let stop = CancellationToken::new();
    tokio::select! {
        ended = demo.run(guard, &stop) => ended.map_err(to_failure)?,
        () = wait_for_second_signal(signals, &stop) => return Err(Failure::interrupted()),
    }
    database.close().await?;
    Ok(String::new())
}

/// The first signal ends a demo in order, so that it can retire its receivers. A second one ends it at once.
async fn wait_for_second_signal(signals: &mut ShutdownSignals, stop: &CancellationToken) {
    signals.next().await;
    stop.cancel();
    signals.next().await;
}

fn check_listen_address(listen: SocketAddr) -> Result<(), Failure> {
    if listen.ip().is_loopback() {
        return Ok(());
    }
    let what = format!("--listen {listen} would open the demo's admin page to other machines without authentication");
    let advice = format!("use 127.0.0.1:{}, and reach it from another machine with `ssh -L`", listen.port());
    Err(Failure::new(Exit::Usage, what).advise(advice))
}

pub(crate) async fn serve_admin_page(
    global: &GlobalArguments,
    arguments: &DemoArguments,
    signals: &mut ShutdownSignals,
) -> Result<String, Failure> {
    check_listen_address(arguments.listen)?;
    let command = GuardedCommand::Demo { is_in_own_folder: is_in_own_folder(global), is_admin_page: true };
    let global = with_demo_folder(global)?;
    let check_existence = async {
        let database = CommandDatabase::open(&global)
            .await
            .map_err(|failure| failure.advise("or run the demo first, without --admin"))?;
        database.close().await
    };
    run_until_interrupted(signals, check_existence).await?;
    let mut settings = demo::admin_page_settings().map_err(to_failure)?;
    settings.listen = Some(arguments.listen);
    serve::run(&global, &settings, &PublicListenArguments::default(), Some(command), signals)
        .await
        .map(|()| String::new())
}

fn is_in_own_folder(global: &GlobalArguments) -> bool {
    global.database_url.as_deref().is_none_or(str::is_empty) && global.data.is_none()
}

/// Defaults to a folder that only the demo uses.
fn with_demo_folder(global: &GlobalArguments) -> Result<GlobalArguments, Failure> {
    let mut global = global.clone();
    if is_in_own_folder(&global) {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_listens_only_on_this_machine() {
        let is_accepted = |address: [u8; 4]| check_listen_address((address, 8642).into()).is_ok();
        assert_eq!([[127, 0, 0, 2], [0, 0, 0, 0], [192, 0, 2, 1]].map(is_accepted), [true, false, false]);
    }
}
