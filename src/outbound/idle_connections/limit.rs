//! Decides how long a receiver's connections may be idle before they are used again.
//!
//! A request that crosses the receiver's close is a failed attempt, because nothing is sent twice. So an idle time
//! beyond `keep_for` needs evidence: the receiver has announced its limit, or one of its connections has stayed open
//! for longer. A NAT or a proxy that forgets connections silently shows only in a failed attempt.

use std::time::Duration;

use hyper::HeaderMap;
use tokio::time::Instant;

/// The distance to a receiver's limit. It covers a round trip, and the time until a close is noticed.
pub(super) const CLOSE_MARGIN: Duration = Duration::from_secs(1);
/// No observation sets a lower limit. A connection that ends sooner did not end because it was idle.
pub(super) const MIN_IDLE_LIMIT: Duration = Duration::from_secs(1);
/// How long a failure shortens the limit. It is long, because testing the longer limit again may cost an attempt, while
/// the shorter one costs only handshakes.
const FAILURE_RETENTION: Duration = Duration::from_secs(3600);

/// The knowledge of one receiver.
pub(super) struct IdleLimit {
    keep_for: Duration,
    /// The limit by the connections that have stayed open, and by those that the receiver has closed.
    observed: Option<Duration>,
    after_failure: Option<ShortenedLimit>,
}

#[derive(Clone, Copy)]
struct ShortenedLimit {
    limit: Duration,
    until: Instant,
}

impl IdleLimit {
    pub(super) const fn new(keep_for: Duration) -> Self {
        Self { keep_for, observed: None, after_failure: None }
    }

    /// The idle time up to which an open connection is used. The pool itself closes it before an announced limit.
    pub(super) fn usable_for(&self, is_announced: bool) -> Duration {
        self.observed.unwrap_or(if is_announced { Duration::MAX } else { self.keep_for })
    }

    /// Learns from a connection that is still open after being `idle` for so long.
    pub(super) fn observe_open(&mut self, idle: Duration, is_announced: bool) {
        let with_margin = idle.saturating_sub(CLOSE_MARGIN);
        // `keep_for` needs no margin, or an early close would never be made up for in a pool that keeps nothing longer.
        let proven = if idle >= self.keep_for { with_margin.max(self.keep_for) } else { with_margin };
        if proven > self.usable_for(is_announced) {
            self.observed = Some(proven);
        }
    }

    /// Learns from a connection that the receiver has just closed.
    pub(super) fn observe_close(&mut self, idle: Duration, is_announced: bool) {
        let limit = idle.saturating_sub(CLOSE_MARGIN).max(MIN_IDLE_LIMIT);
        if limit < self.usable_for(is_announced) {
            self.observed = Some(limit);
        }
    }

    /// Learns from a connection that seemed open after being `idle` for so long, and then brought no response.
    pub(super) fn observe_failure(&mut self, idle: Duration, now: Instant) {
        let longest = self.after_failure(now).unwrap_or(self.keep_for);
        let limit = (idle / 2).max(MIN_IDLE_LIMIT).min(longest);
        self.after_failure = Some(ShortenedLimit { limit, until: now + FAILURE_RETENTION });
    }

    /// The longest time to keep a connection, if one has failed recently.
    pub(super) fn after_failure(&self, now: Instant) -> Option<Duration> {
        self.after_failure.filter(|shortened| now < shortened.until).map(|shortened| shortened.limit)
    }
}

/// The longest time to keep a connection by `Keep-Alive: timeout=SECONDS` (RFC 2068 19.7.1.1). The parameter `max` is
/// not needed, because servers send `Connection: close` with their last response.
pub(in crate::outbound) fn announced_limit(headers: &HeaderMap) -> Option<Duration> {
    let lines = headers.get_all("keep-alive").into_iter().filter_map(|line| line.to_str().ok());
    let seconds = lines
        .flat_map(|line| line.split(','))
        .filter_map(|parameter| parameter.split_once('='))
        .filter(|(name, _)| name.trim().eq_ignore_ascii_case("timeout"))
        .filter_map(|(_, value)| value.trim().trim_matches('"').parse().ok())
        .min()?;

    let timeout = Duration::from_secs(seconds);
    Some(timeout.saturating_sub(CLOSE_MARGIN).max(timeout / 2))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_valid_timeout_of_keep_alive_counts_with_a_margin() {
        let limit = |lines: &[&str]| {
            let headers = lines.iter().map(|line| ("keep-alive".parse().unwrap(), line.parse().unwrap())).collect();
            announced_limit(&headers).map(|limit| limit.as_millis())
        };

        assert_eq!(limit(&["timeout=5, max=100"]), Some(4000));
        assert_eq!(limit(&["max=3 , Timeout = \"75\""]), Some(74_000));
        assert_eq!(limit(&["timeout=60", "timeout=1"]), Some(500));
        assert_eq!(limit(&["timeout=0"]), Some(0));
        for unusable in ["", "max=5", "timeout", "timeout=-1", "timeout=soon", "timeout=99999999999999999999"] {
            assert_eq!(limit(&[unusable]), None, "{unusable}");
        }
    }
}
