//! Keeps a wait from outlasting a delivery. A backoff takes at most half of the time that is left. A Retry-After that
//! fits is obeyed, and a longer one is cut like a backoff.

use std::time::Duration;

use postrider_actors::internal::{MIN_TIME_LEFT_FOR_RETRY, cap_wait_before_expiry};

use super::lane::{MAX_OWNER_WAIT, PROBE_INTERVAL};

/// With less time left, a backoff is not cut. Each halving costs a dead receiver another try, and these would gain only
/// seconds.
const MIN_TIME_LEFT_TO_CAP_BACKOFF: Duration = Duration::from_secs(10);

/// The wait of the delivery that got the response. `wait` is the longer of its backoff and `retry_after`.
pub(in crate::queue) fn cap_delivery_wait(wait: Duration, retry_after: Duration, time_left: Duration) -> Duration {
    if retry_after > time_left {
        cap_wait_before_expiry(wait, time_left)
    } else if time_left > MIN_TIME_LEFT_TO_CAP_BACKOFF {
        cap_wait_before_expiry(wait, time_left).max(retry_after)
    } else {
        wait
    }
}

/// The wait of all deliveries of the owner, if the first of them expires after `time_left`.
pub(in crate::queue) fn cap_owner_wait(retry_after: Duration, time_left: Duration) -> Duration {
    let retry_after = retry_after.min(MAX_OWNER_WAIT);
    if time_left <= MIN_TIME_LEFT_FOR_RETRY {
        // That delivery is beyond help, but it hides the next one.
        retry_after.min(PROBE_INTERVAL)
    } else if retry_after + MIN_TIME_LEFT_FOR_RETRY > time_left {
        cap_wait_before_expiry(retry_after, time_left)
    } else {
        retry_after
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owners_retry_after_is_cut_only_if_it_would_outlast_a_delivery() {
        let time_left = Duration::from_secs(100);
        let waits =
            [10, 90, 99, 600].map(|retry_after| cap_owner_wait(Duration::from_secs(retry_after), time_left).as_secs());
        assert_eq!(waits, [10, 90, 50, 50]);
    }
}
