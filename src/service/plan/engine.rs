//! Turns settings into timing, sizes, limits, and the policy of each channel.

use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

use postrider_actors::{Backoff, ChannelName, ConfigError, EngineConfig, Retention};

use crate::channels::built_in;
use crate::host::channel::{ChannelPolicy, Channels};
use crate::host::subsystem::{SetupError, SubsystemConfig};
use crate::model::limits::Limits;
use crate::model::names;
use crate::model::policy::MAIL_CHANNELS;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::{Settings, parse_retry_status};

/// The default lease has this much time beyond the send timeout and the recording margin.
const SPARE_LEASE_TIME: Duration = Duration::from_secs(40);

/// The values of a flag that takes `N` for all channels and `CHANNEL=N` for one.
type PerChannelValues<T> = [(Option<ChannelName>, T)];

impl Settings {
    pub(crate) fn shared_limits(&self) -> Limits {
        self.limits_with_min_slots(NonZeroUsize::MIN)
    }

    /// The limits of a channel whose senders have at least `slots` slots each. With `--slots-per-sender`, a receiver
    /// may use half of a process's slots.
    pub(crate) fn limits_with_min_slots(&self, slots: NonZeroUsize) -> Limits {
        let half = shared_value(&self.slots_per_sender).and_then(|set| NonZeroU32::try_from(set.max(slots)).ok());
        Limits {
            owner_in_flight: shared_value(&self.owner_in_flight).or(half),
            owner_per_second: shared_value(&self.owner_per_second),
            channel_per_second: shared_value(&self.channel_per_second),
            hold_after: shared_value(&self.hold_after),
        }
    }

    /// The rate of a webhook endpoint that has none of its own.
    pub(crate) fn endpoint_per_second(&self) -> Option<NonZeroU32> {
        channel_value(&ChannelPolicy::named(names::WEBHOOK), &self.owner_per_second)
            .or(shared_value(&self.owner_per_second))
    }

    /// The policy's limits, with those that are set for its channel.
    fn channel_limits(&self, policy: &ChannelPolicy) -> Limits {
        let own = policy.limits();
        let slots = channel_value(policy, &self.slots_per_sender).filter(|_| policy.has_adaptive_limits());
        let half = slots.and_then(|slots| shared_value(&self.owner_in_flight).or(NonZeroU32::try_from(slots).ok()));
        Limits {
            owner_in_flight: channel_value(policy, &self.owner_in_flight).or(half).or(own.owner_in_flight),
            owner_per_second: channel_value(policy, &self.owner_per_second).or(own.owner_per_second),
            channel_per_second: channel_value(policy, &self.channel_per_second)
                .or(own.channel_per_second)
                .or(shared_value(&self.channel_per_second).filter(|_| policy.name().as_str() == names::ANNOUNCEMENT)),
            hold_after: channel_value(policy, &self.hold_after).or(own.hold_after),
        }
    }

    /// Overrides the parts of a policy that are set for its channel.
    pub(crate) fn apply_to_policy(&self, policy: ChannelPolicy) -> ChannelPolicy {
        let limits = self.channel_limits(&policy);
        let mut policy = policy.with_limits(limits);
        let shared =
            shared_value(&self.slots_per_sender).map(|set| set.max(policy.least_slots_per_sender().unwrap_or(set)));
        if let Some(slots) = channel_value(&policy, &self.slots_per_sender).or(shared) {
            // Clear the channel's default, or the engine would read 1 as "not set".
            policy = policy.with_default_slots_per_sender(NonZeroUsize::MIN).with_least_slots_per_sender(slots);
        }
        if !self.send {
            policy = policy.without_sending();
        }
        if let Some(max_age) = channel_override(&policy, &self.max_age) {
            policy = policy.with_max_age(max_age);
        }
        match channel_override(&policy, &self.backoff) {
            Some(backoff) => policy.with_backoff(backoff),
            None => policy,
        }
    }

    fn owner_limit_flags(&self) -> [(&'static str, &PerChannelValues<NonZeroU32>); 3] {
        [
            ("--owner-in-flight", &self.owner_in_flight[..]),
            ("--owner-per-second", &self.owner_per_second[..]),
            ("--hold-after", &self.hold_after[..]),
        ]
    }

    /// Each flag with the channels that it names.
    fn channels_named_by_flags(&self) -> impl Iterator<Item = (&'static str, &ChannelName)> {
        let limits = self.owner_limit_flags().into_iter().flat_map(|(flag, numbers)| channels_named_in(flag, numbers));
        limits
            .chain(channels_named_in("--channel-per-second", &self.channel_per_second))
            .chain(channels_named_in("--slots-per-sender", &self.slots_per_sender))
            .chain(self.max_age.iter().map(|(name, _)| ("--max-age", name)))
            .chain(self.backoff.iter().map(|(name, _)| ("--backoff", name)))
    }

    /// Lines for people about the settings that do less than they seem to. `served` are the channels of this process.
    pub(crate) fn describe_ineffective_flags(&self, served: &[String]) -> Vec<String> {
        let mut lines = Vec::new();
        for (flag, name) in self.channels_named_by_flags() {
            if !served.iter().any(|channel| channel == name.as_str()) {
                lines.push(format!("{flag} has no effect on {name}, because that channel is off in this process"));
            } else if name.as_str() == names::SSF_POLL && flag != "--max-age" {
                lines.push(format!("{flag} has no effect on {name}, because receivers fetch its events"));
            }
        }
        let receiver_channels =
            [names::BACKCHANNEL_LOGOUT, names::SCIM, names::SSF_POLL, names::SSF_PUSH, names::WEBHOOK];
        let others = || served.iter().map(String::as_str).filter(|name| !receiver_channels.contains(name));
        let owner_flags = self.owner_limit_flags().map(|(flag, numbers)| (flag, numbers, None));
        let channel_flag = ("--channel-per-second", &self.channel_per_second[..], Some(names::ANNOUNCEMENT));
        for (flag, numbers, also_limited) in owner_flags.into_iter().chain([channel_flag]) {
            let is_named = |name: &str| channels_named_in(flag, numbers).any(|(_, named)| named.as_str() == name);
            let Some(number) = shared_value(numbers) else { continue };

            // A flag or a variable can name only a built-in channel.
            let free = others().filter(|name| Some(*name) != also_limited && !is_named(name));
            let (mail, own): (Vec<&str>, Vec<&str>) = free.partition(|name| MAIL_CHANNELS.contains(name));
            if let Some(first) = mail.first() {
                let mail = mail.join(", ");
                lines.push(format!("{flag} applies to {mail} only if you name the channel, as in {first}={number}"));
            }
            if !own.is_empty() {
                let own = own.join(", ");
                lines.push(format!("{flag} applies to {own} only if your code names the channel in Settings"));
            }
        }
        lines
    }

    /// Checks the names from a host's code, which no parser has seen.
    pub(crate) fn check_channel_names(&self, channels: &Channels) -> Result<(), Failure> {
        let known: Vec<_> = built_in().into_iter().chain(channels.policies()).map(|policy| policy.name).collect();
        let Some((flag, name)) = self.channels_named_by_flags().find(|(_, name)| !known.contains(name)) else {
            return Ok(());
        };
        Err(Failure::new(Exit::Usage, format!("{flag} names the channel {name}, which does not exist"))
            .advise("correct the name, or add that channel"))
    }

    /// Checks the statuses from a host's code, which no parser has seen.
    pub(crate) fn check_retry_statuses(&self) -> Result<(), Failure> {
        for status in &self.retry_statuses {
            if let Err(why) = parse_retry_status(&status.to_string()) {
                let what = format!("--retry-statuses (POSTRIDER_RETRY_STATUSES) cannot have {status}: {why}");
                return Err(Failure::new(Exit::Usage, what).advise("remove it from the list"));
            }
        }
        Ok(())
    }

    /// Checks the settings of every channel, even if it is switched off.
    pub(crate) fn validate_timing(&self) -> Result<(), SetupError> {
        let policies: Vec<_> = built_in()
            .into_iter()
            .map(|channel| {
                let policy = ChannelPolicy::new(channel.name).with_max_age(channel.max_age);
                self.apply_to_policy(policy).for_engine()
            })
            .collect();
        Ok(self.subsystem_config().engine.prove(&policies)?)
    }

    pub(crate) fn subsystem_config(&self) -> SubsystemConfig {
        // No channel gets fewer slots than the engine's number.
        let fewest = self.slots_per_sender.iter().map(|(_, slots)| *slots).min();
        let engine = EngineConfig {
            lease: self.lease,
            send_timeout: self.send_timeout,
            recording_margin: self.recording_margin,
            queue_timeout: self.queue_timeout,
            poll_interval: self.poll_interval,
            slots_per_sender: shared_value(&self.slots_per_sender).and(fewest).unwrap_or(NonZeroUsize::MIN),
            batch: self.batch,
            shutdown_deadline: self.effective_shutdown_deadline(),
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
pub(crate) fn invalid_config_failure(error: &SetupError) -> Failure {
    let advice = match error {
        SetupError::Config(ConfigError::SendOutlivesLease { send_timeout, recording_margin, .. }) => {
            let lease = send_timeout.saturating_add(*recording_margin).saturating_add(SPARE_LEASE_TIME).as_secs();
            &format!("raise --lease to {lease}s, or lower --send-timeout or --recording-margin")
        }
        SetupError::Config(ConfigError::RecordingOutlivesMargin { .. }) => {
            "raise --recording-margin, or lower --queue-timeout"
        }
        SetupError::Config(ConfigError::ShutdownCutsSends { .. }) => {
            "remove --shutdown-deadline, so that it follows --send-timeout, or raise it"
        }
        SetupError::Config(ConfigError::BackoffOutlivesMaxAge { .. }) => "change --backoff or --max-age",
        SetupError::Config(ConfigError::BackoffStartsAboveCap { .. }) => "change --backoff-first or --backoff-cap",
        SetupError::PoolTooSmall { .. } => "change --actors-pool-size",
        _ => "change the setting that is named above",
    };
    Failure::new(Exit::Usage, "these settings cannot keep the guarantees").because(error).advise(advice)
}

/// The setting for the policy's channel. If there are several, the last one counts.
fn channel_override<T: Copy>(policy: &ChannelPolicy, settings: &[(ChannelName, T)]) -> Option<T> {
    settings.iter().rev().find(|(channel, _)| channel == policy.name()).map(|(_, setting)| *setting)
}

fn shared_value<T: Copy>(numbers: &PerChannelValues<T>) -> Option<T> {
    numbers.iter().rev().find(|(channel, _)| channel.is_none()).map(|(_, number)| *number)
}

fn channel_value<T: Copy>(policy: &ChannelPolicy, numbers: &PerChannelValues<T>) -> Option<T> {
    numbers.iter().rev().find(|(channel, _)| channel.as_ref() == Some(policy.name())).map(|(_, number)| *number)
}

fn channels_named_in<'a, T>(
    flag: &'static str,
    numbers: &'a PerChannelValues<T>,
) -> impl Iterator<Item = (&'static str, &'a ChannelName)> {
    numbers.iter().filter_map(move |(channel, _)| Some((flag, channel.as_ref()?)))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::*;

    fn parse_flags(flags: &str) -> Settings {
        let command = Settings::augment_args(Command::new("serve")).no_binary_name(true);
        Settings::from_arg_matches(&command.try_get_matches_from(flags.split(' ')).unwrap()).unwrap()
    }

    #[test]
    fn slots_for_one_channel_leave_the_others_alone() {
        for (value, expected) in
            [("email=32", (Some(32), None, 1)), ("email=2,8", (Some(2), Some(8), 2)), ("8", (Some(8), Some(8), 8))]
        {
            let settings = parse_flags(&format!("--slots-per-sender {value}"));
            let of = |name| {
                settings.apply_to_policy(ChannelPolicy::named(name)).least_slots_per_sender().map(NonZeroUsize::get)
            };
            assert_eq!(
                (of("email"), of("webhook"), settings.subsystem_config().engine.slots_per_sender.get()),
                expected
            );
        }
        assert_eq!(parse_flags("--slots-per-sender email=32").shared_limits(), Limits::default());
    }

    #[test]
    fn a_limit_applies_to_mail_or_the_start_says_that_it_does_not() {
        let settings = parse_flags(
            "--channel-per-second announcement=5 --channel-per-second 50 --owner-per-second email=1,scim=2 --hold-after 9",
        );
        let of = |name| {
            let limits = settings.apply_to_policy(ChannelPolicy::named(name)).limits();
            [limits.channel_per_second, limits.owner_per_second, limits.hold_after]
                .map(|set| set.map_or(0, NonZeroU32::get))
        };
        assert_eq!([of("email"), of("announcement")], [[0, 1, 0], [5, 0, 0]]);
        let bulk = parse_flags("--channel-per-second 50").apply_to_policy(ChannelPolicy::named("announcement"));
        assert_eq!(bulk.limits().channel_per_second, NonZeroU32::new(50));
        assert_eq!(
            settings.describe_ineffective_flags(&["email", "announcement", "webhook"].map(str::to_owned)),
            [
                "--owner-per-second has no effect on scim, because that channel is off in this process",
                "--hold-after applies to email, announcement only if you name the channel, as in email=9",
                "--channel-per-second applies to email only if you name the channel, as in email=50",
            ]
        );
        assert_eq!(
            parse_flags("--owner-per-second 10").describe_ineffective_flags(&["sms".to_owned()]),
            ["--owner-per-second applies to sms only if your code names the channel in Settings"]
        );
    }

    #[test]
    fn default_settings_equal_the_engines_defaults() {
        let set = Settings::default().subsystem_config();
        assert_eq!(format!("{set:?}"), format!("{:?}", SubsystemConfig::default()));
    }
}
