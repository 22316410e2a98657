//! The engine's settings, and the rules by which they must agree.

use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

use crate::backoff::{Backoff, Jitter};
use crate::policy::{ChannelPolicy, Retention};

/// How often a child may be restarted before its channel is reported as down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestartIntensity {
    /// More than this many restarts within `within` is too many; 5 by default.
    pub restarts: u32,
    /// The window; 60 s by default.
    pub within: Duration,
    /// The wait before the first restart; it doubles with each restart in the window. 20 ms by default.
    pub first_wait: Duration,
    /// The longest wait, and the interval at which a child past the limit is restarted. 10 s by default.
    pub cap: Duration,
}

impl Default for RestartIntensity {
    fn default() -> Self {
        Self {
            restarts: 5,
            within: Duration::from_secs(60),
            first_wait: Duration::from_millis(20),
            cap: Duration::from_secs(10),
        }
    }
}

/// Timing and sizes of the actor tree. The defaults keep every guarantee; [`EngineConfig::prove`] checks any others.
#[derive(Debug, Clone)]
pub struct EngineConfig {
    /// The duration of a lease; 60 s by default.
    pub lease: Duration,
    /// The time limit of one attempt; 10 s by default.
    pub send_timeout: Duration,
    /// The part of the lease that is kept for recording the outcome; 10 s by default.
    pub recording_margin: Duration,
    /// The deadline of each call to the queue; 5 s by default.
    pub queue_timeout: Duration,
    /// The deadline of one pass of cleanup, which may end a key with very many deliveries at once; 60 s by default.
    pub cleanup_timeout: Duration,
    /// How long an idle claimer waits before it looks for due deliveries again; 1 s by default.
    pub poll_interval: Duration,
    /// The most attempts that one sender makes at once; 1 by default, which leaves the number to channels that have
    /// a default of their own. A channel has two senders.
    pub slots_per_sender: NonZeroUsize,
    /// The most deliveries in one claim or one recording; 500 by default.
    pub batch: NonZeroUsize,
    /// How long a shutdown waits before it aborts attempts; 15 s by default.
    pub shutdown_deadline: Duration,
    /// The waits between attempts.
    pub backoff: Backoff,
    /// The randomness of waits and polls.
    pub jitter: Jitter,
    /// How long finished deliveries are kept.
    pub retention: Retention,
    /// The wait between passes of cleanup; 60 s by default.
    pub cleanup_interval: Duration,
    /// The wait between counts of pending deliveries; 30 s by default.
    pub gauge_interval: Duration,
    /// The least wait between audits; 5 min by default. The first audit comes with the gauge's second count.
    pub audit_interval: Duration,
    /// An audit reports a delivery as late if it has waited longer than this for a claim; 60 s by default.
    pub audit_older_than: Duration,
    /// The most rows, or keys, that each check of an audit reads; 10,000 by default.
    pub audit_rows: NonZeroU32,
    /// The limit on restarts of each child.
    pub restart_intensity: RestartIntensity,
}

impl Default for EngineConfig {
    fn default() -> Self {
        Self {
            lease: Duration::from_secs(60),
            send_timeout: Duration::from_secs(10),
            recording_margin: Duration::from_secs(10),
            queue_timeout: Duration::from_secs(5),
            cleanup_timeout: Duration::from_secs(60),
            poll_interval: Duration::from_secs(1),
            slots_per_sender: NonZeroUsize::MIN,
            batch: const { NonZeroUsize::new(500).unwrap() },
            shutdown_deadline: Duration::from_secs(15),
            backoff: Backoff::default(),
            jitter: Jitter::default(),
            retention: Retention::default(),
            cleanup_interval: Duration::from_secs(60),
            gauge_interval: Duration::from_secs(30),
            audit_interval: Duration::from_secs(300),
            audit_older_than: Duration::from_secs(60),
            audit_rows: const { NonZeroU32::new(10_000).unwrap() },
            restart_intensity: RestartIntensity::default(),
        }
    }
}

/// Settings that cannot keep a guarantee. Each variant names the settings that disagree.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// An attempt could outlast its lease, so its outcome would come too late.
    #[error(
        "send timeout ({send_timeout:?}) + recording margin ({recording_margin:?}) must be shorter than the lease ({lease:?})"
    )]
    SendOutlivesLease {
        /// The send timeout.
        send_timeout: Duration,
        /// The recording margin.
        recording_margin: Duration,
        /// The lease.
        lease: Duration,
    },
    /// A recording could take longer than the time kept for it.
    #[error("queue timeout ({queue_timeout:?}) must not be longer than the recording margin ({recording_margin:?})")]
    RecordingOutlivesMargin {
        /// The queue timeout.
        queue_timeout: Duration,
        /// The recording margin.
        recording_margin: Duration,
    },
    /// A shutdown would abort attempts that are still within their send timeout.
    #[error("shutdown deadline ({shutdown_deadline:?}) must not be shorter than the send timeout ({send_timeout:?})")]
    ShutdownCutsSends {
        /// The shutdown deadline.
        shutdown_deadline: Duration,
        /// The send timeout.
        send_timeout: Duration,
    },
    /// A retry could be scheduled past the channel's maximum age.
    #[error("backoff cap ({cap:?}) must not be longer than the maximum age of channel {channel} ({max_age:?})")]
    BackoffOutlivesMaxAge {
        /// The backoff's cap.
        cap: Duration,
        /// The channel's name.
        channel: String,
        /// The channel's maximum age.
        max_age: Duration,
    },
    /// The backoff's first bound is above its cap.
    #[error("first backoff ({first:?}) must not be longer than the backoff cap ({cap:?})")]
    BackoffStartsAboveCap {
        /// The first bound.
        first: Duration,
        /// The cap.
        cap: Duration,
    },
    /// The setting must be longer than zero.
    #[error("{setting} must be longer than zero")]
    Zero {
        /// The setting's name.
        setting: &'static str,
    },
    /// Two channels have the same name.
    #[error("channel {channel} is registered twice")]
    DuplicateChannel {
        /// The name that is used twice.
        channel: String,
    },
}

impl EngineConfig {
    /// Checks all settings but the channels' maximum ages.
    pub(crate) fn check_timing(&self) -> Result<(), ConfigError> {
        for (setting, value) in [
            ("lease", self.lease),
            ("send timeout", self.send_timeout),
            ("recording margin", self.recording_margin),
            ("queue timeout", self.queue_timeout),
            ("cleanup timeout", self.cleanup_timeout),
            ("poll interval", self.poll_interval),
            ("first backoff", self.backoff.first),
            ("cleanup interval", self.cleanup_interval),
            ("gauge interval", self.gauge_interval),
            ("audit interval", self.audit_interval),
            ("restart window", self.restart_intensity.within),
            ("first restart wait", self.restart_intensity.first_wait),
        ] {
            if value.is_zero() {
                return Err(ConfigError::Zero { setting });
            }
        }

        let Self { lease, send_timeout, recording_margin, queue_timeout, shutdown_deadline, .. } = *self;
        if send_timeout.saturating_add(recording_margin) >= lease {
            return Err(ConfigError::SendOutlivesLease { send_timeout, recording_margin, lease });
        }
        if queue_timeout > recording_margin {
            return Err(ConfigError::RecordingOutlivesMargin { queue_timeout, recording_margin });
        }
        if shutdown_deadline < send_timeout {
            return Err(ConfigError::ShutdownCutsSends { shutdown_deadline, send_timeout });
        }

        let Backoff { first, cap } = self.backoff;
        if first > cap { Err(ConfigError::BackoffStartsAboveCap { first, cap }) } else { Ok(()) }
    }

    /// Checks that no retry can be scheduled past the channel's maximum age.
    pub(crate) fn check_max_age(&self, channel: &ChannelPolicy) -> Result<(), ConfigError> {
        let cap = self.backoff.cap;
        let max_age = channel.max_age;
        if cap <= max_age {
            return Ok(());
        }
        Err(ConfigError::BackoffOutlivesMaxAge { cap, channel: channel.name.to_string(), max_age })
    }

    /// The greatest age of a lease at which an attempt may still begin.
    pub(crate) fn max_lease_age_at_start(&self) -> Duration {
        self.lease.saturating_sub(self.send_timeout).saturating_sub(self.recording_margin)
    }
}
