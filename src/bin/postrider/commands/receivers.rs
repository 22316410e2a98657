//! The subcommands that `clients`, `webhooks`, `streams` and `scim` share.

use std::collections::BTreeSet;
use std::fmt::Debug;

use chrono::SecondsFormat;
use clap::{Args, Subcommand};
use postrider::channels::Webhook;
use postrider::internal::holds::similar_names;
use postrider::internal::plans::BulkAction;
use postrider::internal::search::{Criteria, PlanRequest};
use postrider::internal::{at_old_url, prepare_removal};
use postrider::queue::{Filter, Period};
use postrider::receivers::{
    self, AccessChange, Change, Changed, Listed, Receiver, ReceiverError, ReceiverKind, Receivers,
};
use sqlx::PgConnection;

use super::deliveries::bulk::format_delivery_count;
use super::deliveries::names::{owner_label, render_choices};
use super::deliveries::table::{Column, Table};
use super::test::report_first_attempt;
use crate::arguments::GlobalArguments;
use crate::arguments::networks::Networks;
use crate::commands::deliveries::hold::{report_held_channels, report_remaining_holds};
use crate::connection::{
    BULK_TIMEOUT, COMMAND_TIMEOUT, ReconnectingSession, TIMEOUT_HINT, query_failure, with_locking_session,
};
use crate::dev_mark;
use crate::failure::{Exit, Failure};
use crate::json::to_json;
use crate::operator::OperatorArgument;
use crate::shell::{escape_controls, shell_quote};
use crate::stderr::print_stderr;

const COLUMNS: [Column; 5] = [
    Column { heading: "ID", min_width: 36 },
    Column { heading: "NAME", min_width: 24 },
    Column { heading: "STATE", min_width: 45 },
    Column { heading: "SETTINGS", min_width: 24 },
    Column { heading: "URL", min_width: 40 },
];

/// The flags of `add` and `set` for one kind of receiver, and the words of its command.
pub(crate) trait ReceiverFlags: Args + Debug {
    type Kind: ReceiverKind + Default;
    /// The arguments that only `add` takes.
    type AddArguments: Args + Debug;

    const COMMAND_NAME: &'static str;
    /// How to give a login, for the error about one in the URL.
    const CREDENTIALS_HINT: Option<&'static str> = None;
    /// Other names of `--url`.
    const URL_ALIASES: &'static [&'static str] = &[];
    /// Whether Postrider chooses the ids. Commands then take a receiver's name too.
    const HAS_UUID: bool = true;
    /// The text in a list for a receiver without a URL.
    const NO_URL_LABEL: &'static str = "";

    fn settings(&self, added: Option<&Self::AddArguments>) -> <Self::Kind as ReceiverKind>::Settings;

    /// Adds the settings that come from files. `has_new_url` is true in a change that names a URL.
    fn read_files(
        &self,
        settings: &mut <Self::Kind as ReceiverKind>::Settings,
        has_new_url: bool,
    ) -> Result<(), Failure> {
        let _ = (settings, has_new_url);
        Ok(())
    }

    /// Whether these flags can lead to a question, whose answer takes time.
    fn may_ask(&self) -> bool {
        false
    }

    /// Asks the operator about a change of people's access, and notes her consent in `settings`.
    async fn confirm(
        &self,
        _: &mut <Self::Kind as ReceiverKind>::Settings,
        change: AccessChange,
    ) -> Result<(), Failure> {
        Err(ReceiverError::Unconfirmed(change).into())
    }

    /// The state of a receiver that is not held, and a summary of its settings.
    fn state_and_settings_cells(details: &<Self::Kind as ReceiverKind>::Details) -> (String, String);

    /// The next step after `add`. `name` is quoted for a shell.
    async fn hint_after_add(&self, _: &mut PgConnection, name: &str) -> String {
        format!("`postrider {} test {name}` tries it", Self::COMMAND_NAME)
    }
}

#[derive(Debug, Args)]
pub(crate) struct NoArguments {}

#[derive(Debug, Subcommand)]
pub(crate) enum ReceiverCommand<F: ReceiverFlags> {
    /// List the receivers with their state and settings.
    List {
        /// Only those with this name. The name of an endpoint is its customer.
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
        /// Print a JSON array instead of a table. docs/cli.md lists its fields.
        #[arg(long)]
        json: bool,
    },
    /// Add a receiver and print its id.
    Add {
        #[command(flatten)]
        only: F::AddArguments,
        #[command(flatten)]
        given: Box<SettingsArguments<F>>,
    },
    /// Change a receiver. Settings that are not named stay.
    Set {
        /// The receiver's id. For an endpoint, also its customer; for a stream or a destination, also its name.
        id: String,
        #[command(flatten)]
        given: Box<SettingsArguments<F>>,
        #[command(flatten)]
        waiting: WaitingArguments,
    },
    /// Send a test message, and print the result.
    ///
    /// The message is sent even if the receiver is held, but not if its whole channel is held, or if it is a polled
    /// stream that is held. A message that the receiver does not accept is cancelled. The answer has its usual effect:
    /// for example, 410 holds an endpoint.
    ///
    /// A stream gets a verification event. The test of a SCIM destination reads one user and writes nothing.
    Test {
        /// The receiver's id. For an endpoint, also its customer; for a stream or a destination, also its name.
        id: String,
    },
    /// Stop sending to a receiver. Deliveries wait until `release` and expire only by a max_age of their own.
    Hold(ActionArguments),
    /// Send to a held receiver again, oldest deliveries first.
    Release(ActionArguments),
    /// Remove a receiver and cancel its unfinished deliveries. The receiver is not told.
    Remove {
        #[command(flatten)]
        act: ActionArguments,
        /// Print what would be removed and cancelled, and change nothing.
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SettingsArguments<F: ReceiverFlags> {
    /// The https URL that deliveries go to.
    #[arg(long, value_name = "URL", visible_aliases = F::URL_ALIASES.iter().copied())]
    url: Option<String>,
    #[command(flatten)]
    flags: F,
    #[command(flatten)]
    networks: Networks,
    #[command(flatten)]
    by: OperatorArgument,
}

/// The choice about a receiver's pending and failed deliveries.
#[derive(Debug, Args)]
pub(crate) struct WaitingArguments {
    /// Send its pending and failed deliveries to the new or current URL. A new URL of a webhook endpoint does this by
    /// default.
    #[arg(long)]
    redirect_waiting: bool,
    /// Leave its pending and failed deliveries at the old URL until you retry them or run `make-due`. This is the
    /// default, except for a webhook endpoint.
    #[arg(long, requires = "url", conflicts_with = "redirect_waiting")]
    keep_waiting: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ActionArguments {
    /// The receiver's id. For an endpoint, also its customer; for a stream or a destination, also its name.
    id: String,
    #[command(flatten)]
    by: OperatorArgument,
}

pub(crate) async fn run<F: ReceiverFlags>(
    global: &GlobalArguments,
    subcommand: &ReceiverCommand<F>,
) -> Result<String, Failure> {
    let timeout = match subcommand {
        ReceiverCommand::Set { waiting, .. } if waiting.redirect_waiting => BULK_TIMEOUT,
        ReceiverCommand::Set { given, .. } if given.flags.may_ask() => BULK_TIMEOUT,
        ReceiverCommand::Remove { .. } => BULK_TIMEOUT,
        _ => COMMAND_TIMEOUT,
    };
    with_locking_session(timeout, global, TIMEOUT_HINT, async |connection| run_in_session(connection, subcommand).await)
        .await
}

async fn run_in_session<F: ReceiverFlags>(
    connection: &mut ReconnectingSession<'_>,
    subcommand: &ReceiverCommand<F>,
) -> Result<String, Failure> {
    match subcommand {
        ReceiverCommand::List { name, json } => list_receivers::<F>(connection, name.as_deref(), *json).await,
        ReceiverCommand::Add { only, given } => add_receiver(connection, only, given).await,
        ReceiverCommand::Set { id, given, waiting } => change_receiver(connection, id, given, waiting).await,
        ReceiverCommand::Test { id } => test_receiver::<F>(connection, id).await,
        ReceiverCommand::Hold(action) => hold_receiver::<F>(connection, action).await,
        ReceiverCommand::Release(action) => release_receiver::<F>(connection, action).await,
        ReceiverCommand::Remove { act: action, dry_run: true } => plan_removal::<F>(connection, &action.id).await,
        ReceiverCommand::Remove { act: action, dry_run: false } => remove_receiver::<F>(connection, action).await,
    }
}

async fn list_receivers<F: ReceiverFlags>(
    connection: &mut PgConnection,
    name: Option<&str>,
    as_json: bool,
) -> Result<String, Failure> {
    let listed = receivers::list(&F::Kind::default(), connection, name).await;
    let listed = listed.map_err(query_failure("listing receivers"))?;
    for channel in listed.iter().map(|entry| entry.receiver.channel.as_str()).collect::<BTreeSet<_>>() {
        report_held_channels(connection, Some(channel)).await?;
    }
    if as_json { to_json(&listed) } else { Ok(render_table::<F>(listed)) }
}

async fn add_receiver<F: ReceiverFlags>(
    connection: &mut ReconnectingSession<'_>,
    add_arguments: &F::AddArguments,
    arguments: &SettingsArguments<F>,
) -> Result<String, Failure> {
    let kind = &F::Kind::default();
    let url = arguments.url.as_deref();
    let networks = dev_mark::allowed_networks(connection, &arguments.networks).await?;
    let mut settings = arguments.flags.settings(Some(add_arguments));
    let by = arguments.by.operator_or_uid()?;
    networks.check(url, F::CREDENTIALS_HINT)?;
    let has_new_url = false;
    arguments.flags.read_files(&mut settings, has_new_url)?;

    let policy = networks.policy();
    let (id, duplicate) = connection
        .run_with_retry(async |connection| {
            let duplicate = kind.duplicate(connection, &settings).await?;
            let added = receivers::add(kind, connection, url, &settings, &policy, &by).await;
            added.map(|id| (id, duplicate))
        })
        .await?;
    if let Some((_, why)) = duplicate {
        print_stderr(format!("warning: {why}"));
    }

    let added = receivers::get(kind, connection, &id).await.ok().flatten();
    let name = match added {
        Some(added) => format_shell_argument::<F>(connection, &added).await,
        None => shell_quote(&id),
    };
    let hint = arguments.flags.hint_after_add(connection, &name).await;
    print_stderr(format!("the {} gets events from now on; {hint}", F::Kind::NOUN));
    networks.reminder(url).into_iter().for_each(print_stderr);
    Ok(format!("{id}\n"))
}

async fn change_receiver<F: ReceiverFlags>(
    connection: &mut ReconnectingSession<'_>,
    id: &str,
    arguments: &SettingsArguments<F>,
    waiting: &WaitingArguments,
) -> Result<String, Failure> {
    let mut change = Change::default();
    change.url = arguments.url.clone();
    change.redirect_waiting = waiting.redirect_waiting;
    change.keep_waiting = waiting.keep_waiting;
    let add_arguments = None;
    change.settings = arguments.flags.settings(add_arguments);
    let networks = dev_mark::allowed_networks(connection, &arguments.networks).await?;
    networks.check(arguments.url.as_deref(), F::CREDENTIALS_HINT)?;
    arguments.flags.read_files(&mut change.settings, arguments.url.is_some())?;
    if change == Change::default() {
        let help = format!("name a setting; `postrider {} set --help` lists them", F::COMMAND_NAME);
        return Err(Failure::new(Exit::Usage, "there is nothing to change").advise(help));
    }

    let receiver = find_receiver::<F>(connection, id).await?;
    let policy = networks.policy();
    let by = arguments.by.operator_or_uid()?;
    let Changed { redirected, has_new_customer, .. } = loop {
        let changing = connection.run_with_retry(async |connection| {
            receivers::change(&F::Kind::default(), connection, &receiver, &change, &policy, &by).await
        });
        match changing.await {
            Err(ReceiverError::Unconfirmed(access)) => arguments.flags.confirm(&mut change.settings, access).await?,
            changed => break changed?,
        }
    };

    print_stderr(format!("changed {} {}", F::Kind::NOUN, format_shell_argument::<F>(connection, &receiver).await));
    networks.reminder(arguments.url.as_deref()).into_iter().for_each(print_stderr);
    if has_new_customer {
        let command = format!("`postrider webhooks secret {}`", receiver.id);
        print_stderr(format!("another customer gets a new secret, unless you name one; {command} prints it"));
    }
    if waiting.redirect_waiting || redirected > 0 {
        print_stderr(format!("deliveries redirected: {redirected}"));
    }
    if waiting.redirect_waiting || arguments.url.is_some() {
        warn_of_old_url::<F>(connection, &receiver.id).await?;
    }
    Ok(String::new())
}

pub(super) async fn test_receiver<F: ReceiverFlags>(
    connection: &mut ReconnectingSession<'_>,
    id: &str,
) -> Result<String, Failure> {
    let kind = &F::Kind::default();
    let receiver = find_receiver::<F>(connection, id).await?;
    let delivery =
        connection.run_with_retry(async |connection| receivers::test(kind, connection, &receiver).await).await?;
    if receiver.url.is_some() {
        report_first_attempt(connection, delivery, &format!("the {}", F::Kind::NOUN)).await
    } else {
        Ok(format!("{delivery} waits until the receiver fetches it\n"))
    }
}

async fn hold_receiver<F: ReceiverFlags>(
    connection: &mut ReconnectingSession<'_>,
    ActionArguments { id, by }: &ActionArguments,
) -> Result<String, Failure> {
    let receiver = find_receiver::<F>(connection, id).await?;
    let by = by.operator_or_uid()?;
    let is_newly_held = connection
        .run_with_retry(async |connection| receivers::hold(connection, &receiver, &by).await)
        .await
        .map_err(query_failure("holding"))?;

    let noun = F::Kind::NOUN;
    let command = F::COMMAND_NAME;
    let is = if is_newly_held { "is now" } else { "was already" };
    let name = format_shell_argument::<F>(connection, &receiver).await;
    print_stderr(format!("{noun} {name} {is} held; `postrider {command} release {name}` sends again"));
    Ok(String::new())
}

async fn release_receiver<F: ReceiverFlags>(
    connection: &mut ReconnectingSession<'_>,
    ActionArguments { id, by }: &ActionArguments,
) -> Result<String, Failure> {
    let kind = &F::Kind::default();
    let receiver = find_receiver::<F>(connection, id).await?;
    let by = by.operator_or_uid()?;
    let released =
        connection.run_with_retry(async |connection| receivers::release(kind, connection, &receiver, &by).await).await;

    let noun = F::Kind::NOUN;
    let name = format_shell_argument::<F>(connection, &receiver).await;
    let channel = &receiver.channel;
    let retry = format!("`postrider deliveries retry --channel {channel} --owner {name} --status failed`");
    print_stderr(match released.map_err(query_failure("releasing"))? {
        true => format!("released {noun} {name}; {retry} also sends the failed deliveries"),
        false => format!("{noun} {name} is not held"),
    });

    report_remaining_holds(connection, channel, &[&receiver.id]).await.map_err(query_failure("reading the hold"))?;
    report_held_channels(connection, Some(channel.as_str())).await?;
    warn_of_old_url::<F>(connection, &receiver.id).await?;
    Ok(String::new())
}

async fn remove_receiver<F: ReceiverFlags>(
    connection: &mut ReconnectingSession<'_>,
    ActionArguments { id, by }: &ActionArguments,
) -> Result<String, Failure> {
    let kind = &F::Kind::default();
    let receiver = find_receiver::<F>(connection, id).await?;
    let by = by.operator_or_uid()?;

    let mut cancelled_before = 0;
    let removed = connection
        .run_with_retry(async |connection| {
            prepare_removal(connection, &receiver, &mut cancelled_before).await?;
            receivers::remove(kind, connection, &receiver, &by).await
        })
        .await;
    let so_far = || format!("deliveries cancelled so far: {cancelled_before}; run the command again to continue");
    let cancelled_at_removal = removed.map_err(|error| query_failure("removing")(error).advise(so_far()))?;

    let cancelled = cancelled_before + cancelled_at_removal;
    let description = describe_receiver::<F>(&receiver);
    print_stderr(format!("removed {} {description}; deliveries cancelled: {cancelled}", F::Kind::NOUN));
    Ok(String::new())
}

async fn plan_removal<F: ReceiverFlags>(connection: &mut PgConnection, id: &str) -> Result<String, Failure> {
    let receiver = find_receiver::<F>(connection, id).await?;
    let filter =
        Filter { channel: Some(receiver.channel.clone()), owner: Some(receiver.id.clone()), ..Filter::default() };
    let planning = PlanRequest { action: BulkAction::Cancel, include: &[], time_budget: BULK_TIMEOUT };
    let plan = planning.plan_matches(connection, &Criteria::new(filter, Period::default())).await;
    let plan = plan.map_err(query_failure("counting its deliveries"))?;
    plan.parts.iter().for_each(print_stderr);
    print_stderr(format!("a removal cannot be undone. {}", F::Kind::REMOVAL));
    let count = format_delivery_count(plan.ids.len(), plan.more);
    Ok(format!("would remove {} {} and cancel {count}\n", F::Kind::NOUN, describe_receiver::<F>(&receiver)))
}

/// A removal names the id too, because only the id finds the receiver's deliveries afterwards.
fn describe_receiver<F: ReceiverFlags>(Receiver { id, name, .. }: &Receiver) -> String {
    escape_controls(&if F::HAS_UUID { format!("{id} of {name}") } else { id.clone() })
}

/// Says so if unfinished deliveries of a receiver keep an earlier URL.
pub(super) async fn warn_of_old_url<F: ReceiverFlags>(connection: &mut PgConnection, id: &str) -> Result<(), Failure> {
    let receiver = find_receiver::<F>(connection, id).await?;
    let left = at_old_url(connection, &receiver).await.map_err(query_failure("counting its deliveries"))?;
    if left > 0 {
        let redirect = format!(
            "`postrider {} set {} --redirect-waiting`",
            F::COMMAND_NAME,
            format_shell_argument::<F>(connection, &receiver).await
        );
        let is_endpoint = receiver.channel == Webhook::channel_name();
        let except = if is_endpoint { ", except a former customer's and those whose caller chose the URL" } else { "" };
        print_stderr(format!("deliveries that keep the old URL: {left}; {redirect} sends them to the new one{except}"));
    }
    Ok(())
}

fn render_table<F: ReceiverFlags>(listed: Vec<Listed<<F::Kind as ReceiverKind>::Details>>) -> String {
    if listed.is_empty() {
        print_stderr(format!("no {}s; `postrider {} add --help` says how to add one", F::Kind::NOUN, F::COMMAND_NAME));
        return String::new();
    }
    let mut table = Table::new(COLUMNS);
    for Listed { receiver, details, held_since, held_by, hold_kind, .. } in listed {
        let (mut state, settings) = F::state_and_settings_cells(&details);
        if let Some((kind, since)) = hold_kind.zip(held_since) {
            state = format!(
                "{} since {}",
                kind.words(held_by.as_deref()),
                since.to_rfc3339_opts(SecondsFormat::Secs, true)
            );
        }
        table.push([
            receiver.id,
            receiver.name,
            state,
            settings,
            receiver.url.unwrap_or_else(|| F::NO_URL_LABEL.into()),
        ]);
    }
    table.render_to_fit()
}

/// The one receiver with this id or name. If several share the name, the failure lists them.
pub(super) async fn find_receiver<F: ReceiverFlags>(
    connection: &mut PgConnection,
    text: &str,
) -> Result<Receiver, Failure> {
    let kind = &F::Kind::default();
    let found = receivers::get(kind, connection, text).await.map_err(query_failure("reading the receiver"))?;
    // A client's id is a name already. A script that removes it twice must not hit another client.
    if found.is_some() || !F::HAS_UUID {
        return found.ok_or_else(|| not_found_failure::<F>(text));
    }

    let mut named = receivers::named(kind, connection, text).await.map_err(query_failure("reading the receiver"))?;
    if named.len() > 1 {
        let what =
            format!("{} means {} {}s:\n{}", shell_quote(text), named.len(), F::Kind::NOUN, render_choices(&named));
        return Err(Failure::new(Exit::Usage, what).advise("pass the id of one of them"));
    }
    if let Some(only) = named.pop() {
        return Ok(only);
    }

    let mut failure = not_found_failure::<F>(text);
    for channel in Receivers::channels(kind).iter().filter_map(|channel| channel.parse().ok()) {
        let similar = similar_names(connection, &channel, text).await.unwrap_or_default();
        failure = similar
            .iter()
            .fold(failure, |failure, name| failure.advise(format!("did you mean {}?", shell_quote(name))));
    }
    Err(failure)
}

/// The argument that means exactly this receiver, quoted for a shell.
pub(super) async fn format_shell_argument<F: ReceiverFlags>(
    connection: &mut PgConnection,
    receiver: &Receiver,
) -> String {
    match F::HAS_UUID {
        true => shell_quote(&owner_label(connection, receiver.channel.as_str(), &receiver.id).await),
        false => shell_quote(&receiver.id),
    }
}

pub(super) fn not_found_failure<F: ReceiverFlags>(id: &str) -> Failure {
    Failure::new(Exit::NotFound, format!("there is no {} {id:?}", F::Kind::NOUN))
        .advise(format!("see `postrider {} list`", F::COMMAND_NAME))
}
