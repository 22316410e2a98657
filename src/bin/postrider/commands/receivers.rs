//! The verbs that `clients`, `webhooks`, `streams` and `scim` share.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use chrono::SecondsFormat;
use clap::{Args, Subcommand};
use postrider::channels::search::{Criteria, Planning};
use postrider::queue::{BulkAction, Filter, Period};
use postrider::receivers::{self, Change, Changed, Listed, Receiver, ReceiverKind};
use sqlx::PgConnection;

use super::deliveries::bulk::counted;
use super::deliveries::table::{Column, Table};
use super::test::first_attempt;
use crate::arguments::Global;
use crate::arguments::networks::Networks;
use crate::commands::deliveries::hold::tell_of_held_channels;
use crate::connection::{ANSWER_TIMEOUT, Session, change_for, failed};
use crate::dev_mark;
use crate::failure::{Exit, Failure};
use crate::json::to_json;
use crate::operator::By;
use crate::shell::quoted;
use crate::tell::tell;

pub(super) const HINT: &str = "a long transaction may lock a row that this needs; `postrider doctor` names it";
/// The time limit of verbs that change every unfinished delivery of a receiver.
pub(super) const BULK_TIMEOUT: Duration = Duration::from_secs(3600);

const COLUMNS: [Column; 5] = [
    Column { heading: "ID", least: 36 },
    Column { heading: "NAME", least: 8 },
    Column { heading: "STATE", least: 12 },
    Column { heading: "SETTINGS", least: 8 },
    Column { heading: "URL", least: 12 },
];

/// The flags of `add` and `set` for one kind of receiver, and the words of its command.
pub(crate) trait Flags: Args + Debug {
    type Kind: ReceiverKind + Default;
    /// The arguments that only `add` takes.
    type OnlyAdd: Args + Debug;

    const COMMAND: &'static str;
    /// How to give a login, for the error about one in the URL.
    const LOGIN: Option<&'static str> = None;
    /// Other names of `--url`, `hold` and `release`.
    const URL_ALIASES: &'static [&'static str] = &[];
    const HOLD_ALIASES: &'static [&'static str] = &[];
    const RELEASE_ALIASES: &'static [&'static str] = &[];
    /// Whether Postrider chooses the ids, so that any other text is malformed.
    const HAS_UUID: bool = true;
    /// The text in a list for a receiver without a URL.
    const NO_URL: &'static str = "";

    fn settings(&self, added: Option<&Self::OnlyAdd>) -> <Self::Kind as ReceiverKind>::Settings;

    /// Adds the settings that come from files. `has_new_url` is true in a change that names a URL.
    fn read_files(
        &self,
        settings: &mut <Self::Kind as ReceiverKind>::Settings,
        has_new_url: bool,
    ) -> Result<(), Failure> {
        let _ = (settings, has_new_url);
        Ok(())
    }

    /// The state of a receiver that is not held, and a summary of its settings.
    fn cells(details: &<Self::Kind as ReceiverKind>::Details) -> (String, String);

    /// The next step after `add`.
    fn after_add(&self, id: &str) -> String {
        format!("`postrider {} test {}` tries it", Self::COMMAND, quoted(id))
    }
}

#[derive(Debug, Args)]
pub(crate) struct Nothing {}

#[derive(Debug, Subcommand)]
pub(crate) enum Verb<F: Flags> {
    /// List the receivers with their state and settings.
    List {
        /// Only those with this name. The name of an endpoint is its customer.
        #[arg(long, value_name = "NAME", aliases = ["owner", "customer"])]
        name: Option<String>,
        /// Print a JSON array instead of a table. docs/cli.md lists its fields.
        #[arg(long)]
        json: bool,
    },
    /// Add a receiver and print its id.
    Add {
        #[command(flatten)]
        only: F::OnlyAdd,
        #[command(flatten)]
        given: Box<Given<F>>,
    },
    /// Change a receiver. Settings that are not named stay.
    Set {
        /// The receiver's id.
        id: String,
        #[command(flatten)]
        given: Box<Given<F>>,
        /// Send its pending and failed deliveries to the new URL too. Without this, each keeps the old one until you retry it.
        #[arg(long)]
        redirect_waiting: bool,
    },
    /// Send a test message, and print the result.
    Test {
        /// The receiver's id.
        id: String,
    },
    /// Stop sending to a receiver. Deliveries wait until `release` and do not expire meanwhile.
    #[command(aliases = F::HOLD_ALIASES.iter().copied())]
    Hold(Act),
    /// Send to a held receiver again, oldest deliveries first.
    #[command(aliases = F::RELEASE_ALIASES.iter().copied())]
    Release(Act),
    /// Remove a receiver and cancel its unfinished deliveries. The receiver is not told.
    Remove {
        #[command(flatten)]
        act: Act,
        /// Print what would be removed and cancelled, and change nothing.
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Given<F: Flags> {
    /// The https URL that deliveries go to.
    #[arg(long, value_name = "URL", visible_aliases = F::URL_ALIASES.iter().copied())]
    url: Option<String>,
    #[command(flatten)]
    flags: F,
    #[command(flatten)]
    networks: Networks,
    #[command(flatten)]
    by: By,
}

#[derive(Debug, Args)]
pub(crate) struct Act {
    /// The receiver's id.
    id: String,
    #[command(flatten)]
    by: By,
}

pub(crate) async fn run<F: Flags>(global: &Global, verb: &Verb<F>) -> Result<String, Failure> {
    let patience = match verb {
        Verb::Set { redirect_waiting: true, .. } | Verb::Remove { .. } => BULK_TIMEOUT,
        _ => ANSWER_TIMEOUT,
    };
    change_for(patience, global, HINT, async |connection| perform(connection, verb).await).await
}

pub(super) async fn perform<F: Flags>(connection: &mut Session<'_>, verb: &Verb<F>) -> Result<String, Failure> {
    let (kind, noun, command) = (&F::Kind::default(), F::Kind::NOUN, F::COMMAND);
    match verb {
        Verb::List { name, json } => {
            let listed = receivers::list(kind, connection, name.as_deref()).await;
            let listed = listed.map_err(failed("listing receivers"))?;
            for channel in listed.iter().map(|one| one.receiver.channel.as_str()).collect::<BTreeSet<_>>() {
                tell_of_held_channels(connection, Some(channel)).await?;
            }
            return if *json { to_json(&listed) } else { Ok(table::<F>(listed)) };
        }
        Verb::Add { only, given } => {
            let networks = dev_mark::networks(connection, &given.networks).await?;
            let (mut settings, policy, by) = (given.flags.settings(Some(only)), networks.policy(), given.by.or_user()?);
            networks.check(given.url.as_deref(), F::LOGIN)?;
            given.flags.read_files(&mut settings, false)?;
            let (id, duplicate) = connection
                .transact(async |connection| {
                    let duplicate = kind.duplicate(connection, given.url.as_deref(), &settings).await?;
                    let added = receivers::add(kind, connection, given.url.as_deref(), &settings, &policy, &by).await;
                    added.map(|id| (id, duplicate))
                })
                .await?;
            if let Some((_, why)) = duplicate {
                tell(format!("warning: {why}"));
            }
            tell(format!("the {noun} gets events from now on; {}", given.flags.after_add(&id)));
            networks.reminder(given.url.as_deref()).into_iter().for_each(tell);
            return Ok(format!("{id}\n"));
        }
        Verb::Set { id, given, redirect_waiting } => set(connection, id, given, *redirect_waiting).await?,
        Verb::Test { id } => {
            let receiver = known::<F>(connection, id).await?;
            let delivery =
                connection.transact(async |connection| receivers::test(kind, connection, &receiver).await).await?;
            if receiver.url.is_some() {
                return first_attempt(connection, delivery, &format!("the {noun}")).await;
            }
            return Ok(format!("{delivery} waits until the receiver fetches it\n"));
        }
        Verb::Hold(Act { id, by }) => {
            let (receiver, by) = (known::<F>(connection, id).await?, by.or_user()?);
            let held = connection
                .transact(async |connection| receivers::hold(connection, &receiver, &by).await)
                .await
                .map_err(failed("holding"))?;
            let is = if held { "is now" } else { "was already" };
            tell(format!("{noun} {id} {is} held; `postrider {command} release {}` sends again", quoted(id)));
        }
        Verb::Release(Act { id, by }) => {
            let (receiver, by) = (known::<F>(connection, id).await?, by.or_user()?);
            let released = connection
                .transact(async |connection| receivers::release(kind, connection, &receiver, &by).await)
                .await;
            let retry = format!(
                "`postrider deliveries retry --channel {} --owner {} --status failed`",
                receiver.channel,
                quoted(id)
            );
            tell(match released.map_err(failed("releasing"))? {
                true => format!("released {noun} {id}; {retry} also sends the failed deliveries"),
                false => format!("{noun} {id} is not held"),
            });
            tell_of_held_channels(connection, Some(receiver.channel.as_str())).await?;
            tell_of_old_url::<F>(connection, id).await?;
        }
        Verb::Remove { act, dry_run: true } => return plan_removal::<F>(connection, &act.id).await,
        Verb::Remove { act: Act { id, by }, dry_run: false } => {
            let (receiver, by, mut cancelled) = (known::<F>(connection, id).await?, by.or_user()?, 0);
            let last = connection
                .transact(async |connection| {
                    receivers::prepare_removal(connection, &receiver, &mut cancelled).await?;
                    receivers::remove(kind, connection, &receiver, &by).await
                })
                .await;
            let so_far = || format!("deliveries cancelled so far: {cancelled}; run the command again to continue");
            let last = last.map_err(|error| failed("removing")(error).advise(so_far()))?;
            tell(format!("removed {noun} {id}; deliveries cancelled: {}", cancelled + last));
        }
    }
    Ok(String::new())
}

async fn plan_removal<F: Flags>(connection: &mut PgConnection, id: &str) -> Result<String, Failure> {
    let Receiver { id, channel, .. } = known::<F>(connection, id).await?;
    let filter = Filter { channel: Some(channel), owner: Some(id.clone()), ..Filter::default() };
    let planning = Planning { action: BulkAction::Cancel, include: &[], within: BULK_TIMEOUT };
    let plan = planning.of_matches(connection, &Criteria::new(filter, Period::default())).await;
    let plan = plan.map_err(failed("counting its deliveries"))?;
    plan.parts.iter().for_each(tell);
    tell(format!("a removal cannot be undone. {}", F::Kind::REMOVAL));
    Ok(format!("would remove {} {id} and cancel {}\n", F::Kind::NOUN, counted(plan.ids.len(), plan.more)))
}

async fn set<F: Flags>(
    connection: &mut Session<'_>,
    id: &str,
    given: &Given<F>,
    redirect: bool,
) -> Result<(), Failure> {
    let mut change = Change::default();
    (change.url, change.redirect_waiting, change.settings) = (given.url.clone(), redirect, given.flags.settings(None));
    let networks = dev_mark::networks(connection, &given.networks).await?;
    networks.check(given.url.as_deref(), F::LOGIN)?;
    given.flags.read_files(&mut change.settings, given.url.is_some())?;
    if change == Change::default() {
        let help = format!("name a setting; `postrider {} set --help` lists them", F::COMMAND);
        return Err(Failure::new(Exit::Usage, "there is nothing to change").advise(help));
    }
    let (receiver, policy, by) = (known::<F>(connection, id).await?, networks.policy(), given.by.or_user()?);
    let Changed { redirected, .. } = connection
        .transact(async |connection| {
            receivers::change(&F::Kind::default(), connection, &receiver, &change, &policy, &by).await
        })
        .await?;
    tell(format!("changed {} {id}", F::Kind::NOUN));
    networks.reminder(given.url.as_deref()).into_iter().for_each(tell);
    if redirect {
        tell(format!("deliveries redirected: {redirected}"));
    } else if given.url.is_some() {
        tell_of_old_url::<F>(connection, id).await?;
    }
    Ok(())
}

/// Says so if unfinished deliveries of a receiver keep an earlier URL.
pub(super) async fn tell_of_old_url<F: Flags>(connection: &mut PgConnection, id: &str) -> Result<(), Failure> {
    let receiver = known::<F>(connection, id).await?;
    let left = receivers::at_old_url(connection, &receiver).await.map_err(failed("counting its deliveries"))?;
    if left > 0 {
        let redirect = format!("`postrider {} set {} --redirect-waiting`", F::COMMAND, quoted(id));
        tell(format!("deliveries that keep the old URL: {left}; {redirect} sends them to the new one"));
    }
    Ok(())
}

fn table<F: Flags>(listed: Vec<Listed<<F::Kind as ReceiverKind>::Details>>) -> String {
    if listed.is_empty() {
        tell(format!("no {}s; `postrider {} add --help` says how to add one", F::Kind::NOUN, F::COMMAND));
        return String::new();
    }
    let mut table = Table::new(COLUMNS);
    for Listed { receiver, details, held_since, held_by, hold_kind, .. } in listed {
        let (mut state, settings) = F::cells(&details);
        if let Some((kind, since)) = hold_kind.zip(held_since) {
            state = format!(
                "{} since {}",
                kind.words(held_by.as_deref()),
                since.to_rfc3339_opts(SecondsFormat::Secs, true)
            );
        }
        table.push([receiver.id, receiver.name, state, settings, receiver.url.unwrap_or_else(|| F::NO_URL.into())]);
    }
    table.fitted()
}

/// The receiver with this id, or the failure that says where to find ids.
pub(super) async fn known<F: Flags>(connection: &mut PgConnection, id: &str) -> Result<Receiver, Failure> {
    if F::HAS_UUID && id.parse::<uuid::Uuid>().is_err() {
        let what = format!("{id:?} is not an id: the id of each {} is a UUID", F::Kind::NOUN);
        return Err(Failure::new(Exit::Usage, what).advise(format!("see `postrider {} list`", F::COMMAND)));
    }
    let found = receivers::get(&F::Kind::default(), connection, id).await.map_err(failed("reading the receiver"))?;
    found.ok_or_else(|| unknown::<F>(id))
}

pub(super) fn unknown<F: Flags>(id: &str) -> Failure {
    Failure::new(Exit::NotFound, format!("there is no {} {id:?}", F::Kind::NOUN))
        .advise(format!("see `postrider {} list`", F::COMMAND))
}
