//! Decides when a child that ended is restarted. The supervisor calls this and applies the result.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::config::RestartIntensity;

/// The decision after one end of a child.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RestartDecision {
    /// The wait before the restart.
    pub(crate) wait: Duration,
    /// The child ended more often than the intensity allows, so it counts as down until the restart.
    pub(crate) past_limit: bool,
}

/// The recent ends of one child, within the window of the intensity.
#[derive(Debug, Default)]
pub(crate) struct RestartWindow(VecDeque<Instant>);

impl RestartWindow {
    /// Counts an end of the child, now, and decides on its restart.
    pub(crate) fn on_exit(&mut self, intensity: &RestartIntensity) -> RestartDecision {
        let now = Instant::now();
        self.0.retain(|at| now.duration_since(*at) < intensity.within);
        self.0.push_back(now);
        let in_window = u32::try_from(self.0.len()).unwrap_or(u32::MAX);
        if in_window > intensity.restarts {
            // Keep only the newest ends, so that the list stays bounded.
            self.0.pop_front();
            return RestartDecision { wait: intensity.cap, past_limit: true };
        }
        let doublings = in_window.saturating_sub(1).min(31);
        let wait = intensity.first_wait.saturating_mul(1 << doublings).min(intensity.cap);
        RestartDecision { wait, past_limit: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_wait_doubles_and_past_the_limit_stays_at_the_cap_until_the_window_is_quiet() {
        let intensity = RestartIntensity::default();
        let mut window = RestartWindow::default();
        let waits: Vec<_> = (0..7).map(|_| window.on_exit(&intensity)).collect();
        let millis: Vec<_> = waits.iter().map(|restart| restart.wait.as_millis()).collect();
        assert_eq!(millis, [20, 40, 80, 160, 320, 10_000, 10_000]);
        assert_eq!(waits.iter().filter(|restart| restart.past_limit).count(), 2);

        // The child keeps ending once per cap for longer than the window, so it stays past the limit.
        for _ in 0..20 {
            tokio::time::advance(intensity.cap).await;
            assert_eq!(window.on_exit(&intensity), RestartDecision { wait: intensity.cap, past_limit: true });
        }

        tokio::time::advance(intensity.within).await;
        assert_eq!(window.on_exit(&intensity), RestartDecision { wait: intensity.first_wait, past_limit: false });
    }
}
