//! The verbs that `clients`, `webhooks`, `streams` and `scim` share.

use std::collections::BTreeSet;
use std::fmt::Debug;

use chrono::SecondsFormat;
use clap::{Args, Subcommand};
use postrider::channels::holds::similar_names;
use postrider::internal::search::{Criteria, PlanRequest};
use postrider::queue::{BulkAction, Filter, Period};
use postrider::receivers::{self, Change, Changed, Listed, Receiver, ReceiverKind, Receivers};
use sqlx::PgConnection;

use super::deliveries::bulk::counted;
use super::deliveries::names::{called, choices};
use super::deliveries::table::{Column, Table};
use super::test::first_attempt;
use crate::arguments::Global;
use crate::arguments::networks::Networks;
use crate::commands::deliveries::hold::tell_of_held_channels;
use crate::connection::{BULK_TIMEOUT, COMMAND_TIMEOUT, Session, change_for, failed};
use crate::dev_mark;
use crate::failure::{Exit, Failure};
use crate::json::to_json;
use crate::operator::By;
use crate::shell::{quoted, visible};
use crate::tell::tell;

pub(super) const HINT: &str = "a long transaction may lock a row that this needs; `postrider doctor` names it";

const COLUMNS: [Column; 5] = [
    Column { heading: "ID", least: 36 },
    Column { heading: "NAME", least: 24 },
    Column { heading: "STATE", least: 45 },
    Column { heading: "SETTINGS", least: 24 },
    Column { heading: "URL", least: 40 },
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
    /// Whether Postrider chooses the ids. Commands then take a receiver's name too.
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

    /// The next step after `add`. `name` is quoted for a shell.
    fn after_add(&self, name: &str) -> String {
        format!("`postrider {} test {name}` tries it", Self::COMMAND)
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
        /// The receiver's id. For an endpoint, also its customer; for a stream or a destination, also its name.
        id: String,
        #[command(flatten)]
        given: Box<Given<F>>,
        /// Send its pending and failed deliveries to the new URL too. Without this, each keeps the old one until you retry it.
        #[arg(long)]
        redirect_waiting: bool,
    },
    /// Send a test message, and print the result.
    Test {
        /// The receiver's id. For an endpoint, also its customer; for a stream or a destination, also its name.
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
    /// The receiver's id. For an endpoint, also its customer; for a stream or a destination, also its name.
    id: String,
    #[command(flatten)]
    by: By,
}

pub(crate) async fn run<F: Flags>(global: &Global, verb: &Verb<F>) -> Result<String, Failure> {
    let patience = match verb {
        Verb::Set { redirect_waiting: true, .. } | Verb::Remove { .. } => BULK_TIMEOUT,
        _ => COMMAND_TIMEOUT,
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
            let added = receivers::get(kind, connection, &id).await.ok().flatten();
            let name = match added {
                Some(added) => argument::<F>(connection, &added).await,
                None => quoted(&id),
            };
            tell(format!("the {noun} gets events from now on; {}", given.flags.after_add(&name)));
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
            let name = argument::<F>(connection, &receiver).await;
            tell(format!("{noun} {name} {is} held; `postrider {command} release {name}` sends again"));
        }
        Verb::Release(Act { id, by }) => {
            let (receiver, by) = (known::<F>(connection, id).await?, by.or_user()?);
            let released = connection
                .transact(async |connection| receivers::release(kind, connection, &receiver, &by).await)
                .await;
            let (name, channel) = (argument::<F>(connection, &receiver).await, &receiver.channel);
            let retry = format!("`postrider deliveries retry --channel {channel} --owner {name} --status failed`");
            tell(match released.map_err(failed("releasing"))? {
                true => format!("released {noun} {name}; {retry} also sends the failed deliveries"),
                false => format!("{noun} {name} is not held"),
            });
            tell_of_held_channels(connection, Some(receiver.channel.as_str())).await?;
            tell_of_old_url::<F>(connection, &receiver.id).await?;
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
            tell(format!("removed {noun} {}; deliveries cancelled: {}", described::<F>(&receiver), cancelled + last));
        }
    }
    Ok(String::new())
}

async fn plan_removal<F: Flags>(connection: &mut PgConnection, id: &str) -> Result<String, Failure> {
    let receiver = known::<F>(connection, id).await?;
    let filter =
        Filter { channel: Some(receiver.channel.clone()), owner: Some(receiver.id.clone()), ..Filter::default() };
    let planning = PlanRequest { action: BulkAction::Cancel, include: &[], time_budget: BULK_TIMEOUT };
    let plan = planning.plan_matches(connection, &Criteria::new(filter, Period::default())).await;
    let plan = plan.map_err(failed("counting its deliveries"))?;
    plan.parts.iter().for_each(tell);
    tell(format!("a removal cannot be undone. {}", F::Kind::REMOVAL));
    let count = counted(plan.ids.len(), plan.more);
    Ok(format!("would remove {} {} and cancel {count}\n", F::Kind::NOUN, described::<F>(&receiver)))
}

/// A removal names the id too, because only the id finds the receiver's deliveries afterwards.
fn described<F: Flags>(Receiver { id, name, .. }: &Receiver) -> String {
    visible(&if F::HAS_UUID { format!("{id} of {name}") } else { id.clone() })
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
    tell(format!("changed {} {}", F::Kind::NOUN, argument::<F>(connection, &receiver).await));
    networks.reminder(given.url.as_deref()).into_iter().for_each(tell);
    if redirect {
        tell(format!("deliveries redirected: {redirected}"));
    } else if given.url.is_some() {
        tell_of_old_url::<F>(connection, &receiver.id).await?;
    }
    Ok(())
}

/// Says so if unfinished deliveries of a receiver keep an earlier URL.
pub(super) async fn tell_of_old_url<F: Flags>(connection: &mut PgConnection, id: &str) -> Result<(), Failure> {
    let receiver = known::<F>(connection, id).await?;
    let left = receivers::at_old_url(connection, &receiver).await.map_err(failed("counting its deliveries"))?;
    if left > 0 {
        let redirect =
            format!("`postrider {} set {} --redirect-waiting`", F::COMMAND, argument::<F>(connection, &receiver).await);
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

/// The one receiver with this id or name. If several share the name, the failure lists them.
pub(super) async fn known<F: Flags>(connection: &mut PgConnection, text: &str) -> Result<Receiver, Failure> {
    let kind = &F::Kind::default();
    let found = receivers::get(kind, connection, text).await.map_err(failed("reading the receiver"))?;
    // A client's id is a name already. A script that removes it twice must not hit another client.
    if found.is_some() || !F::HAS_UUID {
        return found.ok_or_else(|| unknown::<F>(text));
    }
    let mut named = receivers::named(kind, connection, text).await.map_err(failed("reading the receiver"))?;
    if named.len() > 1 {
        let what = format!("{} means {} {}s:\n{}", quoted(text), named.len(), F::Kind::NOUN, choices(&named));
        return Err(Failure::new(Exit::Usage, what).advise("pass the id of one of them"));
    }
    if let Some(only) = named.pop() {
        return Ok(only);
    }
    let mut failure = unknown::<F>(text);
    for channel in Receivers::channels(kind).iter().filter_map(|channel| channel.parse().ok()) {
        let similar = similar_names(connection, &channel, text).await.unwrap_or_default();
        failure =
            similar.iter().fold(failure, |failure, name| failure.advise(format!("did you mean {}?", quoted(name))));
    }
    Err(failure)
}

/// The argument that means exactly this receiver, quoted for a shell.
pub(super) async fn argument<F: Flags>(connection: &mut PgConnection, receiver: &Receiver) -> String {
    match F::HAS_UUID {
        true => quoted(&called(connection, receiver.channel.as_str(), &receiver.id).await),
        false => quoted(&receiver.id),
    }
}

pub(super) fn unknown<F: Flags>(id: &str) -> Failure {
    Failure::new(Exit::NotFound, format!("there is no {} {id:?}", F::Kind::NOUN))
        .advise(format!("see `postrider {} list`", F::COMMAND))
}
