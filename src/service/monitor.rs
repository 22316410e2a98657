//! Pings a monitor such as Healthchecks or Uptime Kuma while resets and logouts are being delivered.
//!
//! A dead process cannot report itself, so silence is the alarm. Each ping needs a fresh verdict of the gauge actor, so
//! a lost database and a stuck actor end in silence too. No message has the URL, because it is a secret.

use std::time::Duration;

use postrider_actors::Reason;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::model::diagnosis::Severity;
use crate::outbound::{Destination, HttpsClient};

/// Ends a ping well before the next verdict, whatever the send timeout is.
const PING_TIMEOUT: Duration = Duration::from_secs(10);
/// Verdicts come in quick succession while the gauge actor retries a count, and Healthchecks takes five pings a minute.
const MIN_PING_INTERVAL: Duration = Duration::from_secs(15);

pub(super) struct Monitor {
    pub(super) client: HttpsClient,
    pub(super) destination: Destination,
}

impl Monitor {
    pub(super) async fn run(self, mut verdicts: watch::Receiver<Option<Severity>>) {
        let mut last_ping: Option<Instant> = None;
        let mut was_critical = false;
        let mut was_failing = false;
        // The first verdict may have come before the subscription.
        verdicts.mark_changed();
        while verdicts.changed().await.is_ok() {
            let Some(severity) = *verdicts.borrow_and_update() else { continue };
            let is_critical = severity == Severity::Critical;
            if is_critical != was_critical {
                log_verdict(is_critical);
            }
            was_critical = is_critical;
            if is_critical || last_ping.is_some_and(|at| at.elapsed() < MIN_PING_INTERVAL) {
                continue;
            }
            last_ping = Some(Instant::now());
            let failure = self.ping().await.err();
            if failure.is_some() != was_failing {
                log_ping(failure);
            }
            was_failing = failure.is_some();
        }
    }

    async fn ping(&self) -> Result<(), Reason> {
        let status = self.client.get_status(&self.destination, PING_TIMEOUT).await?;
        if (200..300).contains(&status.get()) { Ok(()) } else { Err(Reason::Code(status)) }
    }
}

fn log_verdict(is_critical: bool) {
    if is_critical {
        let next = "`postrider deliveries summary` shows the cause. If it says that no replica is running, the \
                    database refuses this replica's writes";
        tracing::warn!(
            next,
            "the monitor gets no pings, because resets or logouts cannot be delivered, or the database was restored"
        );
    } else {
        tracing::info!("the monitor gets pings again");
    }
}

fn log_ping(failure: Option<Reason>) {
    let Some(reason) = failure else {
        tracing::info!("the monitor accepts pings again");
        return;
    };
    let next = match reason {
        Reason::RefusedDestination => {
            "its address is not public: name its network in POSTRIDER_PRIVATE_NETWORKS, or this machine's in \
             --allow-network-for-tests-and-demos"
        }
        Reason::Tls => "if no public authority issued its certificate, set POSTRIDER_EXTRA_ROOTS",
        _ => "check the monitor and POSTRIDER_MONITOR_URL",
    };
    tracing::warn!(%reason, next, "cannot ping the monitor, so it may report an outage; deliveries are not affected");
}
