//! The `postrider` program: migrates the database, delivers, and lets operators see and change deliveries.
//!
//! Data goes to stdout, everything else to stderr. A command that fails writes nothing to stdout. `Exit` has the
//! exit codes, and `docs/cli.md` documents all of this.

mod arguments;
mod colour;
mod commands;
mod connection;
mod credentials;
mod database;
mod database_guard;
mod demo;
mod dev_mark;
mod doctor;
mod json;
mod logging;
mod login;
mod operator;
mod or_fail;
mod progress;
mod public_listen;
mod secret_input;
mod serve;
mod serve_client;
mod settings;
mod shell;
mod signals;
mod stderr;
mod suggestions;
mod systemd;
mod top;

use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

use clap::FromArgMatches;
use clap::parser::ValueSource;
use postrider::internal::failure;
use postrider::internal::settings::redaction;
use postrider::internal::time::duration;

use self::arguments::{Arguments, Command, GlobalArguments};
use self::commands::{
    admin_link, announce, audit, deliveries, health, keys, mail, manuals, migrate, receivers, scim, streams, test,
    webhooks,
};
use self::failure::{Exit, Failure};
use self::or_fail::OrFail;
use self::signals::ShutdownSignals;

/// One thread often frees what another has allocated, and glibc is slow at that. jemalloc would have to know the size
/// of a page when it is compiled, and takes many times as long to compile.
#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How long tasks that still run may take to end after a command.
const RUNTIME_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

fn main() -> ExitCode {
    let argv: Vec<_> = std::env::args_os().collect();
    if let Some(help) = arguments::help::usage_if_no_arguments(&argv) {
        help.exit();
    }

    let settings::ParsedArguments { matches, admin_accounts, warnings } =
        match settings::read(arguments::help::build_command(&argv), argv) {
            Ok(read) => read,
            Err(failure) => return report_failure(&failure),
        };
    suggestions::store_database_flags(&matches);

    let mut arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    match &mut arguments.command {
        Command::Serve { settings, .. } => settings.admin_accounts = admin_accounts,
        Command::Doctor(doctor) => doctor.serve.admin_accounts = admin_accounts,
        Command::AdminLink(link) => link.has_accounts_variable = admin_accounts.is_some(),
        _ => {}
    }

    let has_default_log_filter =
        matches.value_source("log") == Some(ValueSource::DefaultValue) && arguments.global.log == "info";
    if matches!(&arguments.command, Command::Demo(demo) if !demo.admin) && has_default_log_filter {
        // The demo causes faults on purpose, and describes them itself.
        arguments.global.log = "error,postrider_actors::root=off,sqlx=error".into();
    }
    if matches!(arguments.command, Command::Dev(_)) && has_default_log_filter {
        // `dev` describes each failure itself.
        arguments.global.log = "warn,postrider::failures=off".into();
    }

    match run(&arguments, &warnings).and_then(|output| write_stdout(&output.text).map(|()| output.exit)) {
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some(exit)) => ExitCode::from(exit as u8),
        Err(failure) => report_failure(&failure),
    }
}

/// Prints the failure to stderr and returns its exit code.
fn report_failure(failure: &Failure) -> ExitCode {
    stderr::print_stderr(format!("error: {failure}").trim_end());
    ExitCode::from(failure.exit() as u8)
}

/// The text that a successful command writes to stdout, and its exit code if that is not 0.
struct CommandOutput {
    text: String,
    exit: Option<Exit>,
}

impl From<String> for CommandOutput {
    fn from(text: String) -> Self {
        Self { text, exit: None }
    }
}

fn run(arguments: &Arguments, warnings: &[String]) -> Result<CommandOutput, Failure> {
    logging::init(&arguments.global.log, arguments.global.log_format)?;
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    if let Command::Keys(command) = &arguments.command {
        return keys::run(command).map(CommandOutput::from);
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.or_fail("cannot start")?;
    let done = runtime.block_on(dispatch(&arguments.global, &arguments.command));
    runtime.shutdown_timeout(RUNTIME_SHUTDOWN_TIMEOUT);
    done
}

async fn dispatch(global: &GlobalArguments, command: &Command) -> Result<CommandOutput, Failure> {
    let signals = &mut ShutdownSignals::install()?;
    let text = match command {
        Command::Audit(arguments) => return run_until_interrupted(signals, audit::run(global, arguments)).await,
        Command::Doctor(arguments) => return run_until_interrupted(signals, doctor::run(global, arguments)).await,
        Command::Health(arguments) => return run_until_interrupted(signals, health::run(arguments)).await,
        Command::Scim(command) => return run_until_interrupted(signals, scim::run(global, command)).await,
        Command::Top(arguments) => top::run(arguments, signals).await,
        Command::AdminLink(arguments) => run_until_interrupted(signals, admin_link::run(global, arguments)).await,
        Command::Announce(arguments) => run_until_interrupted(signals, announce::run(global, arguments)).await,
        Command::Keys(command) => keys::run(command),
        Command::Completions(arguments) => manuals::generate_completions(arguments),
        Command::Man(arguments) => manuals::write_man_pages(arguments),
        Command::Mail(command) => mail::run(command, signals).await,
        // `serve` handles signals itself: the first one starts an orderly shutdown.
        Command::Serve { settings, public } => {
            let guarded = None;
            serve::run(global, settings, public, guarded, signals).await.map(|()| String::new())
        }
        Command::Dev(arguments) => serve::dev(global, arguments, signals).await.map(|()| String::new()),
        Command::Demo(arguments) if arguments.admin => {
            commands::demo::serve_admin_page(global, arguments, signals).await
        }
        Command::Demo(arguments) if arguments.live => commands::demo::run_live(global, arguments, signals).await,
        Command::Demo(_) => commands::demo::run(global, signals).await,
        Command::Migrate(arguments) => run_until_interrupted(signals, migrate::run(global, arguments)).await,
        Command::Deliveries(command) => deliveries::run(global, command, signals).await,
        Command::Clients(command) => run_until_interrupted(signals, receivers::run(global, command)).await,
        Command::Streams(command) => run_until_interrupted(signals, streams::run(global, command)).await,
        Command::Test(command) => run_until_interrupted(signals, test::run(global, command)).await,
        Command::History(arguments) => run_until_interrupted(signals, commands::history::run(global, arguments)).await,
        Command::Erase(arguments) => run_until_interrupted(signals, commands::erase::run(global, arguments)).await,
        Command::Tokens(command) => run_until_interrupted(signals, commands::tokens::run(global, command)).await,
        Command::Webhooks(command) => run_until_interrupted(signals, webhooks::run(global, command)).await,
    };
    text.map(CommandOutput::from)
}

async fn run_until_interrupted<T>(
    signals: &mut ShutdownSignals,
    command: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        done = command => done,
        () = signals.next() => Err(Failure::interrupted()),
    }
}

/// Ignores a closed pipe: `head`, for example, stops reading early.
fn write_stdout(output: &str) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    match stdout.write_all(output.as_bytes()).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(Failure::new(Exit::Failed, "cannot write to stdout").because(&error))
        }
        _ => Ok(()),
    }
}
