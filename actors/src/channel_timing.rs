//! A channel's own backoff, send timeout and slots, and the proof that the guarantees hold with them.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::time::Duration;

use crate::backoff::Backoff;
use crate::config::{ConfigError, EngineConfig};
use crate::engine::StartError;
use crate::ids::ChannelName;
use crate::policy::ChannelPolicy;

/// The timing of one channel's attempts. Every setting defaults to the engine's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ChannelTiming {
    /// The waits between attempts. `None` means [`EngineConfig::backoff`], cut to the channel's maximum age.
    pub backoff: Option<Backoff>,
    /// The time limit of one attempt. `None` means [`EngineConfig::send_timeout`].
    pub send_timeout: Option<Duration>,
    /// The channel's senders have at least this many slots, even if [`EngineConfig::slots_per_sender`] is lower. `None`
    /// means no more than that.
    pub least_slots_per_sender: Option<NonZeroUsize>,
}

/// The error for a channel's timing that cannot keep a guarantee.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("channel {channel}: {error}")]
#[non_exhaustive]
pub struct ChannelTimingError {
    /// The channel.
    pub channel: ChannelName,
    /// The settings that disagree.
    pub error: ConfigError,
}

impl EngineConfig {
    /// Proves that these settings can keep the guarantees for `channels`, each with its own timing.
    ///
    /// # Errors
    /// The first pair of settings that disagree, with the channel's name if one of them is its own; or a channel that
    /// is registered twice.
    pub fn prove(&self, channels: &[ChannelPolicy]) -> Result<(), StartError> {
        self.check_timing()?;
        check_unique_names(channels)?;

        for policy in channels {
            let own = self.for_channel(policy);
            own.check_timing().map_err(|error| ChannelTimingError { channel: policy.name.clone(), error })?;
            own.check_max_age(policy)?;
        }
        Ok(())
    }

    /// The engine's settings with the channel's timing applied, for the channel's actors.
    pub(crate) fn for_channel(&self, policy: &ChannelPolicy) -> Self {
        let ChannelPolicy { max_age, timing, .. } = *policy;
        // A maximum age of zero cuts nothing, so that the proof refuses it.
        let max_wait = if max_age.is_zero() { Duration::MAX } else { max_age };
        let inherited = Backoff { first: self.backoff.first.min(max_wait), cap: self.backoff.cap.min(max_wait) };
        Self {
            backoff: timing.backoff.unwrap_or(inherited),
            send_timeout: timing.send_timeout.unwrap_or(self.send_timeout),
            slots_per_sender: timing.least_slots_per_sender.unwrap_or(NonZeroUsize::MIN).max(self.slots_per_sender),
            ..self.clone()
        }
    }
}

fn check_unique_names(channels: &[ChannelPolicy]) -> Result<(), ConfigError> {
    let mut names = BTreeSet::new();
    for ChannelPolicy { name, .. } in channels {
        if !names.insert(name) {
            return Err(ConfigError::DuplicateChannel { channel: name.to_string() });
        }
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn policy(name: &str, max_age: Duration, timing: ChannelTiming) -> ChannelPolicy {
        ChannelPolicy { name: name.parse().unwrap(), max_age, timing }
    }

    fn validate(timing: ChannelTiming) -> Result<(), String> {
        let channels = [policy("usual", seconds(3600), ChannelTiming::default()), policy("own", seconds(3600), timing)];
        EngineConfig::default().prove(&channels).map_err(|error| error.to_string())
    }

    #[test]
    fn a_refused_timing_is_a_variant_that_names_the_channel() {
        let timing = ChannelTiming { send_timeout: Some(seconds(50)), ..ChannelTiming::default() };
        let refused = EngineConfig::default().prove(&[policy("own", seconds(3600), timing)]).unwrap_err();
        assert!(matches!(refused, StartError::Timing(refused) if refused.channel.as_str() == "own"));
    }

    #[test]
    fn a_channels_own_timing_is_refused_with_the_channel_and_both_settings() {
        let backoff = |first, cap| ChannelTiming { backoff: Some(Backoff { first, cap }), ..ChannelTiming::default() };
        let sending = |timeout| ChannelTiming { send_timeout: Some(timeout), ..ChannelTiming::default() };
        for (timing, named) in [
            (sending(seconds(50)), ["channel own", "send timeout (50s)", "lease (60s)"]),
            (sending(seconds(16)), ["channel own", "send timeout (16s)", "shutdown deadline (15s)"]),
            (sending(seconds(0)), ["channel own", "send timeout", "longer than zero"]),
            (backoff(seconds(9), seconds(8)), ["channel own", "first backoff (9s)", "cap (8s)"]),
            (backoff(seconds(9), seconds(3601)), ["channel own", "backoff cap (3601s)", "maximum age"]),
        ] {
            let refused = validate(timing).unwrap_err();
            assert!(named.iter().all(|name| refused.contains(name)), "{refused}");
        }
        assert_eq!(validate(sending(seconds(15))), Ok(()));
        assert_eq!(validate(backoff(seconds(9), seconds(3600))), Ok(()));
    }

    #[test]
    fn a_channel_may_end_sooner_than_the_engines_backoff() {
        let brief = |timing| policy("brief", seconds(60), timing);
        let backoff = Some(Backoff { first: seconds(1), cap: seconds(60) });
        let timing = ChannelTiming { backoff, ..ChannelTiming::default() };
        let config = EngineConfig::default();
        assert!(config.prove(&[brief(timing)]).is_ok());
        assert!(config.prove(&[brief(ChannelTiming::default())]).is_ok());
        let inherited = config.for_channel(&brief(ChannelTiming::default())).backoff;
        assert_eq!(inherited, Backoff { first: seconds(10), cap: seconds(60) });
        assert!(config.prove(&[policy("never", Duration::ZERO, ChannelTiming::default())]).is_err());
    }

    #[test]
    fn a_channel_has_as_many_slots_as_it_needs_or_as_the_engine_gives_all() {
        let slots = |number| NonZeroUsize::new(number).unwrap();
        let timing = ChannelTiming { least_slots_per_sender: Some(slots(16)), ..ChannelTiming::default() };
        for (of_engine, of_channel) in [(1, 16), (50, 50)] {
            let config = EngineConfig { slots_per_sender: slots(of_engine), ..EngineConfig::default() };
            assert_eq!(config.for_channel(&policy("own", Duration::MAX, timing)).slots_per_sender, slots(of_channel));
            assert_eq!(
                config.for_channel(&policy("usual", Duration::MAX, ChannelTiming::default())).slots_per_sender,
                slots(of_engine)
            );
        }
    }

    #[test]
    fn the_latest_start_leaves_time_for_the_channels_own_send_timeout() {
        let timing = ChannelTiming { send_timeout: Some(seconds(15)), ..ChannelTiming::default() };
        let config = EngineConfig::default();
        assert_eq!(
            (
                config.max_lease_age_at_start(),
                config.for_channel(&policy("own", Duration::MAX, timing)).max_lease_age_at_start()
            ),
            (seconds(40), seconds(35))
        );
    }
}
