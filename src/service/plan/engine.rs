//! The flags for the actors: timing, sizes, limits, and the policy of each channel.

use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

use clap::{Args, ValueEnum};
use postrider::ChannelPolicy;
use postrider::channels::built_in;
use postrider::host::subsystem::{SetupError, SubsystemConfig};
use postrider::model::limits::Limits;
use postrider_actors::{Backoff, ChannelName, ConfigError, EngineConfig, Retention};

use crate::duration;
use crate::failure::{Exit, Failure};

/// The value of an on/off flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Switch {
    #[value(aliases = ["true", "yes", "1"])]
    On,
    #[value(aliases = ["false", "no", "0"])]
    Off,
}

/// Limits for each receiver, in the channels that send to third parties.
#[derive(Debug, Args)]
#[command(next_help_heading = "Limits of receivers")]
pub(super) struct LimitArguments {
    /// The most attempts for one receiver at a time, over all replicas. Default: --slots-per-sender if that is set;
    /// otherwise each process gives a receiver 4 at first, and up to 64 while it answers well.
    #[arg(long, env = "POSTRIDER_OWNER_IN_FLIGHT", value_name = "N")]
    owner_in_flight: Option<NonZeroU32>,
    /// The most attempts for one receiver in a second, over all replicas. Default: no limit.
    #[arg(long, env = "POSTRIDER_OWNER_PER_SECOND", value_name = "N")]
    owner_per_second: Option<NonZeroU32>,
    /// The most attempts of one channel in a second, over all replicas. Default: no limit.
    #[arg(long, env = "POSTRIDER_CHANNEL_PER_SECOND", value_name = "N")]
    channel_per_second: Option<NonZeroU32>,
    /// Hold a receiver automatically after this many attempts in a row that end with a retry. It is released when a
    /// test delivery succeeds. Default: never.
    #[arg(long, env = "POSTRIDER_HOLD_AFTER", value_name = "N")]
    hold_after: Option<NonZeroU32>,
}

impl LimitArguments {
    pub(super) fn limits(&self, engine: &EngineArguments) -> Limits {
        self.limits_with(engine, NonZeroUsize::MIN)
    }

    /// The limits of a channel whose senders have at least `slots` slots each. With `--slots-per-sender`, a receiver may
    /// use half of a process's slots.
    pub(super) fn limits_with(&self, engine: &EngineArguments, slots: NonZeroUsize) -> Limits {
        let half = engine.slots_per_sender.and_then(|set| NonZeroU32::try_from(set.max(slots)).ok());
        Limits {
            owner_in_flight: self.owner_in_flight.or(half),
            owner_per_second: self.owner_per_second,
            channel_per_second: self.channel_per_second,
            hold_after: self.hold_after,
        }
    }
}

/// Settings that may differ from channel to channel.
#[derive(Debug, Args)]
#[command(next_help_heading = "Each channel")]
pub(super) struct PolicyArguments {
    /// Whether to send. If off, deliveries wait and everything else works. Use it for a restored copy of production, and
    /// cancel what must not reach real people.
    #[arg(
        long,
        env = "POSTRIDER_SEND",
        value_name = "on|off",
        default_value = "on",
        hide_possible_values = true,
        ignore_case = true
    )]
    send: Switch,
    /// The maximum age of a channel's deliveries, such as email=12h. Older ones fail unsent. Repeat it for other
    /// channels; in the environment, separate them by commas. Default: backchannel_logout 1h, announcement 3d, all
    /// others 24h.
    #[arg(long, env = "POSTRIDER_MAX_AGE", value_name = "CHANNEL=TIME", value_delimiter = ',', value_parser = max_age)]
    max_age: Vec<(ChannelName, Duration)>,
    /// The first and the largest upper limit of a channel's wait between attempts, such as email=30s..2h. Repeat it for
    /// other channels; in the environment, separate them by commas. Default: --backoff-first and --backoff-cap.
    #[arg(long, env = "POSTRIDER_BACKOFF", value_name = "CHANNEL=FIRST..CAP", value_delimiter = ',', value_parser = backoff)]
    backoff: Vec<(ChannelName, Backoff)>,
}

impl PolicyArguments {
    /// Overrides the parts of a policy that are set for its channel.
    pub(super) fn apply(&self, mut policy: ChannelPolicy) -> ChannelPolicy {
        if !self.sends() {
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

    pub(super) fn sends(&self) -> bool {
        self.send == Switch::On
    }

    /// Checks the settings of every channel, even if it is switched off.
    pub(super) fn prove(&self, engine: &EngineConfig) -> Result<(), SetupError> {
        let policies: Vec<_> = built_in()
            .into_iter()
            .map(|channel| {
                let policy = ChannelPolicy::new(channel.name).with_max_age(channel.max_age);
                self.apply(policy).for_engine()
            })
            .collect();
        Ok(engine.prove_timed(&policies)?)
    }
}

/// The setting for the policy's channel. If there are several, the last one counts.
fn set_for<T: Copy>(policy: &ChannelPolicy, settings: &[(ChannelName, T)]) -> Option<T> {
    settings.iter().rev().find(|(channel, _)| channel == policy.name()).map(|(_, setting)| *setting)
}

/// Parses `CHANNEL=VALUE`; `read` parses the value.
fn of_channel<T>(
    text: &str,
    example: &str,
    read: impl FnOnce(&str) -> Result<T, String>,
) -> Result<(ChannelName, T), String> {
    let Some((channel, value)) = text.split_once('=') else {
        return Err(format!("expected CHANNEL=VALUE, such as {example}"));
    };
    let names: Vec<ChannelName> = built_in().into_iter().map(|policy| policy.name).collect();
    match names.iter().find(|name| name.as_str().eq_ignore_ascii_case(channel.trim())) {
        Some(name) => Ok((name.clone(), read(value)?)),
        None => {
            let names = names.iter().map(ChannelName::as_str).collect::<Vec<_>>().join(", ");
            Err(format!("there is no channel {channel:?}: use one of {names}"))
        }
    }
}

fn time(text: &str) -> Result<Duration, String> {
    duration::parse(text).map_err(|error| error.to_string())
}

fn max_age(text: &str) -> Result<(ChannelName, Duration), String> {
    of_channel(text, "email=12h", time)
}

fn backoff(text: &str) -> Result<(ChannelName, Backoff), String> {
    of_channel(text, "email=30s..2h", |bounds| {
        let (first, cap) =
            bounds.split_once("..").ok_or("expected the first and the largest limit, such as 30s..2h")?;
        let backoff = Backoff { first: time(first)?, cap: time(cap)? };
        if backoff.first.is_zero() || backoff.first > backoff.cap {
            return Err("the first limit must be longer than zero and not longer than the largest".to_owned());
        }
        Ok(backoff)
    })
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Timing and sizes")]
pub(super) struct EngineArguments {
    /// The most attempts at a time of each sender. A channel has two senders. Default: webhook 384,
    /// backchannel_logout 256, ssf_push 64, scim 32, email 16, announcement 2.
    #[arg(long, env = "POSTRIDER_SLOTS_PER_SENDER", value_name = "N")]
    slots_per_sender: Option<NonZeroUsize>,
    /// The most deliveries in one claim or one write of outcomes.
    #[arg(long, env = "POSTRIDER_BATCH", value_name = "N", default_value = "500")]
    batch: NonZeroUsize,
    /// How long a claim lasts. If a process dies, others send its deliveries after this time.
    #[arg(long, env = "POSTRIDER_LEASE", value_name = "TIME", default_value = "60s", value_parser = duration::parse)]
    lease: Duration,
    /// The longest duration of an attempt.
    #[arg(long, env = "POSTRIDER_SEND_TIMEOUT", value_name = "TIME", default_value = "10s", value_parser = duration::parse)]
    send_timeout: Duration,
    /// The part of the lease that is reserved for recording the outcome.
    #[arg(long, env = "POSTRIDER_RECORDING_MARGIN", value_name = "TIME", default_value = "10s", value_parser = duration::parse)]
    recording_margin: Duration,
    /// The longest duration of a call to the database.
    #[arg(long, env = "POSTRIDER_QUEUE_TIMEOUT", value_name = "TIME", default_value = "5s", value_parser = duration::parse)]
    queue_timeout: Duration,
    /// How often an idle claimer looks for new deliveries.
    #[arg(long, env = "POSTRIDER_POLL_INTERVAL", value_name = "TIME", default_value = "1s", value_parser = duration::parse)]
    poll_interval: Duration,
    /// How long a shutdown waits for attempts in progress.
    #[arg(long, env = "POSTRIDER_SHUTDOWN_DEADLINE", value_name = "TIME", default_value = "15s", value_parser = duration::parse)]
    shutdown_deadline: Duration,
    /// The upper limit of the wait after the first attempt. It doubles with each attempt.
    #[arg(long, env = "POSTRIDER_BACKOFF_FIRST", value_name = "TIME", default_value = "10s", value_parser = duration::parse)]
    backoff_first: Duration,
    /// The largest upper limit of the wait between attempts.
    #[arg(long, env = "POSTRIDER_BACKOFF_CAP", value_name = "TIME", default_value = "1h", value_parser = duration::parse)]
    backoff_cap: Duration,
    /// How long to keep succeeded deliveries.
    #[arg(long, env = "POSTRIDER_KEEP_SUCCEEDED", value_name = "TIME", default_value = "7d", value_parser = duration::parse)]
    keep_succeeded: Duration,
    /// How long to keep failed and cancelled deliveries. A failed one blocks its ordering key for that long.
    #[arg(long, env = "POSTRIDER_KEEP_FAILED", value_name = "TIME", default_value = "30d", value_parser = duration::parse)]
    keep_failed: Duration,
    /// How long to keep the rows of postrider.events, which include the acts of operators. Default: for ever.
    #[arg(long, env = "POSTRIDER_KEEP_EVENTS", value_name = "TIME", value_parser = duration::parse)]
    pub(super) keep_events: Option<Duration>,
    /// The number of database connections of the actors. Default: 6, and 2 for each channel.
    #[arg(long, env = "POSTRIDER_ACTORS_POOL_SIZE", value_name = "N")]
    actors_pool_size: Option<u32>,
    /// Whether to send new deliveries at once. If off, claimers find them with the next poll.
    #[arg(
        long,
        env = "POSTRIDER_WAKE_UPS",
        value_name = "on|off",
        default_value = "on",
        hide_possible_values = true,
        ignore_case = true
    )]
    wake_ups: Switch,
}

impl EngineArguments {
    /// Takes the channel's own number of slots away if one is set, so that 1 means 1.
    pub(super) fn apply(&self, policy: ChannelPolicy) -> ChannelPolicy {
        if self.slots_per_sender.is_some() { policy.with_default_slots_per_sender(NonZeroUsize::MIN) } else { policy }
    }

    pub(super) fn config(&self) -> SubsystemConfig {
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
            wake_ups: self.wake_ups == Switch::On,
            ..SubsystemConfig::default()
        }
    }
}

/// The failure for settings that cannot keep a guarantee. It names the flags to change.
pub(super) fn refused(error: &SetupError) -> Failure {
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

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Only {
        #[command(flatten)]
        engine: EngineArguments,
    }

    #[test]
    fn what_nobody_sets_is_the_engines_own_default() {
        let set = Only::try_parse_from(["postrider"]).unwrap().engine.config();
        assert_eq!(format!("{set:?}"), format!("{:?}", SubsystemConfig::default()));
    }
}
