//! Decides how long a delivery waits after its sender died during its attempt.
//!
//! The delivery is most likely innocent, so it is sent again at once. If senders keep dying with it, it backs off. The
//! jitter then parts it from the innocent ones that died beside it. The attempt's number cannot decide this, because a
//! receiver's earlier failures say nothing about a sender's death.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::config::EngineConfig;
use crate::ids::DeliveryId;
use crate::mutex::lock;

/// This many deaths in a row cost no wait. A channel's two senders may die one after the other.
const MAX_DEATHS_WITHOUT_BACKOFF: u32 = 2;
/// Deaths are remembered for this many backoffs, because other replicas may make the next attempts.
const STREAK_RETENTION_BACKOFFS: u32 = 16;

/// The deliveries of a channel whose last attempts in this process were aborted.
#[derive(Default)]
pub(crate) struct SenderDeathTracker(Mutex<HashMap<DeliveryId, DeathStreak>>);

struct DeathStreak {
    deaths: u32,
    last: Instant,
}

impl SenderDeathTracker {
    /// Counts a death, and returns the wait before the delivery's next attempt.
    pub(crate) fn count_and_back_off(&self, delivery: DeliveryId, config: &EngineConfig) -> Duration {
        let mut streaks = lock(&self.0);
        let deaths = streaks.get(&delivery).map_or(1, |streak| streak.deaths.saturating_add(1));
        // Only before the map grows, so that a sender with many attempts does not walk it for each.
        if streaks.len() == streaks.capacity() {
            streaks.retain(|_, streak| {
                let backoffs = config.backoff.bound(streak.deaths).saturating_mul(STREAK_RETENTION_BACKOFFS);
                streak.last.elapsed() < backoffs.saturating_add(config.lease)
            });
        }
        streaks.insert(delivery, DeathStreak { deaths, last: Instant::now() });
        if deaths <= MAX_DEATHS_WITHOUT_BACKOFF {
            Duration::ZERO
        } else {
            config.backoff.wait(deaths, config.jitter.draw())
        }
    }

    /// Notes an attempt that came to its own end.
    pub(crate) fn reset_streak(&self, delivery: DeliveryId) {
        lock(&self.0).remove(&delivery);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backoff::Jitter;

    #[test]
    fn a_delivery_backs_off_from_the_third_death_in_a_row() {
        let config = EngineConfig { jitter: Jitter::from_fn(|| 0.0), ..EngineConfig::default() };
        let (deaths, delivery) = (SenderDeathTracker::default(), DeliveryId::generate());
        for _ in 0..2 {
            assert_eq!([(); 5].map(|()| deaths.count_and_back_off(delivery, &config).as_secs()), [0, 0, 40, 80, 160]);
            deaths.reset_streak(delivery);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn deliveries_that_other_replicas_finish_are_forgotten() {
        let (deaths, config) = (SenderDeathTracker::default(), EngineConfig::default());
        for _ in 0..1000 {
            deaths.count_and_back_off(DeliveryId::generate(), &config);
            tokio::time::advance(config.lease).await;
        }
        assert!(lock(&deaths.0).len() < 20);
    }
}
