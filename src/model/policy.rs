//! The policy of a channel: name, maximum age, limits, backoff, send timeout, slots and error kinds. A channel returns
//! it when it is registered.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::time::Duration;

use postrider_actors::{Backoff, ChannelName, ChannelTiming, ErrorKind};

use crate::model::directory::DirectoryTables;
use crate::model::limits::Limits;
use crate::model::service::{ChannelServingState, SharedSetting};

/// The built-in channels whose owners are people, for code that has only a connection. The database stores no policies.
pub(crate) const MAIL_CHANNELS: &[&str] = &[super::names::EMAIL, super::names::ANNOUNCEMENT];

/// In these channels, a failure leaves its ordering key. Cleanup needs the list also in a process that does not serve
/// them. The trigger `deliveries_detach_failure` has the same list.
pub(crate) const DETACHING_CHANNELS: &[&str] = &[super::names::SCIM, super::names::SSF_PUSH];

/// In these channels, a new delivery wakes the head of its key. `postrider.sends_current_state` has the same list.
pub(crate) const WAKING_CHANNELS: &[&str] = &[super::names::SCIM];

pub(crate) const SIMPLE_CHANNEL_OWNER: &str = "provider";

/// A channel's name and the rules that its deliveries follow.
///
/// ```
/// use std::time::Duration;
/// use postrider::ChannelPolicy;
/// use postrider::actors::Backoff;
///
/// let backoff = Backoff { first: Duration::from_secs(1), cap: Duration::from_secs(60) };
/// let policy = ChannelPolicy::named("sms").with_max_age(Duration::from_secs(600)).with_backoff(backoff);
/// assert_eq!(policy.name().as_str(), "sms");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelPolicy {
    name: ChannelName,
    max_age: Duration,
    limits: Limits,
    timing: ChannelTiming,
    errors: &'static [ErrorKind],
    /// The kinds that a simple channel reports beside those of its host.
    built_in_errors: &'static [ErrorKind],
    service: ChannelServingState,
    default_slots_per_sender: NonZeroUsize,
    extra_slots_per_sender: usize,
    can_exceed_slots: bool,
    has_adaptive_limits: bool,
    is_mail: bool,
    has_one_provider: bool,
    receiver_version_sql: Option<&'static str>,
}

impl ChannelPolicy {
    /// The default maximum age: a day.
    pub const DEFAULT_MAX_AGE: Duration = Duration::from_secs(24 * 3600);

    /// A policy with a maximum age of a day, no limits, and the backoff and send timeout of the
    /// [`EngineConfig`](postrider_actors::EngineConfig).
    pub fn new(name: ChannelName) -> Self {
        let limits = Limits::default();
        let timing = ChannelTiming::default();
        Self {
            name,
            max_age: Self::DEFAULT_MAX_AGE,
            limits,
            timing,
            errors: &[],
            built_in_errors: &[],
            service: ChannelServingState::default(),
            default_slots_per_sender: NonZeroUsize::MIN,
            extra_slots_per_sender: 0,
            can_exceed_slots: false,
            has_adaptive_limits: false,
            is_mail: false,
            has_one_provider: false,
            receiver_version_sql: None,
        }
    }

    /// Like [`ChannelPolicy::new`], for a name that is a constant in the source code.
    ///
    /// # Panics
    /// If `name` is not a [`ChannelName`]. To use a name from elsewhere, parse it and call [`ChannelPolicy::new`].
    #[track_caller]
    pub fn named(name: &'static str) -> Self {
        Self::new(super::names::parse_channel_name(name))
    }

    /// Sets the maximum age, counted from creation or the last operator retry. An older delivery fails without a send.
    /// The engine's backoff is cut to this age.
    pub fn with_max_age(self, max_age: Duration) -> Self {
        Self { max_age, ..self }
    }

    /// Sets the limits on the attempts of the channel and of one owner in it.
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Sets the waits between attempts. The cap must not be longer than the maximum age.
    pub fn with_backoff(mut self, backoff: Backoff) -> Self {
        self.timing.backoff = Some(backoff);
        self
    }

    /// Sets the time limit of one attempt. Together with the engine's recording margin it must be shorter than the
    /// lease.
    pub fn with_send_timeout(mut self, send_timeout: Duration) -> Self {
        self.timing.send_timeout = Some(send_timeout);
        self
    }

    /// Makes this process send nothing in the channel: its deliveries wait. For a copy of production that must not
    /// reach real people.
    pub fn without_sending(mut self) -> Self {
        self.service.is_off = true;
        self
    }

    /// Names the thing without which this process cannot send. Once a process that can has run on the database, this
    /// one claims nothing, unless it `drops` the deliveries.
    pub(crate) fn with_missing_setting(mut self, what: &str, drops: bool) -> Self {
        (self.service.lacks, self.service.drops) = (Some(what.to_owned()), drops);
        self
    }

    /// Makes this process claim nothing in the channel, because it lacks the key that `what` names.
    #[cfg(feature = "embed")]
    pub(crate) fn with_wrong_key(mut self, what: &str) -> Self {
        self.service.has_wrong_key = true;
        self.with_missing_setting(what, false)
    }

    /// Tells other processes whose tables this one reads when it sends. `None` if it reads no directory.
    pub(crate) fn with_directory_tables(mut self, tables: Option<DirectoryTables>) -> Self {
        self.service.reads_host_tables = tables == Some(DirectoryTables::Host);
        self.service.has_directory = tables.is_some();
        self
    }

    /// Adds settings that other processes of the channel compare with theirs.
    pub(crate) fn with_shared_settings(mut self, settings: impl IntoIterator<Item = SharedSetting>) -> Self {
        self.service.settings.extend(settings);
        self
    }

    /// Tells the channel's SQL function what this process can send.
    pub(crate) fn with_offers(mut self, offers: BTreeMap<String, Vec<String>>) -> Self {
        self.service.offers = offers;
        self
    }

    /// Marks a mail channel, whose owners are people. Each gets their deliveries in order, and passes a backlog of
    /// others.
    pub(crate) fn for_mail(self) -> Self {
        Self { is_mail: true, ..self.with_one_provider() }
    }

    /// Says that all deliveries go to the same provider, so its outage ends for all of them at once.
    pub(crate) fn with_one_provider(self) -> Self {
        Self { has_one_provider: true, ..self }
    }

    pub(crate) fn has_one_provider(&self) -> bool {
        self.has_one_provider
    }

    /// Lets the claim evaluate this `bigint` expression for each delivery `d`, as the lease's `receiver_version`.
    pub(crate) fn with_receiver_version_sql(self, expression: &'static str) -> Self {
        Self { receiver_version_sql: Some(expression), ..self }
    }

    pub(crate) fn receiver_version_sql(&self) -> Option<&'static str> {
        self.receiver_version_sql
    }

    pub(crate) fn is_mail(&self) -> bool {
        self.is_mail
    }

    pub(crate) fn service(&self) -> &ChannelServingState {
        &self.service
    }

    /// Declares the channel's own error kinds, so that operators read their meanings in `postrider deliveries explain`
    /// and on the admin page. An attempt reports one with [`Reason::declared`](postrider_actors::Reason::declared).
    /// A deferral counts as a problem only if its kind begins with `missing_`, as for a setting that an operator must
    /// add.
    pub fn with_errors(self, errors: &'static [ErrorKind]) -> Self {
        Self { errors, ..self }
    }

    /// Gives each of the channel's two senders at least this many slots, for receivers that answer slowly. More in
    /// [`EngineConfig::slots_per_sender`](postrider_actors::EngineConfig::slots_per_sender) are used too.
    pub fn with_least_slots_per_sender(mut self, slots: NonZeroUsize) -> Self {
        self.timing.least_slots_per_sender = Some(slots);
        self.exceeding_slots(false).with_extra_slots_per_sender(0)
    }

    /// Gives each of the channel's two senders this many slots if
    /// [`EngineConfig::slots_per_sender`](postrider_actors::EngineConfig::slots_per_sender) is left at 1. They get
    /// fewer if the process may not open enough files. In a mail channel, this call and
    /// [`Self::with_least_slots_per_sender`] make the slots a fixed limit, which its own default is not.
    pub fn with_default_slots_per_sender(self, slots: NonZeroUsize) -> Self {
        Self { default_slots_per_sender: slots, ..self }.exceeding_slots(false).with_extra_slots_per_sender(0)
    }

    /// Adds slots to the default that only further servers can use, and only for small payloads. Setting the slots
    /// removes them, because a number that the host has chosen is a limit.
    pub(crate) fn with_extra_slots_per_sender(self, extra_slots_per_sender: usize) -> Self {
        Self { extra_slots_per_sender, ..self }
    }

    pub(crate) fn extra_slots_per_sender(&self) -> usize {
        self.extra_slots_per_sender
    }

    /// Sets whether attempts may give their slots away while their receiver has room. Setting the slots ends that,
    /// because a number that the host has chosen is a limit.
    pub(crate) fn exceeding_slots(self, can_exceed_slots: bool) -> Self {
        Self { can_exceed_slots, ..self }
    }

    pub(crate) fn can_exceed_slots(&self) -> bool {
        self.can_exceed_slots
    }

    /// Sets whether each owner is a receiver whose attempts at once follow its answers. It starts with 4 in each
    /// process, gets up to 64 while it answers well, and falls back when it is overloaded. While its latency stays flat
    /// and half of the slots are free, the processes share up to 384. [`Limits::owner_in_flight`] replaces both
    /// numbers, and so do all slots if the engine's number is set. Owners take turns, and those that fail share at most
    /// half of the slots. A receiver that fails every attempt gets one a second.
    pub fn with_adaptive_limits(self, adapts: bool) -> Self {
        Self { has_adaptive_limits: adapts, ..self }
    }

    /// See [`ChannelPolicy::with_default_slots_per_sender`].
    pub fn default_slots_per_sender(&self) -> NonZeroUsize {
        self.default_slots_per_sender
    }

    /// See [`ChannelPolicy::with_adaptive_limits`].
    pub fn has_adaptive_limits(&self) -> bool {
        self.has_adaptive_limits
    }

    /// See [`ChannelPolicy::without_sending`].
    pub fn sends(&self) -> bool {
        !self.service.is_off
    }

    /// The channel's name in rows, metrics and the command line.
    pub fn name(&self) -> &ChannelName {
        &self.name
    }

    /// See [`ChannelPolicy::with_max_age`].
    pub fn max_age(&self) -> Duration {
        self.max_age
    }

    /// See [`ChannelPolicy::with_limits`].
    pub fn limits(&self) -> Limits {
        self.limits
    }

    /// See [`ChannelPolicy::with_backoff`]. `None` means the engine's backoff.
    pub fn backoff(&self) -> Option<Backoff> {
        self.timing.backoff
    }

    /// See [`ChannelPolicy::with_send_timeout`]. `None` means the engine's send timeout.
    pub fn send_timeout(&self) -> Option<Duration> {
        self.timing.send_timeout
    }

    /// See [`ChannelPolicy::with_errors`].
    pub fn errors(&self) -> &'static [ErrorKind] {
        self.errors
    }

    /// See [`ChannelPolicy::with_least_slots_per_sender`]. `None` means the engine's number.
    pub fn least_slots_per_sender(&self) -> Option<NonZeroUsize> {
        self.timing.least_slots_per_sender
    }

    pub(crate) fn with_built_in_errors(self, built_in_errors: &'static [ErrorKind]) -> Self {
        Self { built_in_errors, ..self }
    }

    pub(crate) fn all_errors(&self) -> Vec<ErrorKind> {
        [self.built_in_errors, self.errors].concat()
    }

    pub(crate) fn with_name(self, name: &ChannelName) -> Self {
        Self { name: name.clone(), ..self }
    }

    /// The part of the policy that [`Engine::start`](postrider_actors::Engine::start) takes.
    pub fn for_engine(&self) -> postrider_actors::ChannelPolicy {
        let mut policy = postrider_actors::ChannelPolicy::new(self.name.clone(), self.max_age);
        policy.timing = self.timing;
        policy.timing.least_slots_per_sender =
            self.least_slots_per_sender().map(|slots| slots.saturating_add(self.extra_slots_per_sender));
        policy
    }
}

/// Gives a mail channel so few slots that a test can fill them, and lets it exceed them as it does its default.
pub fn with_exceedable_slots(policy: ChannelPolicy, slots_per_sender: NonZeroUsize) -> ChannelPolicy {
    policy.with_default_slots_per_sender(slots_per_sender).exceeding_slots(true)
}
