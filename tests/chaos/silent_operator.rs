//! An operator whose network goes silent just before a commit. The command is the real program with its default timeouts,
//! and logins have no excuse for waiting for it.

use std::time::Duration;

use crate::fault::{FaultKind, Scope};
use crate::nemesis::ChaosFixture;
use crate::proxy::CommitCut;
use support::{SeededRng, program, sized};

pub async fn silence_an_operator(world: &ChaosFixture, _: &mut SeededRng) {
    cancel_reminder(world).await;
}

/// Cancels the reminder that logins need. Returns false if the command ended before its commit, as other faults can cause.
pub async fn cancel_reminder(world: &ChaosFixture) -> bool {
    let socket = world.cluster.lock().await.socket();
    let (proxy, from) = (world.size.hosting.proxy(socket).await, world.clock.now());
    proxy.arm(CommitCut::Silently);
    let cancel =
        ["deliveries", "cancel", "--channel", "email", "--yes", "--by", "chaos", "--database-url", &proxy.url()];
    tokio::select! {
        _ = program::run(&cancel) => return false,
        () = until(|| proxy.commits_cut(CommitCut::Silently) > 0) => {}
    }
    // The silence outlasts the longest wait that a login may have, so the host's verdict reports a lock that stays.
    let end = world.clock.now() + Duration::from_secs(sized(35, 3));
    until(|| proxy.has_server_ended_a_silent_session() || world.clock.now() > end).await;
    world.fault(FaultKind::OperatorSilent, Scope::Harmless, from);
    true
}

/// The future of `eventually` is not `Send`, so a nemesis cannot use it. The caller sets the deadline.
async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
