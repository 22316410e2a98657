//! Keeps the Retry-After of an owner from outlasting its deliveries. `actors/src/retry_wait.rs` decides the wait of the
//! delivery that got the response.

use std::time::Duration;

use postrider_actors::internal::MIN_TIME_LEFT_FOR_RETRY;

use super::lane::{MAX_OWNER_WAIT, PROBE_INTERVAL};

/// The wait of all deliveries of the owner, if the first of them expires after `time_left`.
pub(in crate::queue) fn cap_owner_wait(retry_after: Duration, time_left: Duration) -> Duration {
    let retry_after = retry_after.min(MAX_OWNER_WAIT);
    if time_left <= MIN_TIME_LEFT_FOR_RETRY {
        // That delivery is beyond help, but it hides the next one.
        retry_after.min(PROBE_INTERVAL)
    } else if retry_after + MIN_TIME_LEFT_FOR_RETRY > time_left {
        retry_after.min(time_left / 2)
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
