//! Turns the rate that an operator has configured for a relay into the time between two messages.
//!
//! A configured rate beats a learned one if another program shares the account, if the rate is below about 10 a second,
//! or if the relay allows no bursts. Learning then causes many refusals, or reaches about half of the allowed rate.
//!
//! Below one message a second, the poll interval must stay below 5 s. Otherwise bulk mail can take the turn of a reset.

use std::num::NonZeroU32;
use std::time::Duration;

/// A minute's messages are spread over this time. A relay counts a message some time after its turn, because the
/// message may need a connection and a login first. Without the margin, a late message would be one too many in the
/// next minute.
const MINUTE_WITH_MARGIN: Duration = Duration::from_secs(65);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ConfiguredRate {
    pub(super) per_second: Option<NonZeroU32>,
    pub(super) per_minute: Option<NonZeroU32>,
}

impl ConfiguredRate {
    /// The time between two turns that keeps both limits. `None` if no rate is configured.
    pub(super) fn interval(self) -> Option<Duration> {
        let by_second = self.per_second.map(|limit| Duration::from_secs(1) / limit.get());
        let by_minute = self.per_minute.map(|limit| MINUTE_WITH_MARGIN / limit.get());
        by_second.max(by_minute)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn interval(per_second: u32, per_minute: u32) -> Option<Duration> {
        ConfiguredRate { per_second: NonZeroU32::new(per_second), per_minute: NonZeroU32::new(per_minute) }.interval()
    }

    #[test]
    fn no_minute_has_a_message_too_many_even_if_its_first_is_late() {
        let first_arrives = Duration::from_secs(4);
        for limit in [1, 7, 30, 60, 1000] {
            let one_more_arrives = interval(0, limit).unwrap() * limit;
            assert!(one_more_arrives - first_arrives > Duration::from_secs(60), "{limit} a minute");
        }
    }

    #[test]
    fn the_slower_of_two_rates_counts() {
        assert_eq!(interval(10, 13), Some(Duration::from_secs(5)));
        assert_eq!(interval(10, 6000), Some(Duration::from_millis(100)));
        assert_eq!(interval(0, 0), None);
    }
}
