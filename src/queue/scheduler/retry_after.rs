//! Keeps a Retry-After from outlasting a delivery. One that fits is obeyed. A longer one is cut as the waits of mail are: to half of
//! the time that is left.

use std::time::Duration;

use postrider_actors::internal::{LAST_SECONDS, in_time};

use super::lane::{BETWEEN_PROBES, LONGEST_WAIT};

/// The wait of the delivery that got the answer. `wait` is the longer of its backoff and the time that was `asked` for.
pub(in crate::queue) fn wait_of_delivery(wait: Duration, asked: Duration, left: Duration) -> Duration {
    if asked > left { in_time(wait, left) } else { wait }
}

/// The wait of all deliveries of the owner, if the first of them expires after `left`.
pub(in crate::queue) fn wait_of_owner(asked: Duration, left: Duration) -> Duration {
    let asked = asked.min(LONGEST_WAIT);
    if left <= LAST_SECONDS {
        // That delivery is beyond help, but it hides the next one.
        asked.min(BETWEEN_PROBES)
    } else {
        wait_of_delivery(asked, asked + LAST_SECONDS, left)
    }
}
