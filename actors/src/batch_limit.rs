//! Limits the rows of one call to the queue.
//!
//! A claim or a write that is too large for a slow database fails, and would fail again at the same size. So the next
//! call has half as many rows, and the limit grows back while calls end in time.
//!
//! Only a call that uses the limit can raise it. An idle channel still asks for full claims, but it makes no large
//! writes. So the claimer resets the limit of writes when they have caught up.

use std::time::Duration;

/// A call is quick if it takes less than one part in this many of its deadline. By default, twice that time is still
/// within the 0.7 s for which the server lets a transaction wait while its rows are in transit.
const QUICK_CALL_DIVISOR: u32 = 16;
/// After a call that was not quick, the limit grows by one part in this many.
const SLOW_GROWTH_DIVISOR: usize = 8;

/// The rows that a call asked for or wrote, and its duration.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CallSize {
    pub(crate) rows: usize,
    pub(crate) took: Duration,
}

#[derive(Debug)]
pub(crate) struct BatchLimit {
    rows: usize,
    max_rows: usize,
    deadline: Duration,
}

impl BatchLimit {
    pub(crate) const fn new(max_rows: usize, deadline: Duration) -> Self {
        Self { rows: max_rows, max_rows, deadline }
    }

    pub(crate) const fn rows(&self) -> usize {
        self.rows
    }

    pub(crate) fn observe(&mut self, call: CallSize, has_succeeded: bool) {
        let is_quick = call.took < self.deadline / QUICK_CALL_DIVISOR;
        if !has_succeeded {
            // The server's own timeouts arrive as errors or as broken connections, so only the duration tells them
            // from a refusal.
            if !is_quick {
                self.rows = call.rows.div_ceil(2);
            }
        } else if is_quick {
            self.grow_to(call.rows * 2);
        } else if call.took < self.deadline * 3 / 4 {
            self.grow_to(call.rows + call.rows.div_ceil(SLOW_GROWTH_DIVISOR));
        }
    }

    pub(crate) const fn reset(&mut self) {
        self.rows = self.max_rows;
    }

    fn grow_to(&mut self, rows: usize) {
        self.rows = self.rows.max(rows).min(self.max_rows);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit after each of `N` calls that use all of it.
    fn limits_after<const N: usize>(limit: &mut BatchLimit, millis: u64, has_succeeded: bool) -> [usize; N] {
        std::array::from_fn(|_| {
            limit.observe(CallSize { rows: limit.rows(), took: Duration::from_millis(millis) }, has_succeeded);
            limit.rows()
        })
    }

    #[test]
    fn timeouts_halve_the_limit_down_to_one_and_quick_calls_double_it() {
        let limit = &mut BatchLimit::new(24, Duration::from_secs(5));
        assert_eq!(limits_after(limit, 5000, false), [12, 6, 3, 2, 1, 1]);
        assert_eq!(limits_after(limit, 100, true), [2, 4, 8, 16, 24, 24]);
    }

    #[test]
    fn slow_calls_grow_the_limit_a_little_unless_they_are_near_their_deadline() {
        let limit = &mut BatchLimit::new(128, Duration::from_secs(5));
        assert_eq!(limits_after(limit, 5000, false), [64]);
        assert_eq!(limits_after(limit, 2000, true), [72, 81]);
        assert_eq!(limits_after(limit, 4000, true), [81]);
    }

    #[test]
    fn a_refusal_leaves_the_limit_alone() {
        assert_eq!(limits_after(&mut BatchLimit::new(24, Duration::from_secs(5)), 10, false), [24]);
    }
}
