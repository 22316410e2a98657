//! Turns settings into timing, sizes, limits, and the policy of each channel.

use std::num::{NonZeroU32, NonZeroUsize};

use postrider_actors::{Backoff, ChannelName, ConfigError, EngineConfig, Retention};

use crate::channels::built_in;
use crate::host::channel::{ChannelPolicy, Channels};
use crate::host::subsystem::{SetupError, SubsystemConfig};
use crate::model::limits::Limits;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::Settings;

impl Settings {
    pub(crate) fn limits(&self) -> Limits {
        self.limits_with(NonZeroUsize::MIN)
    }

    /// The limits of a channel whose senders have at least `slots` slots each. With `--slots-per-sender`, a receiver may
    /// use half of a process's slots.
    pub(crate) fn limits_with(&self, slots: NonZeroUsize) -> Limits {
        let half = self.slots_per_sender.and_then(|set| NonZeroU32::try_from(set.max(slots)).ok());
        Limits {
            owner_in_flight: self.owner_in_flight.or(half),
            owner_per_second: self.owner_per_second,
            channel_per_second: self.channel_per_second,
            hold_after: self.hold_after,
        }
    }

    /// Overrides the parts of a policy that are set for its channel.
    pub(crate) fn apply(&self, mut policy: ChannelPolicy) -> ChannelPolicy {
        // Without the channel's own number of slots, 1 means 1.
        if self.slots_per_sender.is_some() {
            policy = policy.with_default_slots_per_sender(NonZeroUsize::MIN);
        }
        if !self.send {
            policy = policy.without_sending();
        }
        if let Some(max_age) = set_for(&policy, &self.max_age) {
            policy = policy.with_max_age(max_age);
        }
        match set_for(&policy, &self.backoff) {
            Some(backoff) => policy.with_backoff(backoff),
            None => policy,
        }
    }

    /// Checks the names from a host's code, which no parser has seen.
    pub(crate) fn refuse_unknown_channels(&self, channels: &Channels) -> Result<(), Failure> {
        let known: Vec<_> = built_in().into_iter().chain(channels.policies()).map(|policy| policy.name).collect();
        let of_ages = self.max_age.iter().map(|(name, _)| ("--max-age", name));
        let mut named = of_ages.chain(self.backoff.iter().map(|(name, _)| ("--backoff", name)));
        let Some((flag, name)) = named.find(|(_, name)| !known.contains(name)) else { return Ok(()) };
        Err(Failure::new(Exit::Usage, format!("{flag} names the channel {name}, which does not exist"))
            .advise("correct the name, or add that channel"))
    }

    /// Checks the settings of every channel, even if it is switched off.
    pub(crate) fn prove(&self) -> Result<(), SetupError> {
        let policies: Vec<_> = built_in()
            .into_iter()
            .map(|channel| {
                let policy = ChannelPolicy::new(channel.name).with_max_age(channel.max_age);
                self.apply(policy).for_engine()
            })
            .collect();
        Ok(self.config().engine.prove_timed(&policies)?)
    }

    pub(crate) fn config(&self) -> SubsystemConfig {
        let engine = EngineConfig {
            lease: self.lease,
            send_timeout: self.send_timeout,
            recording_margin: self.recording_margin,
            queue_timeout: self.queue_timeout,
            poll_interval: self.poll_interval,
            slots_per_sender: self.slots_per_sender.unwrap_or(NonZeroUsize::MIN),
            batch: self.batch,
            shutdown_deadline: self.shutdown_deadline,
            backoff: Backoff { first: self.backoff_first, cap: self.backoff_cap },
            retention: Retention { succeeded: self.keep_succeeded, failed: self.keep_failed },
            ..EngineConfig::default()
        };
        SubsystemConfig {
            engine,
            pool_size: self.actors_pool_size,
            wake_ups: self.wake_ups,
            ..SubsystemConfig::default()
        }
    }
}

/// The failure for settings that cannot keep a guarantee. It names the flags to change.
pub(crate) fn refused(error: &SetupError) -> Failure {
    let flags = match error {
        SetupError::Config(ConfigError::SendOutlivesLease { .. }) => "--send-timeout, --recording-margin or --lease",
        SetupError::Config(ConfigError::RecordingOutlivesMargin { .. }) => "--queue-timeout or --recording-margin",
        SetupError::Config(ConfigError::ShutdownCutsSends { .. }) => "--shutdown-deadline or --send-timeout",
        SetupError::Config(ConfigError::BackoffOutlivesMaxAge { .. }) => "--backoff-cap, --backoff or --max-age",
        SetupError::Config(ConfigError::BackoffStartsAboveCap { .. }) => "--backoff-first or --backoff-cap",
        SetupError::PoolTooSmall { .. } => "--actors-pool-size",
        _ => "the setting that is named above",
    };
    Failure::new(Exit::Usage, "these settings cannot keep the guarantees")
        .because(error)
        .advise(format!("change {flags}"))
}

/// The setting for the policy's channel. If there are several, the last one counts.
fn set_for<T: Copy>(policy: &ChannelPolicy, settings: &[(ChannelName, T)]) -> Option<T> {
    settings.iter().rev().find(|(channel, _)| channel == policy.name()).map(|(_, setting)| *setting)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nobody_sets_is_the_engines_own_default() {
        let set = Settings::default().config();
        assert_eq!(format!("{set:?}"), format!("{:?}", SubsystemConfig::default()));
    }
}
