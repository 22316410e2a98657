//! `postrider deliveries hold`, `release` and `held`: stop sending to an owner or in a channel, start again, and list
//! the held owners.

use std::collections::HashMap;

use clap::Args;
use postrider::channels::{Announcement, Email, Webhook, owners_meant};
use postrider::internal::holds::Notice;
use postrider::internal::{holds, inspect, messages, receivers_named};
use postrider::internal::{owners_to_hold, release_owners};
use postrider::model::delivery::MAX_KEY_BYTES;
use postrider::queue::{self, HoldKind, Operator};
use postrider_actors::ChannelName;
use sqlx::PgConnection;

use super::list::database_now;
use super::names::{OwnerLabels, OwnerNames, owner_label, render_choices};
use super::table::{Column, Table};
use super::{lookup, query_failure};
use crate::failure::{Exit, Failure};
use crate::json::to_json;
use crate::shell::{escape_controls, shell_quote};
use crate::stderr::print_stderr;

/// An owner in a channel, the whole channel, or all mail.
#[derive(Debug, Args)]
pub(crate) struct HoldTargetArguments {
    /// The channel.
    #[arg(long, required_unless_present = "all_mail")]
    channel: Option<ChannelName>,
    /// The owner, as `list` shows it, or a name that stands for all receivers with that name. For mail, also an address
    /// or the id of an account.
    #[arg(long, value_parser = parse_owner, required_unless_present_any = ["all", "all_mail"], conflicts_with = "all")]
    owner: Option<String>,
    /// All owners: the whole channel.
    #[arg(long)]
    all: bool,
    /// All mail at once: the channels email and announcement.
    #[arg(long, conflicts_with_all = ["channel", "owner", "all"])]
    all_mail: bool,
}

/// The target of a hold, or all that a restore has held.
#[derive(Debug, Args)]
#[command(
    mut_arg("channel", |channel| channel.required_unless_present("restored")),
    mut_arg("owner", |owner| owner.required_unless_present("restored"))
)]
pub(crate) struct ReleaseArguments {
    #[command(flatten)]
    target: HoldTargetArguments,
    /// Say that this database is the real one, and release all that is held because it looks like a copy. Pass it after
    /// every recovery or move, and never on a copy for tests. Other holds stay. It also succeeds if nothing is held.
    #[arg(long, conflicts_with_all = ["channel", "owner", "all", "all_mail"])]
    pub(super) restored: bool,
    /// With --restored, do not ask for confirmation on a terminal.
    #[arg(long, conflicts_with_all = ["channel", "owner", "all", "all_mail"])]
    pub(super) yes: bool,
}

fn parse_owner(text: &str) -> Result<String, String> {
    match text.len() {
        0 => Err("name an owner, as `postrider deliveries list` shows it".to_owned()),
        length if length > MAX_KEY_BYTES => Err(format!("it has {length} bytes; an owner has at most {MAX_KEY_BYTES}")),
        _ => Ok(text.to_owned()),
    }
}

const COLUMNS: [Column; 6] = [
    Column { heading: "CHANNEL", min_width: 18 },
    Column { heading: "OWNER", min_width: 36 },
    Column { heading: "WHY", min_width: 40 },
    Column { heading: "FAILURES", min_width: 8 },
    Column { heading: "NEXT TRY", min_width: 8 },
    Column { heading: "NAME", min_width: 24 },
];

pub(super) async fn hold(
    connection: &mut PgConnection,
    target: &HoldTargetArguments,
    by: &Operator,
) -> Result<String, Failure> {
    let HoldTargetArguments { channel: Some(channel), owner, .. } = target else {
        return hold_all_mail(connection, by).await;
    };
    lookup::check_channel_exists(connection, "--channel", channel).await?;
    let Some(owner) = owner else { return hold_channel(connection, channel, by).await };

    let owners = owners_to_hold(connection, channel, owner).await.map_err(lookup::owner_failure(owner))?;
    // `--owner` may be a name that stands for other owners, such as a person's handle or a receiver's name.
    let is_alias = owners != [owner.as_str()];
    if lookup::is_mail(channel) && (is_alias || owner.contains('@')) {
        hold_person(connection, channel, owner, &owners, by).await?;
        return Ok(String::new());
    }

    warn_if_ambiguous(connection, channel, owner).await?;
    if *channel == Webhook::channel_name() && is_alias {
        print_stderr(format!(
            "no customer {} is known, so this means an endpoint with its description",
            shell_quote(owner)
        ));
    }

    for owner in &owners {
        hold_owner(connection, channel, owner, by).await?;
    }
    Ok(String::new())
}

/// Lists the receivers that share `name`. The action applies to all of them, as docs/cli.md promises.
async fn warn_if_ambiguous(connection: &mut PgConnection, channel: &ChannelName, name: &str) -> Result<(), Failure> {
    let named =
        receivers_named(connection, Some(channel), name).await.map_err(query_failure("looking for the owner"))?;
    if named.len() > 1 {
        let count = named.len();
        let name = shell_quote(name);
        print_stderr(format!(
            "{name} means all of these {count}; to choose one, pass its id as --owner:\n{}",
            render_choices(&named)
        ));
    }
    Ok(())
}

/// Holds the `owners` of the mail of the person `name`, and says which mail to that person is not held.
async fn hold_person(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
    owners: &[String],
    by: &Operator,
) -> Result<(), Failure> {
    for owner in owners {
        queue::hold(connection, channel, owner, by).await.map_err(query_failure("holding the owner"))?;
    }

    let person = shell_quote(name);
    let covered = owners_meant(connection, channel, name).await.map_err(lookup::owner_failure(name))?;
    if !is_any_owner_known(connection, channel, &covered).await? {
        print_stderr(format!("{person} has no deliveries in {channel} yet; check the spelling"));
    }
    let held = match owners == [name] {
        true => format!("all mail to {person} in {channel}"),
        false => format!("the mail of {person} in {channel} ({})", owners.join(", ")),
    };
    print_stderr(format!("held {held}, by {}; mail that is being sent may still arrive", by.name()));

    let (other_channel, other_mail) = match *channel == Email::channel_name() {
        true => (Announcement::channel_name(), "announcements and bulk mail"),
        false => (Email::channel_name(), "all other mail"),
    };
    print_stderr(format!(
        "to hold {other_mail} too: `postrider deliveries hold --channel {other_channel} --owner {person}`"
    ));
    print_stderr(format!("to start again: `postrider deliveries release --channel {channel} --owner {person}`"));
    Ok(())
}

async fn hold_owner(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: &str,
    by: &Operator,
) -> Result<(), Failure> {
    // Check before holding, because the hold itself would make a mistyped customer count as known.
    let is_known = is_any_owner_known(connection, channel, &[owner.to_owned()]).await?;
    let is_new = queue::hold(connection, channel, owner, by).await.map_err(query_failure("holding the owner"))?;
    let name = shell_quote(&owner_label(connection, channel.as_str(), owner).await);
    let release_command = format!("`postrider deliveries release --channel {channel} --owner {name}`");

    // Scripts hold an owner before its first delivery, so this is no error.
    if !is_known {
        print_stderr(format!(
            "nothing was stopped: {owner} has no deliveries in {channel}, and no receiver has this name"
        ));
        let similar =
            holds::similar_names(connection, channel, owner).await.map_err(query_failure("looking for the owner"))?;
        print_stderr(match similar.is_empty() {
            true => format!("`postrider deliveries list --channel {channel}` shows the owners"),
            false => escape_controls(&format!("did you mean {}?", similar.join(" or "))),
        });
        let noun = if *channel == Webhook::channel_name() { "a customer" } else { "an owner" };
        print_stderr(format!(
            "later deliveries to {noun} with exactly this name are held; {release_command} ends that"
        ));
    } else if is_new {
        print_stderr(format!(
            "held {name} in {channel}, by {}; deliveries that are being sent may still arrive",
            by.name()
        ));
        print_stderr(format!("to start again: {release_command}"));
    } else {
        print_stderr(format!("{name} is already held in {channel}; see `postrider deliveries held`"));
    }
    Ok(())
}

async fn is_any_owner_known(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[String],
) -> Result<bool, Failure> {
    holds::any_is_known(connection, channel, owners).await.map_err(query_failure("looking for the owner"))
}

async fn hold_all_mail(connection: &mut PgConnection, by: &Operator) -> Result<String, Failure> {
    print_stderr(
        match holds::hold_all_mail(connection, by).await.map_err(query_failure("holding all mail"))?.is_empty() {
            true => "all mail is already held".to_owned(),
            false => format!("held all mail, by {}; mail that is being sent may still arrive", by.name()),
        },
    );
    print_stderr("to start again: `postrider deliveries release --all-mail`");
    Ok(String::new())
}

async fn release_all_mail(connection: &mut PgConnection, by: &Operator) -> Result<String, Failure> {
    let released = holds::release_all_mail(connection, by).await.map_err(query_failure("releasing all mail"))?;
    print_restore_notice(connection).await?;
    if released.is_empty() {
        return Err(Failure::new(Exit::NotFound, "no channel of mail is held by an operator")
            .advise("see `postrider deliveries held`"));
    }
    let channels: Vec<&str> = released.iter().map(ChannelName::as_str).collect();
    print_stderr(format!(
        "released all mail ({}), by {}; holds of single recipients stay",
        channels.join(", "),
        by.name()
    ));
    Ok(String::new())
}

async fn hold_channel(connection: &mut PgConnection, channel: &ChannelName, by: &Operator) -> Result<String, Failure> {
    if queue::hold_channel(connection, channel, by).await.map_err(query_failure("holding the channel"))? {
        print_stderr(format!(
            "held channel {channel}, by {}; deliveries that are being sent may still arrive",
            by.name()
        ));
        print_stderr(format!("to start again: `postrider deliveries release --channel {channel} --all`"));
    } else if queue::is_held(connection, channel, None).await.map_err(query_failure("reading the channel"))? {
        print_stderr(format!("channel {channel} is already held"));
    } else {
        return Err(Failure::new(
            Exit::NotFound,
            format!("channel {channel} is not held, because no replica has served it yet"),
        )
        .advise("hold it once a replica has started, or hold each of its owners now"));
    }
    let held = inspect::held_channels(connection).await.map_err(query_failure("listing held channels"))?;
    if let Some(other) = holds::other_mail(channel.as_str())
        && holds::notices(&held).iter().all(|notice| notice.channel.is_some())
    {
        print_stderr(format!("{other} still go out; `postrider deliveries hold --all-mail` stops all mail"));
    }
    Ok(String::new())
}

pub(super) async fn release(
    connection: &mut PgConnection,
    ReleaseArguments { target, .. }: &ReleaseArguments,
    by: &Operator,
) -> Result<String, Failure> {
    let HoldTargetArguments { channel: Some(channel), owner, .. } = target else {
        return release_all_mail(connection, by).await;
    };

    let Some(owner) = owner else {
        let is_released =
            queue::release_channel(connection, channel, by).await.map_err(query_failure("releasing the channel"))?;
        print_restore_notice(connection).await?;
        if is_released {
            print_stderr(format!("released channel {channel}, by {}", by.name()));
            if holds::is_mail(channel.as_str()) {
                print_hold_notices(connection, |notice| notice.channel.as_deref().is_some_and(holds::is_mail)).await?;
            }
            return Ok(String::new());
        }
        return Err(Failure::new(Exit::NotFound, format!("channel {channel} is not held by an operator"))
            .advise("see `postrider deliveries summary`"));
    };

    warn_if_ambiguous(connection, channel, owner).await?;
    let meant = holds::owners_to_release(connection, channel, owner).await.map_err(lookup::owner_failure(owner))?;
    let is_released =
        release_by_name(connection, channel, owner, &meant, by).await.map_err(query_failure("releasing the owner"))?;
    if lookup::is_mail(channel) {
        report_other_holds_of_person(connection, channel, owner).await.map_err(query_failure("reading the holds"))?;
    }
    report_held_channels(connection, Some(channel.as_str())).await?;
    if is_released {
        return Ok(String::new());
    }

    Err(Failure::new(Exit::NotFound, format!("{owner} is not held in {channel}"))
        .advise("see `postrider deliveries held`")
        .advise(
            "if the receiver asked for a wait (Retry-After), `postrider deliveries summary` prints the command \
                 that ends the wait",
        ))
}

/// Releases `name` and the owners that are `meant` by it, and says so. Returns whether any was held.
async fn release_by_name(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
    meant: &[String],
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    // The name itself is held if it is a customer's, or if it was held before a receiver had it.
    let others: Vec<&str> = meant.iter().map(String::as_str).filter(|owner| *owner != name).collect();

    // A customer's pause ends only if there is no operator's hold that the command could mean.
    let all_kinds = read_hold_kinds(connection, channel, &[&[name], others.as_slice()].concat()).await?;
    let keeps_pauses = all_kinds.values().any(|kind| *kind == HoldKind::Operator);

    // The name comes first, because the end of a customer's hold uncovers the pauses of its endpoints.
    let mut is_released = false;
    for owners in [vec![name], others].into_iter().filter(|owners| !owners.is_empty()) {
        let kinds = read_hold_kinds(connection, channel, &owners).await?;
        let is_kept = |owner: &str| keeps_pauses && kinds.get(owner) == Some(&HoldKind::Customer);
        let to_release: Vec<&str> = owners.iter().copied().filter(|owner| !is_kept(owner)).collect();

        let released = release_owners(connection, channel, &to_release, by).await?;
        is_released |= !released.is_empty();
        let released: Vec<&str> = released.iter().map(String::as_str).collect();
        let labels = OwnerLabels::read(connection, channel.as_str(), &released).await;
        for owner in released {
            let label = shell_quote(labels.get(channel.as_str(), owner));
            print_stderr(format!("released {label} in {channel}, by {}", by.name()));
        }
        report_remaining_holds(connection, channel, &owners).await?;
    }
    Ok(is_released)
}

/// Says on stderr if the person's address is still held after the release of her account, or the other way round.
async fn report_other_holds_of_person(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
) -> Result<(), sqlx::Error> {
    let owners = owners_meant(connection, channel, name).await?;
    if !read_hold_kinds(connection, channel, &Vec::from_iter(owners.iter().map(String::as_str))).await?.is_empty() {
        let person = shell_quote(name);
        print_stderr(format!(
            "some mail of {person} is still held under another name; see `postrider deliveries held`"
        ));
    }
    Ok(())
}

/// The kind of hold of each of `owners` that is held.
async fn read_hold_kinds(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[&str],
) -> Result<HashMap<String, HoldKind>, sqlx::Error> {
    let holds = queue::holds(connection, Some(channel), Some(owners), u32::MAX).await?;
    Ok(holds.into_iter().filter_map(|hold| Some((hold.held.owner, hold.hold_kind?))).collect())
}

/// Says on stderr why endpoints still get nothing after a release, if another hold lay under the one that ended.
pub(crate) async fn report_remaining_holds(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[&str],
) -> Result<(), sqlx::Error> {
    let kinds = read_hold_kinds(connection, channel, owners).await?;
    let with_reason = |owner: &&str| match kinds.get_key_value(*owner)? {
        (owner, HoldKind::Customer) => Some((owner.as_str(), "its customer has paused it")),
        (owner, HoldKind::Operator) => Some((owner.as_str(), "an operator holds its customer")),
        _ => None,
    };
    let (held, reasons): (Vec<&str>, Vec<&str>) = owners.iter().filter_map(with_reason).unzip();

    let labels = OwnerLabels::read(connection, channel.as_str(), &held).await;
    for (owner, why) in held.into_iter().zip(reasons) {
        let label = shell_quote(labels.get(channel.as_str(), owner));
        print_stderr(format!("{label} still gets nothing, because {why}; see `postrider deliveries held`"));
    }
    Ok(())
}

pub(super) async fn list_held(
    connection: &mut PgConnection,
    channel: Option<&ChannelName>,
    limit: u32,
    json: bool,
) -> Result<String, Failure> {
    let now = database_now(connection).await?;
    let only_owners = None;
    let owners =
        queue::holds(connection, channel, only_owners, limit).await.map_err(query_failure("listing held owners"))?;
    report_held_channels(connection, channel.map(ChannelName::as_str)).await?;

    if json {
        return to_json(&owners);
    }
    if owners.is_empty() {
        print_stderr("no owner is held");
        return Ok(String::new());
    }

    let listed: Vec<_> = owners.iter().map(|hold| (hold.held.channel.as_str(), hold.held.owner.as_str())).collect();
    let names = OwnerNames::read(connection, &listed).await.map_err(query_failure("reading the owners' names"))?;

    let mut table = Table::new(COLUMNS);
    for hold in owners {
        let description = hold.words();
        let held = hold.held;
        let reason = held
            .held_since
            .map_or(description.clone(), |since| format!("{description}, {}", messages::ago(since, now)));
        let next_try = held.next_try_at.map(|at| messages::ago(at, now)).unwrap_or_default();
        let (owner, name) = names.owner_and_name_cells(&held.channel, &held.owner);
        table.push([held.channel, owner, reason, held.failures.to_string(), next_try, name]);
    }
    Ok(table.render_to_fit())
}

/// Says on stderr which channels are held, or whether the `only` one is. A list or a result would otherwise let an
/// operator think that its deliveries go out.
pub(crate) async fn report_held_channels(connection: &mut PgConnection, only: Option<&str>) -> Result<(), Failure> {
    let covers =
        |notice: &Notice, only: &str| notice.channel.as_deref().map_or(holds::is_mail(only), |held| held == only);
    print_restore_notice(connection).await?;
    print_hold_notices(connection, |notice| only.is_none_or(|only| covers(notice, only))).await
}

async fn print_restore_notice(connection: &mut PgConnection) -> Result<(), Failure> {
    let held = inspect::held_channels(connection).await.map_err(query_failure("listing held channels"))?;
    holds::restore_notice(&held).into_iter().for_each(print_stderr);
    Ok(())
}

pub(super) async fn print_hold_notices(
    connection: &mut PgConnection,
    is_wanted: impl Fn(&Notice) -> bool,
) -> Result<(), Failure> {
    let held = inspect::held_channels(connection).await.map_err(query_failure("listing held channels"))?;
    for Notice { channel, what, details, .. } in holds::notices(&held).into_iter().filter(is_wanted) {
        let release = match channel {
            Some(channel) => format!("`postrider deliveries release --channel {channel} --all`"),
            None => "`postrider deliveries release --all-mail`".to_owned(),
        };
        print_stderr(format!("{what} {}; {release} ends that", escape_controls(&details)));
    }
    Ok(())
}
