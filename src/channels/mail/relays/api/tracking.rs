//! Click tracking rewrites the link of a password reset, so a request overrides the account's setting. At Amazon SES,
//! that needs a permission which the usual key lacks. This file remembers the relays that take mail only without it.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::channels::mail::relays::relay::Relay;
use crate::model::mutex::IgnorePoison;

/// The override is tried again after this time, because the key may have got the permission.
const DENIAL_RETENTION: Duration = Duration::from_secs(600);

/// Each relay with the time of its last denial. A reload makes a new list.
#[derive(Default)]
pub(in crate::channels::mail::relays) struct DeniedTrackingOverrides {
    relays: Mutex<Vec<(Relay, Instant)>>,
}

impl DeniedTrackingOverrides {
    pub(super) fn contains(&self, relay: &Relay) -> bool {
        self.relays.locked().iter().any(|(denied, at)| denied == relay && at.elapsed() < DENIAL_RETENTION)
    }

    /// Warns only once, however often the denial is repeated.
    pub(super) fn insert_and_warn(&self, relay: &Relay) {
        let mut relays = self.relays.locked();
        if let Some((_, denied_at)) = relays.iter_mut().find(|(denied, _)| denied == relay) {
            *denied_at = Instant::now();
            return;
        }
        relays.push((relay.clone(), Instant::now()));
        drop(relays);

        tracing::warn!(
            %relay,
            "mail is sent without turning click tracking off, because the key may not do that. If tracking is on at \
             Amazon SES, it rewrites the links of password resets. In that case, allow the key \
             ses:ApplyTrackingConfigurationOverrides on the resource *"
        );
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_override_is_tried_again_ten_minutes_after_each_denial() {
        let relay = Relay::parse("smtp://127.0.0.1:25").unwrap();
        let denials = DeniedTrackingOverrides::default();
        for _ in 0..2 {
            denials.insert_and_warn(&relay);
            tokio::time::advance(Duration::from_secs(599)).await;
            assert!(denials.contains(&relay));

            tokio::time::advance(Duration::from_secs(1)).await;
            assert!(!denials.contains(&relay));
        }
    }
}
