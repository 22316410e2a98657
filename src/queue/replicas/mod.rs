//! Lists the processes that deliver, and judges which of them send in a channel.
//!
//! The list decides nothing about leases or order. If it is out of date, a process at worst waits a few seconds, or
//! sends as it would without the list.

pub(super) mod heartbeat;
pub(crate) mod others;
pub(crate) mod report;
mod vitals;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use crate::model::diagnosis::{CANNOT_SEND_MESSAGE, SEND_OFF_FLAG, UnservedCause, UnservedChannel};
use crate::model::service::ChannelServingState;
use crate::queue::rows::interval;

/// A process without a heartbeat for this long is silent, and the others no longer count on it.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(15);

/// A process that delivers, or one set of actors in it.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct Replica {
    /// The name that it has in its log and in the history of attempts.
    pub id: String,
    /// The version of Postrider that it runs.
    pub release: String,
    /// When it started.
    pub started_at: DateTime<Utc>,
    #[sqlx(json)]
    channels: BTreeMap<String, ChannelServingState>,
}

impl Replica {
    /// The channels that it has registered.
    pub fn channels(&self) -> impl Iterator<Item = &str> {
        self.channels.keys().map(String::as_str)
    }

    fn describe_fault(&self, channel: &str) -> Option<String> {
        let fault = self.channels.get(channel)?.fault.as_ref()?;
        Some(format!("replica {} {CANNOT_SEND_MESSAGE}: {fault}", self.id))
    }
}

/// The running replicas, the oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replicas(Vec<Replica>);

/// Reads the running replicas.
///
/// # Errors
/// The database failed.
pub async fn replicas(connection: &mut PgConnection) -> Result<Replicas, sqlx::Error> {
    let running = sqlx::query_as(
        "select r.id, r.release, r.started_at, r.channels
           from postrider.replicas r
          where r.seen_at > pg_catalog.statement_timestamp() - $1
          order by r.started_at, r.id",
    );
    Ok(Replicas(running.bind(interval(HEARTBEAT_TIMEOUT)).fetch_all(connection).await?))
}

/// A replica whose settings for a channel differ from those of the oldest one that can send there.
pub(in crate::queue) struct SettingsMismatch<'a> {
    pub(in crate::queue) replica: &'a Replica,
    pub(in crate::queue) channel: &'a str,
    /// The younger replica sends nothing in the channel.
    blocks_sending: bool,
    pub(in crate::queue) message: String,
}

impl Replicas {
    /// Iterates over them, the oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &Replica> {
        self.0.iter()
    }

    /// Says why `replica` sends nothing in one of its channels. `None` if it sends.
    pub fn why_idle(&self, replica: &Replica, channel: &str) -> Option<String> {
        let service = replica.channels.get(channel)?;
        match &service.lacks {
            _ if service.is_off => Some(format!("replica {} runs with {SEND_OFF_FLAG}", replica.id)),
            Some(lacks) => Some(format!("replica {} lacks {lacks}", replica.id)),
            None => self
                .settings_mismatch(replica, channel)
                .filter(|mismatch| mismatch.blocks_sending)
                .map(|mismatch| mismatch.message),
        }
    }

    fn count_other_senders(&self, own: &Replica, channel: &str) -> usize {
        let others = self.iter().filter(|replica| replica.id != own.id && replica.channels.contains_key(channel));
        others.filter(|replica| self.why_idle(replica, channel).is_none()).count()
    }

    /// Says which replicas could not claim or record at their last heartbeat, and why: a full disk, for example.
    pub fn faults(&self) -> BTreeSet<String> {
        self.iter()
            .flat_map(|replica| replica.channels().filter_map(|channel| replica.describe_fault(channel)))
            .collect()
    }

    /// Says why no replica sends in `channel`. `None` if one does.
    pub fn why_unserved(&self, channel: &str) -> Option<String> {
        self.unserved(channel).map(|unserved| unserved.message)
    }

    /// Like [`why_unserved`](Self::why_unserved), with the next step. No release promises this.
    #[doc(hidden)]
    pub fn unserved(&self, channel: &str) -> Option<UnservedChannel> {
        let mut causes = Vec::new();
        let mut reasons = Vec::new();
        for replica in self.iter() {
            let Some(service) = replica.channels.get(channel) else { continue };
            let (cause, reason) = match self.why_idle(replica, channel) {
                Some(reason) if service.is_off => (UnservedCause::SwitchedOff, reason),
                Some(reason) => (UnservedCause::NoSender, reason),
                None => (UnservedCause::DatabaseFault, replica.describe_fault(channel)?),
            };
            causes.push(cause);
            reasons.push(reason);
        }
        let message = match (self.0.is_empty(), reasons.is_empty()) {
            (true, _) => "no replica is running".to_owned(),
            (false, true) => "no running replica has this channel".to_owned(),
            (false, false) => format!("no replica sends in this channel: {}", reasons.join("; ")),
        };
        let has_switched_off_replica = causes.contains(&UnservedCause::SwitchedOff);
        let cause = causes.into_iter().min().unwrap_or(UnservedCause::NoSender);
        Some(UnservedChannel { cause, has_switched_off_replica, message })
    }

    /// Whether a replica that reads the host's own tables sends in `channel`.
    pub(crate) fn is_served_by_host(&self, channel: &str) -> bool {
        let senders = self.iter().filter(|replica| self.why_idle(replica, channel).is_none());
        let mut services = senders.filter_map(|replica| replica.channels.get(channel));
        services.any(|service| service.reads_host_tables && service.fault.is_none())
    }

    /// Whether each replica that sends in `channel` has `value` for the setting `flag`. `None` if none sends.
    pub(crate) fn all_have_setting(&self, channel: &str, flag: &str, value: &str) -> Option<bool> {
        let senders = self.iter().filter(|replica| self.why_idle(replica, channel).is_none());
        let settings =
            senders.filter_map(|replica| replica.channels.get(channel)).flat_map(|service| &service.settings);
        let have = settings
            .filter(|setting| setting.flag == flag)
            .map(|setting| setting.values.iter().any(|its| its == value));
        have.reduce(|all, next| all && next)
    }

    /// Whether a replica of `channel` has `value` for the setting `flag`. `None` if the channel has no replica.
    pub(crate) fn any_has_setting(&self, channel: &str, flag: &str, value: &str) -> Option<bool> {
        let has = |service: &ChannelServingState| {
            service.settings.iter().any(|setting| setting.flag == flag && setting.values.iter().any(|its| its == value))
        };
        self.iter().filter_map(|replica| replica.channels.get(channel)).map(has).reduce(|any, next| any || next)
    }

    /// The values that the replicas have for the setting `flag`, in the channels in which they can send.
    #[cfg(feature = "embed")]
    pub(crate) fn values_of_setting(&self, flag: &str) -> Vec<String> {
        let services = self.iter().flat_map(|replica| replica.channels.values()).filter(|service| service.can_send());
        let settings = services.flat_map(|service| &service.settings).filter(|setting| setting.flag == flag);
        settings.flat_map(|setting| setting.values.clone()).collect()
    }

    pub(in crate::queue) fn settings_mismatches(&self) -> impl Iterator<Item = SettingsMismatch<'_>> {
        self.iter()
            .flat_map(|replica| replica.channels().filter_map(|channel| self.settings_mismatch(replica, channel)))
    }

    fn oldest_sender(&self, channel: &str) -> Option<(&Replica, &ChannelServingState)> {
        self.iter()
            .find_map(|replica| Some((replica, replica.channels.get(channel).filter(|service| service.can_send())?)))
    }

    fn settings_mismatch<'a>(&self, replica: &'a Replica, channel: &'a str) -> Option<SettingsMismatch<'a>> {
        let service = replica.channels.get(channel).filter(|service| service.can_send())?;
        let (oldest, standard) = self.oldest_sender(channel)?;
        let (own, theirs) = service.conflicting_settings(standard).max_by_key(|(own, _)| own.is_binding)?;
        let id = &replica.id;
        let flag = &own.flag;
        let blocks_sending = own.is_binding;
        let own = own.values.join(", ");
        let theirs = theirs.values.join(", ");
        let mut message = format!("{flag} is {own} in replica {id}, but {theirs} in the older replica {}", oldest.id);
        if blocks_sending {
            message += &format!(", so {id} sends nothing here until that one ends");
        }
        Some(SettingsMismatch { replica, channel, blocks_sending, message })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_other_replicas_that_send_in_a_channel_count_as_its_other_senders() {
        let replica = |(id, channel, is_off): (&str, &str, bool)| Replica {
            id: id.to_owned(),
            release: String::new(),
            started_at: DateTime::UNIX_EPOCH,
            channels: [(channel.to_owned(), ChannelServingState { is_off, ..ChannelServingState::default() })].into(),
        };
        let rows =
            [("own", "hooks", false), ("sends", "hooks", false), ("off", "hooks", true), ("else", "mail", false)];

        let replicas = Replicas(rows.map(replica).into());
        assert_eq!(replicas.count_other_senders(&replicas.0[0], "hooks"), 1);
    }
}
