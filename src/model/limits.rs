//! Limits on the attempts of one owner and of a whole channel.

use std::num::NonZeroU32;

/// The defaults of the HTTP API. The settings have them also without that feature.
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) mod of_api {
    use std::num::NonZeroU32;

    pub(crate) const DEFAULT_REQUESTS_PER_SECOND: NonZeroU32 = NonZeroU32::new(100).unwrap();
    pub(crate) const DEFAULT_MAX_ENDPOINTS_PER_CUSTOMER: NonZeroU32 = NonZeroU32::new(100).unwrap();
}

/// Limits of a channel, counted over all replicas. None is set by default.
///
/// ```
/// use postrider::Limits;
///
/// let limits = Limits { owner_in_flight: std::num::NonZeroU32::new(4), ..Limits::default() };
/// # let _ = limits;
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Limits {
    /// The most attempts of one owner at once. If this or [`owner_per_second`](Self::owner_per_second) is set, owners
    /// take turns, however many deliveries each has pending.
    pub owner_in_flight: Option<NonZeroU32>,
    /// The most attempts of one owner that begin in a second.
    pub owner_per_second: Option<NonZeroU32>,
    /// The most attempts of the whole channel that begin in a second.
    pub channel_per_second: Option<NonZeroU32>,
    /// Holds an owner automatically after this many attempts in a row that ended with a retry. Faults of this
    /// process, such as a missing key, do not count. One delivery at a time then tests whether the receiver is well
    /// again, first after a minute, later at most an hour apart. A success releases the owner. The held deliveries go
    /// on ageing.
    pub hold_after: Option<NonZeroU32>,
}

impl Limits {
    /// Whether owners take turns.
    pub(crate) const fn has_owner_limit(&self) -> bool {
        self.owner_in_flight.is_some() || self.owner_per_second.is_some()
    }
}
