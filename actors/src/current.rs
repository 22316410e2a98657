//! Finds the attempt that the calling code belongs to.
//!
//! A host's channel calls `client.post(&url, headers, body)`, which has no argument for the attempt. So the sender puts
//! the lease's [`RunningAttempt`] into a task-local, and the clients and the local waits find it there. Code that has
//! the lease uses [`Lease::running`](crate::Lease::running). A spawned task needs [`in_attempt`].

use std::cell::RefCell;

use crate::report::Report;
use crate::running::{RunningAttempt, update_report};

tokio::task_local! {
    static ATTEMPT: Scope;
}

struct Scope {
    running: Option<RunningAttempt>,
    /// If set, requests write here, and not into the attempt's report.
    own_report: Option<RefCell<Report>>,
}

/// Runs `work` as a part of the attempt.
pub fn in_attempt<F: Future>(running: &RunningAttempt, work: F) -> impl Future<Output = F::Output> + use<F> {
    ATTEMPT.scope(Scope { running: Some(running.clone()), own_report: None }, work)
}

/// The attempt that the caller is a part of.
pub fn current_attempt() -> Option<RunningAttempt> {
    ATTEMPT.try_with(|scope| scope.running.clone()).ok().flatten()
}

/// Reads or changes the report that the caller's requests write into. `None` if there is none.
pub fn with_current_report<T>(access: impl FnOnce(&mut Report) -> T) -> Option<T> {
    let in_scope = |scope: &Scope| match &scope.own_report {
        Some(report) => Some(access(&mut report.borrow_mut())),
        None => Some(update_report(scope.running.as_ref()?, access)),
    };
    ATTEMPT.try_with(in_scope).ok().flatten()
}

/// Runs requests that are not for a delivery's history, such as one to a token issuer, and returns their own report.
pub async fn with_own_report<T>(requests: impl Future<Output = T>) -> (T, Report) {
    let scope = Scope { running: current_attempt(), own_report: Some(RefCell::default()) };
    ATTEMPT.scope(scope, async { (requests.await, with_current_report(std::mem::take).unwrap_or_default()) }).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::EngineConfig;
    use crate::reason::ReplyCode;
    use crate::running::begin_test_attempt;

    #[tokio::test]
    async fn a_request_with_its_own_report_leaves_the_attempts_report_alone() {
        let running = begin_test_attempt(&EngineConfig::default());
        let respond = |code| with_current_report(|report| report.code = ReplyCode::new(code));

        let ((), own) = in_attempt(&running, async {
            respond(200);
            with_own_report(async { assert!(current_attempt().and(respond(401)).is_some()) }).await
        })
        .await;

        assert_eq!(own.code, ReplyCode::new(401));
        assert_eq!(update_report(&running, |report| report.code), ReplyCode::new(200));
    }
}
