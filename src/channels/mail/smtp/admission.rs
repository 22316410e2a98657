//! Decides how many attempts may use a relay at once.
//!
//! One attempt opens the first connection, and those that wait for it share its failure. From then on, the connections can
//! double. If the relay refuses one beside others that work, messages queue for those. If it refuses the login, the
//! next logins come ever more rarely, so that the account is not locked.

use std::time::Duration;

use postrider_actors::Reason;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, timeout_at};

use super::judge::is_of_the_login;
use crate::model::tls_fault::TlsFault;
use crate::outbound::{last_tls_fault, note_tls_fault};

/// How long a relay's limit of connections is believed.
const LIMITED_FOR: Duration = Duration::from_secs(60);
/// The pause after the second refused login in a row. It doubles with each further one. The first may be an expired token.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const LONGEST_PAUSE: Duration = Duration::from_secs(120);
/// The wait of a message that found no connection free.
const WHILE_BUSY: Duration = Duration::from_secs(1);

/// The admission to one relay.
#[derive(Default)]
pub(super) struct Admission {
    /// Attempts are admitted first come, first served.
    line: Mutex<()>,
    state: watch::Sender<State>,
}

#[derive(Default)]
struct State {
    opening: usize,
    connected: usize,
    /// The most connections, with the refusal that showed it.
    limit: Option<(usize, Failure)>,
    /// The last try to open a connection, if it failed.
    failure: Option<Failure>,
    /// The cause of that failure, for the attempts that share it.
    tls_fault: Option<TlsFault>,
    refused_logins: u32,
}

#[derive(Clone, Copy)]
struct Failure {
    reason: Reason,
    at: Instant,
}

/// Why an attempt may not use the relay.
pub(super) enum NotAdmitted {
    /// The connection that it waited for could not be opened.
    Failed(Reason),
    /// It should come back after this time.
    Later(Reason, Duration),
}

/// The right to use or open one connection.
pub(super) struct Permit<'a> {
    state: &'a watch::Sender<State>,
    is_connected: bool,
}

impl State {
    fn limit(&self) -> Option<(usize, Failure)> {
        self.limit.filter(|(_, refusal)| refusal.at.elapsed() < LIMITED_FOR)
    }

    fn has_room(&self, idle: usize) -> bool {
        (idle > 0 || self.opening < self.connected.max(1))
            && self.limit().is_none_or(|(most, _)| self.opening + self.connected < most)
    }

    fn refusal(&self, waits_since: Instant) -> Option<NotAdmitted> {
        let Failure { reason, at } = self.failure?;
        let pause =
            self.refused_logins.checked_sub(2).map(|more| (FIRST_PAUSE * (1 << more.min(8))).min(LONGEST_PAUSE));
        match pause.and_then(|pause| pause.checked_sub(at.elapsed())) {
            Some(rest) => Some(NotAdmitted::Later(reason, rest)),
            None => (at > waits_since).then_some(NotAdmitted::Failed(reason)),
        }
    }
}

impl Admission {
    /// `idle` counts the kept connections that the attempt could take. It then waits for none that is being opened.
    pub(super) async fn admit(&self, until: Instant, idle: impl Fn() -> usize) -> Result<Permit<'_>, NotAdmitted> {
        let since = Instant::now();
        let admitted = async {
            let _first = self.line.lock().await;
            drop(
                self.state.subscribe().wait_for(|state| state.has_room(idle()) || state.refusal(since).is_some()).await,
            );
            let (refusal, tls_fault) = {
                let state = self.state.borrow();
                (state.refusal(since), state.tls_fault)
            };
            if let Some(refusal) = refusal {
                note_tls_fault(tls_fault.or_else(last_tls_fault));
                return Err(refusal);
            }
            self.state.send_modify(|state| state.opening += 1);
            Ok(Permit { state: &self.state, is_connected: false })
        };
        timeout_at(until, admitted).await.unwrap_or_else(|_| {
            let reason = self.state.borrow().limit().map_or(Reason::Timeout, |(_, refusal)| refusal.reason);
            Err(NotAdmitted::Later(reason, WHILE_BUSY))
        })
    }
}

impl Permit<'_> {
    /// Notes that the attempt has a connection, a kept one or a new one.
    pub(super) fn connected(&mut self) {
        self.is_connected = true;
        self.state.send_modify(|state| {
            (state.opening, state.connected) = (state.opening - 1, state.connected + 1);
            (state.failure, state.refused_logins) = (None, 0);
        });
    }

    /// Notes that the relay may have too many connections, counting `idle` ones in the pool. False if it has no other.
    ///
    /// The limit is one less than the relay allowed, which leaves a connection to another channel or replica.
    pub(super) fn was_one_too_many(&self, reason: Reason, idle: usize) -> bool {
        self.state.send_if_modified(|state| {
            let others = state.connected + idle - usize::from(self.is_connected);
            if others > 0 {
                state.limit = Some(((others - 1).max(1), Failure { reason, at: Instant::now() }));
            }
            others > 0
        })
    }

    /// Notes that no connection could be opened.
    pub(super) fn failed(self, reason: Reason) {
        let is_login = matches!(reason, Reason::Code(code) if is_of_the_login(code));
        self.state.send_modify(|state| {
            state.failure = Some(Failure { reason, at: Instant::now() });
            state.tls_fault = last_tls_fault().filter(|_| reason == Reason::Tls);
            state.refused_logins = if is_login { state.refused_logins.saturating_add(1) } else { 0 };
        });
    }

    /// Whether its connection is over the limit, and must be closed.
    pub(super) fn is_surplus(&self, idle: usize) -> bool {
        let state = self.state.borrow();
        state.limit().is_some_and(|(most, _)| state.connected + idle > most)
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.state
            .send_modify(|state| *(if self.is_connected { &mut state.connected } else { &mut state.opening }) -= 1);
    }
}
