//! Claims in a channel whose owners are people, who may be waiting for a message.
//!
//! - A person's deliveries begin in the order of their recording. `postrider.is_next` has the rule.
//! - In a backlog, every second claim serves the people whose deliveries came last. So they pass a batch, and nothing starves.
//! - Only a few deliveries with a large body are under way. The others stay in the database, and take neither slots nor memory.
//!   A claim without room for them has a cursor of its own, so that it does not read them again and again.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, ClaimToken};

/// A body with more bytes is large. The first byte is not content.
pub(in crate::queue) const LARGE: i32 = (1 << 20) + 1;
/// No further large body begins while this many are under way, or this many bytes of them.
const MOST_LARGE: usize = 4;
const MOST_BYTES: i64 = 24 << 20;

/// The owners that a claim serves first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::queue) enum Prefer {
    LongestWaiting,
    Latest,
}

/// The channels of this process whose owners are people.
#[derive(Debug, Default)]
pub(in crate::queue) struct People(Mutex<HashMap<ChannelName, Line>>);

#[derive(Debug)]
pub(in crate::queue) struct Line {
    most_large: usize,
    prefer: Prefer,
    /// A search for the latest slows down as finished deliveries gather there. It then rests for as long as it took.
    rests_until: Instant,
    attempts: HashMap<ClaimToken, Attempt>,
    freed: Freed,
}

/// The places from which deliveries may have waited for an attempt that has ended.
#[derive(Debug, Default)]
pub(super) struct Freed {
    pub(super) any: Option<DateTime<Utc>>,
    /// A small delivery never waits for a large one.
    pub(super) small: Option<DateTime<Utc>>,
}

#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) ready_at: DateTime<Utc>,
    pub(super) body_bytes: i32,
    /// An attempt without an outcome counts until then.
    pub(super) lease_ends: Instant,
    /// The time of the claim, by the database's clock and by this process's.
    pub(super) claimed_at: (DateTime<Utc>, Instant),
    /// The time from then until the delivery expires.
    pub(super) left: Option<Duration>,
    pub(super) was_unanswered: bool,
}

impl People {
    pub(in crate::queue) fn add(&self, channel: &ChannelName, slots: usize) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(channel.clone(), Line::new(slots));
    }

    /// Returns `None` for any other channel.
    pub(in crate::queue) fn line<T>(&self, channel: &ChannelName, with: impl FnOnce(&mut Line) -> T) -> Option<T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get_mut(channel).map(with)
    }
}

impl Line {
    /// Large bodies leave at least one of the `slots` to other deliveries.
    fn new(slots: usize) -> Self {
        Self {
            most_large: slots.saturating_sub(1).clamp(1, MOST_LARGE),
            prefer: Prefer::LongestWaiting,
            rests_until: Instant::now(),
            attempts: HashMap::new(),
            freed: Freed::default(),
        }
    }

    pub(super) fn prefers(&self, now: Instant) -> Prefer {
        if self.rests_until <= now { self.prefer } else { Prefer::LongestWaiting }
    }

    /// Notes a claim that `began` then. If it `is_full`, it has probably left a backlog.
    pub(super) fn claimed(&mut self, preferred: Prefer, began: Instant, is_full: bool) {
        self.prefer = Prefer::LongestWaiting;
        match preferred {
            Prefer::Latest => self.rests_until = Instant::now() + began.elapsed(),
            Prefer::LongestWaiting if is_full => self.prefer = Prefer::Latest,
            Prefer::LongestWaiting => {}
        }
    }

    pub(super) fn has_room_for_large(&mut self, now: Instant) -> bool {
        self.attempts.retain(|_, attempt| attempt.lease_ends > now);
        let large = self.attempts.values().map(|attempt| attempt.body_bytes).filter(|bytes| *bytes > LARGE);
        large.clone().count() < self.most_large && large.map(i64::from).sum::<i64>() < MOST_BYTES
    }

    pub(super) fn begin(&mut self, attempts: impl Iterator<Item = (ClaimToken, Attempt)>) {
        self.attempts.extend(attempts);
    }

    pub(super) fn attempt(&self, token: ClaimToken) -> Option<&Attempt> {
        self.attempts.get(&token)
    }

    pub(super) fn renew(&mut self, token: ClaimToken, lease: Duration) {
        if let Some(attempt) = self.attempts.get_mut(&token) {
            attempt.lease_ends = attempt.lease_ends.max(Instant::now() + lease);
        }
    }

    pub(in crate::queue) fn end(&mut self, tokens: impl Iterator<Item = ClaimToken>) {
        for ended in tokens.filter_map(|token| self.attempts.remove(&token)) {
            let earlier = |known: Option<DateTime<Utc>>| known.into_iter().chain([ended.ready_at]).min();
            self.freed.any = earlier(self.freed.any);
            if ended.body_bytes <= LARGE {
                self.freed.small = earlier(self.freed.small);
            }
        }
    }

    /// The places that the cursors must go back to, because attempts have ended since the last call.
    pub(super) fn take_freed(&mut self) -> Freed {
        std::mem::take(&mut self.freed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_secs(3600);

    /// Begins attempts with bodies of this size while there is room, 10 at most.
    fn fill(line: &mut Line, body_bytes: i32, now: Instant) -> Vec<ClaimToken> {
        let mut tokens = Vec::new();
        while tokens.len() < 10 && line.has_room_for_large(now) {
            let token = ClaimToken::from_uuid(uuid::Uuid::new_v4());
            line.begin(std::iter::once((
                token,
                Attempt {
                    ready_at: DateTime::UNIX_EPOCH,
                    body_bytes,
                    lease_ends: now + LEASE,
                    claimed_at: (DateTime::UNIX_EPOCH, now),
                    left: None,
                    was_unanswered: false,
                },
            )));
            tokens.push(token);
        }
        tokens
    }

    #[test]
    fn large_bodies_are_limited_by_their_number_their_bytes_and_the_slots() {
        for (slots, bytes, most) in [(32, LARGE, 10), (32, LARGE + 1, 4), (32, 16 << 20, 2), (2, LARGE + 1, 1)] {
            assert_eq!(fill(&mut Line::new(slots), bytes, Instant::now()).len(), most, "{slots} slots, {bytes} bytes");
        }
    }

    #[test]
    fn a_large_body_counts_until_its_attempt_or_its_renewed_lease_ends() {
        let (line, now) = (&mut Line::new(32), Instant::now());
        let tokens = fill(line, LARGE + 1, now);
        line.end(std::iter::once(tokens[0]));
        assert_eq!(fill(line, LARGE + 1, now).len(), 1);
        line.renew(tokens[1], 2 * LEASE);
        assert_eq!(fill(line, LARGE + 1, now + LEASE).len(), 3);
    }
}
