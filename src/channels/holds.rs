//! Holds as the page, the API and the command line offer and describe them.

use postrider_actors::ChannelName;
use sqlx::{Connection, PgConnection};

use super::{built_in, owners_meant, receiver_names, receivers_named, receivers_of};
use crate::model::diagnosis::describe_restore;
use crate::model::names::{ANNOUNCEMENT, EMAIL, WEBHOOK, parse_channel_name};
use crate::queue::inspect::messages::format_timestamp;
use crate::queue::{self, Filter, HeldChannel, Operator};
use crate::receivers;

/// Sorted, because their rows are locked in this order.
const MAIL_CHANNELS: [&str; 2] = [ANNOUNCEMENT, EMAIL];
/// The most names that are offered in place of a mistyped one.
const MAX_SUGGESTIONS: u32 = 3;

/// Whether `channel` carries mail.
pub fn is_mail(channel: &str) -> bool {
    MAIL_CHANNELS.contains(&channel)
}

/// Holds every channel that carries mail, in one transaction. Returns those that were not held before.
///
/// # Errors
/// The database failed, and nothing was held.
pub async fn hold_all_mail(connection: &mut PgConnection, by: &Operator) -> Result<Vec<ChannelName>, sqlx::Error> {
    let mail = built_in().into_iter().filter(|policy| is_mail(policy.name.as_str()));
    queue::hold_channels(connection, mail.collect(), by).await
}

/// Releases every channel that carries mail, in one transaction. Returns those that were held. Holds of single
/// recipients stay.
///
/// # Errors
/// The database failed, and nothing was released.
pub async fn release_all_mail(connection: &mut PgConnection, by: &Operator) -> Result<Vec<ChannelName>, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let mut released = Vec::new();
    for channel in MAIL_CHANNELS.map(parse_channel_name) {
        if queue::release_channel(&mut transaction, &channel, by).await? {
            released.push(channel);
        }
    }
    transaction.commit().await?;
    Ok(released)
}

/// Tells operators that a channel is held, or all mail.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notice {
    /// `None` stands for all mail.
    pub channel: Option<String>,
    /// Such as `all mail is held`.
    pub what: String,
    /// The hold's author and start, and the mail that still goes out.
    pub details: String,
}

/// One notice for each of the `held` channels. The mail channels share the first if both are held. The holds of a
/// restore get none, because [`restore_notice`] stands for them all.
pub fn notices(held: &[HeldChannel]) -> Vec<Notice> {
    let is_restored = held.iter().any(|hold| hold.is_restored);
    let describe = |hold: &HeldChannel| format!("by {} since {}", hold.held_by, format_timestamp(hold.held_since));
    let mut notices = Vec::new();
    let mut rest = Vec::from_iter(held.iter().filter(|hold| !hold.is_restored));
    if let [hold, other] = Vec::from_iter(rest.iter().copied().filter(|hold| is_mail(&hold.channel)))[..] {
        let details = match hold.held_by == other.held_by {
            true => describe(if hold.held_since > other.held_since { hold } else { other }),
            false => format!("{} in {}, and {} in {}", describe(hold), hold.channel, describe(other), other.channel),
        };
        notices.push(Notice { channel: None, what: "all mail is held".to_owned(), details });
        rest.retain(|hold| !is_mail(&hold.channel));
    }
    notices.extend(rest.into_iter().map(|hold| Notice {
        channel: Some(hold.channel.clone()),
        what: format!("the whole channel {} is held", hold.channel),
        details: match other_mail(&hold.channel).filter(|_| !is_restored || hold.channel != EMAIL) {
            Some(other) => format!("{}, but {other} still go out", describe(hold)),
            None => describe(hold),
        },
    }));
    notices
}

/// Tells operators that the database is restored, and names the command. `None` if none of `held` waits for that.
pub fn restore_notice(held: &[HeldChannel]) -> Option<String> {
    held.iter().any(|hold| hold.is_restored).then(describe_restore)
}

/// The mail that a hold of `channel` does not stop. `None` if it carries no mail.
pub fn other_mail(channel: &str) -> Option<&'static str> {
    match channel {
        EMAIL => Some("announcements and bulk mail"),
        ANNOUNCEMENT => Some("resets, codes and other mail"),
        _ => None,
    }
}

/// Whether one of `owners` is a registered receiver, is a known customer or has deliveries. If not, it may be mistyped.
///
/// # Errors
/// The database failed.
pub async fn any_is_known(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owners: &[String],
) -> Result<bool, sqlx::Error> {
    for owner in owners {
        let theirs = Filter { channel: Some(channel.clone()), owner: Some(owner.clone()), ..Filter::default() };
        if !queue::search(&mut *connection, &theirs, 1).await?.rows.is_empty() {
            return Ok(true);
        }

        if channel.as_str() == WEBHOOK
            && (!receivers_named(connection, Some(channel), owner).await?.is_empty()
                || !receivers::known_customers(connection, &[owner.as_str()]).await?.is_empty())
        {
            return Ok(true);
        }
    }
    let owners: Vec<_> = owners.iter().map(|owner| (channel.as_str(), owner.as_str())).collect();
    // A role that may only use the queue cannot read the receivers.
    Ok(receiver_names(connection, &owners).await.is_ok_and(|names| !names.is_empty()))
}

/// The owners whose holds a release of `name` ends. In a mail channel, they can be fewer than [`owners_meant`] returns.
///
/// # Errors
/// Those of [`owners_meant`].
pub async fn owners_to_release(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
) -> Result<Vec<String>, sqlx::Error> {
    let meant = owners_meant(connection, channel, name).await?;
    if !is_mail(channel.as_str()) {
        return Ok(meant);
    }
    super::mail::choose_holds_to_release(connection, channel, name, meant).await
}

/// The names of some receivers of `channel` that contain `name`, in any letter case.
///
/// # Errors
/// The database failed.
pub async fn similar_names(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
) -> Result<Vec<String>, sqlx::Error> {
    // There are too many accounts to read them all.
    let Some(kind) = receivers_of(channel.as_str()).filter(|kind| !kind.tests_addresses()) else {
        return Ok(Vec::new());
    };
    let found = receivers::search(&[kind], connection, name, None, MAX_SUGGESTIONS).await?;
    let mut names: Vec<String> = found.into_iter().map(|receiver| receiver.name).collect();
    names.dedup();
    Ok(names)
}
