//! `postrider scim sync`: compares destinations with every account and group, and records deliveries for the
//! differences.

use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{ArgGroup, Args};
use postrider::channels::Scim;
use postrider::channels::scim::{
    Action, ComparisonProgress, Repaired, ScimDestination, SynchroniseError, Synchronised, destinations, resend,
    synchronise,
};
use postrider::host::recorder::Recorder;
use postrider::identity::ReferenceDirectory;
use sqlx::PgConnection;

use super::DestinationFlags;
use super::differences::Report;
use super::reading::{Reading, failure};
use crate::Output;
use crate::arguments::Global;
use crate::commands::deliveries::bulk::confirm;
use crate::commands::deliveries::hold::tell_of_held_channels;
use crate::commands::receivers::known;
use crate::commands::recorder_of;
use crate::connection::{BULK_TIMEOUT, ask_for, failed};
use crate::failure::{Exit, Failure, exit_code_for};
use crate::json::to_json;
use crate::operator::By;
use crate::shell::visible;
use crate::tell::tell;

/// The limit if the command reads a destination, which may allow few requests.
const READING_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// The time between two lines of progress.
const TELL_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("reads").multiple(true)))]
pub(crate) struct SyncArguments {
    /// The destination's id or name. Default: all destinations.
    id: Option<String>,
    /// Read the destination's users and groups, to find what was changed there. It needs the secret and the network of
    /// `serve`. Without this flag, the command compares with the state that Postrider last sent.
    #[arg(long, group = "reads")]
    read: bool,
    /// Read the destination, list the differences, and change nothing.
    #[arg(long, group = "reads")]
    dry_run: bool,
    /// Read the destination, and also link the users and groups that a former provider has created there. A user needs
    /// the same name and a verified address, a group the same name. This is stored in the history, and cannot be
    /// undone.
    #[arg(long, group = "reads", requires = "id")]
    take_over: bool,
    /// Send every account and group again, without reading the destination.
    #[arg(long, conflicts_with = "reads")]
    resend: bool,
    /// Do not ask for confirmation of a takeover.
    #[arg(long, requires = "take_over")]
    yes: bool,
    /// Print a JSON array with an object for each destination that is read. docs/cli.md lists its fields.
    #[arg(long, requires = "reads")]
    json: bool,
    #[command(flatten)]
    by: By,
    #[command(flatten)]
    reading: Reading,
}

pub(super) async fn run(global: &Global, arguments: &SyncArguments) -> Result<Output, Failure> {
    let recorder = recorder_of(Scim::recording(Arc::new(ReferenceDirectory)))?;
    let reads = arguments.read || arguments.dry_run || arguments.take_over;
    let patience = if reads { READING_TIMEOUT } else { BULK_TIMEOUT };
    ask_for(patience, global, "the changes recorded so far are sent; run the command again", async |connection| {
        let found = chosen(connection, arguments.id.as_deref()).await?;
        if !arguments.dry_run {
            pass_on_addresses(connection).await?;
        }
        let output = match reads {
            true => read_all(connection, &recorder, &found, arguments).await?,
            false => send_differences(connection, &recorder, &found, arguments.resend).await?.into(),
        };
        for held in found.iter().filter(|destination| destination.is_paused) {
            tell(format!("{} is held, so nothing is sent until it is released", visible(&held.name)));
        }
        tell_of_held_channels(connection, Some(Scim::channel_name().as_str())).await?;
        Ok(output)
    })
    .await
}

async fn chosen(connection: &mut PgConnection, only: Option<&str>) -> Result<Vec<ScimDestination>, Failure> {
    let mut found = destinations(connection).await.map_err(failed("reading the destinations"))?;
    if let Some(only) = only {
        let only = known::<DestinationFlags>(connection, only).await?;
        found.retain(|destination| destination.id.to_string() == only.id);
    }
    if found.is_empty() {
        tell("no destinations; `postrider scim add --help` says how to add one");
    }
    Ok(found)
}

/// The host's call passes an address on, unless the account that wants it is being changed at that moment.
async fn pass_on_addresses(connection: &mut PgConnection) -> Result<(), Failure> {
    let pass_on = "select postrider_identity.pass_on_address(a.wanted_address)
                     from postrider_identity.accounts a
                    where a.wanted_address is not null";
    sqlx::query(pass_on).execute(connection).await.map(drop).map_err(failed("passing on free addresses"))
}

/// Sends no request itself. With `resends`, everything counts as different.
async fn send_differences(
    connection: &mut PgConnection,
    recorder: &Recorder,
    destinations: &[ScimDestination],
    resends: bool,
) -> Result<String, Failure> {
    let mut text = String::new();
    for ScimDestination { id, name, .. } in destinations {
        let (name, mut told) = (visible(name), Instant::now());
        let mut progress = |Synchronised { compared, recorded, .. }| {
            now_and_then(&mut told, || format!("{name}: compared {compared}, found {recorded} differences"));
        };
        let done = match resends {
            true => resend(connection, recorder, &ReferenceDirectory, *id, &mut progress).await,
            false => synchronise(connection, recorder, &ReferenceDirectory, *id, &mut progress).await,
        };
        let Synchronised { compared, recorded, superseded } = done.map_err(|error| match &error {
            SynchroniseError::Database(source) => {
                Failure::new(exit_code_for(source), "cannot compare the destination with the accounts")
                    .because(source)
                    .advise("run the command again")
            }
            SynchroniseError::Record(_) => Failure::of(Exit::Failed, &error),
        })?;
        text.push_str(&format!(
            "{name}: compared {compared} accounts and groups; changes to send: {recorded}; older deliveries cancelled: {superseded}\n"
        ));
    }
    if !resends && !destinations.is_empty() {
        tell("compared with what was last sent; --read also finds what was changed at the destination");
    }
    Ok(text)
}

/// A destination that fails does not keep the others from being repaired.
async fn read_all(
    connection: &mut PgConnection,
    recorder: &Recorder,
    destinations: &[ScimDestination],
    arguments: &SyncArguments,
) -> Result<Output, Failure> {
    let scim = arguments.reading.channel(connection).await?;
    let (mut reports, mut exit) = (Vec::new(), None);
    for destination in destinations {
        match read_and_repair(connection, recorder, &scim, destination, arguments).await {
            Ok(report) => reports.push(report),
            Err(failure) if destinations.len() == 1 => return Err(failure),
            Err(failure) => {
                tell(format!("error: {failure}"));
                exit = Some(failure.exit());
            }
        }
    }
    reports.iter().flat_map(Report::advice).for_each(tell);
    let text = if arguments.json { to_json(&reports)? } else { reports.iter().map(Report::text).collect() };
    Ok(Output { text, exit })
}

async fn read_and_repair(
    connection: &mut PgConnection,
    recorder: &Recorder,
    scim: &Scim,
    destination: &ScimDestination,
    arguments: &SyncArguments,
) -> Result<Report, Failure> {
    let takeover_by = arguments.take_over.then(|| arguments.by.or_user()).transpose()?;
    let (name, mut told) = (visible(&destination.name), Instant::now());
    let mut progress = |ComparisonProgress { read, compared, .. }| {
        now_and_then(&mut told, || format!("{name}: read {read} users and groups, compared {compared}"));
    };
    let compared = scim.compare(connection, destination.id, takeover_by, &mut progress).await;
    let comparison =
        compared.map_err(|error| failure(&format!("cannot read {name}, so nothing was repaired there"), &error))?;
    let mut report = Report { name: destination.name.clone(), comparison, repaired: None };
    if arguments.dry_run {
        return Ok(report);
    }
    let count = report.comparison.count(Action::TakeOver);
    if count > 0 {
        let what = if count == 1 { "user or group" } else { "users and groups" };
        let warning = "This overwrites attributes and members, and cannot be undone.";
        confirm(&format!("Take over {count} {what} at {name}? {warning}"), arguments.yes).await?;
    }
    let mut progress = |Repaired { recorded, taken_over, .. }| {
        now_and_then(&mut told, || match recorded {
            0 if taken_over > 0 => format!("{name}: took over {taken_over} of {count}"),
            _ => format!("{name}: recorded {recorded} changes"),
        });
    };
    let repaired = scim.repair(connection, recorder, &report.comparison, &mut progress).await;
    report.repaired = Some(repaired.map_err(|error| failure(&format!("the repair of {name} has stopped"), &error))?);
    Ok(report)
}

fn now_and_then(told: &mut Instant, line: impl FnOnce() -> String) {
    if told.elapsed() >= TELL_EVERY {
        *told = Instant::now();
        tell(line());
    }
}
