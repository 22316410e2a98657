//! Time limits and clocks that keep the machine's speed out of a verdict.

use std::cell::Cell;
use std::time::Duration;

use postrider::channels::mail::smtp::{Relay, SmtpConfig, StageTimeouts};
use postrider_actors::{Backoff, EngineConfig};
use tokio::runtime::{Handle, RuntimeFlavor};

use support::outbound::NEVER;

/// An engine that retries soon, and whose time limits no test reaches.
pub fn patient_engine() -> EngineConfig {
    let soon = Duration::from_millis(50);
    EngineConfig {
        lease: 3 * NEVER,
        send_timeout: NEVER,
        recording_margin: NEVER,
        queue_timeout: NEVER,
        shutdown_deadline: NEVER,
        backoff: Backoff { first: soon, cap: soon },
        poll_interval: soon,
        ..EngineConfig::default()
    }
}

/// Settings for a relay, with time limits that no test reaches.
pub fn patient_smtp(relay: Relay) -> SmtpConfig {
    let stage_timeouts = StageTimeouts { connect: NEVER, tls: NEVER, reply: NEVER };
    SmtpConfig { total_timeout: NEVER, stage_timeouts, ..SmtpConfig::new(vec![relay], "sender.example") }
}

/// Moves tokio's clock forward, and lets it run on in real time.
pub async fn skip(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

thread_local! {
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
}

/// Ends with the test's runtime, because the thread may run another test afterwards.
struct Simulation;

impl Drop for Simulation {
    fn drop(&mut self) {
        IS_SIMULATED.set(false);
    }
}

/// For the rest of the test, tokio's clock moves only in small steps, and only when no task can run. Computing and
/// waiting for a processor then take no time. All peers must be tasks of the test, so this does not suit a database.
///
/// A runtime with several threads keeps the real clock, because tokio cannot pause it.
pub fn simulate() {
    if Handle::current().runtime_flavor() != RuntimeFlavor::CurrentThread || IS_SIMULATED.replace(true) {
        return;
    }
    tokio::time::pause();
    let simulation = Simulation;
    tokio::spawn(async move {
        let _simulation = simulation;
        loop {
            // The clock stands still during a blocking task, so the kernel can deliver the bytes that are under way.
            let _ = tokio::task::spawn_blocking(|| std::thread::sleep(Duration::from_millis(1))).await;
            // A paused clock jumps to the next timer. This one keeps it from jumping to a deadline.
            tokio::time::sleep(Duration::from_millis(4)).await;
        }
    });
}
