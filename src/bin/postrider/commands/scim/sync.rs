//! `postrider scim sync`: compares destinations with every account and group, and records deliveries for the
//! differences.

use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{ArgGroup, Args};
use postrider::Recorder;
use postrider::channels::Scim;
use postrider::channels::scim::{
    Action, ComparisonProgress, Repaired, ScimDestination, SynchroniseError, Synchronised, destinations, resend,
    synchronise,
};
use postrider::identity::ReferenceDirectory;
use postrider::internal::has_host_directory;
use sqlx::PgConnection;

use super::DestinationFlags;
use super::client::{ScimClientArguments, comparison_failure};
use super::differences::SyncReport;
use crate::CommandOutput;
use crate::arguments::GlobalArguments;
use crate::commands::build_recorder;
use crate::commands::deliveries::bulk::confirm;
use crate::commands::deliveries::hold::report_held_channels;
use crate::commands::receivers::find_receiver;
use crate::connection::{BULK_TIMEOUT, query_failure, with_connection_within};
use crate::failure::{Exit, Failure, exit_code_for};
use crate::json::to_json;
use crate::operator::OperatorArgument;
use crate::shell::escape_controls;
use crate::stderr::print_stderr;

/// The limit if the command reads a destination, which may allow few requests.
const DESTINATION_READ_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("reads").multiple(true)))]
pub(crate) struct SyncArguments {
    /// The destination's id or name. Default: all destinations.
    id: Option<String>,
    /// Read the destination's users and groups, to find what was changed there. It needs the secret and the network of
    /// `serve`. Without this flag, the command compares with the state that Postrider last sent, and each disabled
    /// user whom the destination is not known to have counts as a change, which only searches for that user.
    #[arg(long, group = "reads")]
    read: bool,
    /// Read the destination, list the differences, and change nothing.
    #[arg(long, group = "reads")]
    dry_run: bool,
    /// Read the destination, and also link the users and groups that a former provider has created there, and groups
    /// that have members of their own. A user needs the same name and a verified address, a group the same name. This
    /// is stored in the history, and cannot be undone.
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
    by: OperatorArgument,
    #[command(flatten)]
    reading: ScimClientArguments,
}

pub(super) async fn run(global: &GlobalArguments, arguments: &SyncArguments) -> Result<CommandOutput, Failure> {
    let recorder = build_recorder(Scim::recording(Arc::new(ReferenceDirectory)))?;
    let reads_destinations = arguments.read || arguments.dry_run || arguments.take_over;
    let timeout = if reads_destinations { DESTINATION_READ_TIMEOUT } else { BULK_TIMEOUT };
    with_connection_within(
        timeout,
        global,
        "the changes recorded so far are sent; run the command again",
        async |connection| {
            refuse_host_directory(connection).await?;
            let destinations = select_destinations(connection, arguments.id.as_deref()).await?;
            if !arguments.dry_run {
                reassign_free_addresses(connection).await?;
            }

            let output = match reads_destinations {
                true => read_and_repair_all(connection, &recorder, &destinations, arguments).await?,
                false => record_differences(connection, &recorder, &destinations, arguments.resend).await?.into(),
            };

            for held in destinations.iter().filter(|destination| destination.is_paused) {
                print_stderr(format!(
                    "{} is held, so nothing is sent until it is released",
                    escape_controls(&held.name)
                ));
            }
            report_held_channels(connection, Some(Scim::channel_name().as_str())).await?;
            Ok(output)
        },
    )
    .await
}

async fn refuse_host_directory(connection: &mut PgConnection) -> Result<(), Failure> {
    if !has_host_directory(connection).await.map_err(query_failure("looking for a service's own directory"))? {
        return Ok(());
    }
    let what = "your service provisions from its own directory, and this command would take its accounts for deleted";
    Err(Failure::new(Exit::Usage, what).advise(
        "call `scim::synchronise`, `scim::resend`, or `Scim::compare` and `Scim::repair` in that service; if it is \
         retired, or only wraps Postrider's tables, follow \"Beside postrider serve\" in docs/auth-service.md",
    ))
}

async fn select_destinations(
    connection: &mut PgConnection,
    only: Option<&str>,
) -> Result<Vec<ScimDestination>, Failure> {
    let mut found = destinations(connection).await.map_err(query_failure("reading the destinations"))?;
    if let Some(only) = only {
        let only = find_receiver::<DestinationFlags>(connection, only).await?;
        found.retain(|destination| destination.id.to_string() == only.id);
    }
    if found.is_empty() {
        print_stderr("no destinations; `postrider scim add --help` says how to add one");
    }
    Ok(found)
}

/// The host's call passes an address on, unless the account that wants it is being changed at that moment.
async fn reassign_free_addresses(connection: &mut PgConnection) -> Result<(), Failure> {
    let pass_on = "select postrider_identity.pass_on_address(a.wanted_address)
                     from postrider_identity.accounts a
                    where a.wanted_address is not null";
    sqlx::query(pass_on).execute(connection).await.map(drop).map_err(query_failure("passing on free addresses"))
}

/// Records a delivery for each difference from what was last sent, and sends no request itself. With `resends`, every
/// account and group counts as different.
async fn record_differences(
    connection: &mut PgConnection,
    recorder: &Recorder,
    destinations: &[ScimDestination],
    resends: bool,
) -> Result<String, Failure> {
    let mut output = String::new();
    for ScimDestination { id, name, .. } in destinations {
        let name = escape_controls(name);
        let mut last_printed = Instant::now();
        let mut progress = |Synchronised { compared, recorded, .. }| {
            print_throttled(&mut last_printed, || format!("{name}: compared {compared}, found {recorded} differences"));
        };
        let result = match resends {
            true => resend(connection, recorder, &ReferenceDirectory, *id, &mut progress).await,
            false => synchronise(connection, recorder, &ReferenceDirectory, *id, &mut progress).await,
        };
        let Synchronised { compared, recorded, superseded } = result.map_err(|error| match &error {
            SynchroniseError::Database(source) => {
                Failure::new(exit_code_for(source), "cannot compare the destination with the accounts")
                    .because(source)
                    .advise("run the command again")
            }
            SynchroniseError::Record(_) => Failure::of(Exit::Failed, &error),
        })?;

        output.push_str(&format!(
            "{name}: compared {compared} accounts and groups; changes to send: {recorded}; older deliveries cancelled: {superseded}\n"
        ));
    }

    if !resends && !destinations.is_empty() {
        print_stderr("compared with what was last sent; --read also finds what was changed at the destination");
    }
    Ok(output)
}

/// A destination that fails does not keep the others from being repaired.
async fn read_and_repair_all(
    connection: &mut PgConnection,
    recorder: &Recorder,
    destinations: &[ScimDestination],
    arguments: &SyncArguments,
) -> Result<CommandOutput, Failure> {
    let scim = arguments.reading.build_channel(connection).await?;
    let mut reports = Vec::new();
    let mut exit = None;
    for destination in destinations {
        match read_and_repair(connection, recorder, &scim, destination, arguments).await {
            Ok(report) => reports.push(report),
            Err(failure) if destinations.len() == 1 => return Err(failure),
            Err(failure) => {
                print_stderr(format!("error: {failure}"));
                exit = Some(failure.exit());
            }
        }
    }
    reports.iter().flat_map(SyncReport::advice).for_each(print_stderr);
    let text = if arguments.json { to_json(&reports)? } else { reports.iter().map(SyncReport::render).collect() };
    Ok(CommandOutput { text, exit })
}

async fn read_and_repair(
    connection: &mut PgConnection,
    recorder: &Recorder,
    scim: &Scim,
    destination: &ScimDestination,
    arguments: &SyncArguments,
) -> Result<SyncReport, Failure> {
    let takeover_by = arguments.take_over.then(|| arguments.by.operator_or_uid()).transpose()?;
    let name = escape_controls(&destination.name);

    let mut last_printed = Instant::now();
    let mut progress = |ComparisonProgress { read, compared, .. }| {
        print_throttled(&mut last_printed, || format!("{name}: read {read} users and groups, compared {compared}"));
    };
    let compared = scim.compare(connection, destination.id, takeover_by, &mut progress).await;
    let comparison = compared
        .map_err(|error| comparison_failure(&format!("cannot read {name}, so nothing was repaired there"), &error))?;
    let mut report = SyncReport { name: destination.name.clone(), comparison, repaired: None };
    if arguments.dry_run {
        return Ok(report);
    }

    let takeover_count = report.comparison.count(Action::TakeOver);
    if takeover_count > 0 {
        let noun = if takeover_count == 1 { "user or group" } else { "users and groups" };
        let warning = "This overwrites attributes and members, and cannot be undone.";
        confirm(&format!("Take over {takeover_count} {noun} at {name}? {warning}"), arguments.yes).await?;
    }

    let mut progress = |Repaired { recorded, taken_over, .. }| {
        print_throttled(&mut last_printed, || match recorded {
            0 if taken_over > 0 => format!("{name}: took over {taken_over} of {takeover_count}"),
            _ => format!("{name}: recorded {recorded} changes"),
        });
    };
    let repaired = scim.repair(connection, recorder, &report.comparison, &mut progress).await;
    report.repaired =
        Some(repaired.map_err(|error| comparison_failure(&format!("the repair of {name} has stopped"), &error))?);
    Ok(report)
}

fn print_throttled(last_printed: &mut Instant, line: impl FnOnce() -> String) {
    if last_printed.elapsed() >= PROGRESS_INTERVAL {
        *last_printed = Instant::now();
        print_stderr(line());
    }
}
