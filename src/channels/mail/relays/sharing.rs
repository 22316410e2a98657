//! Exchanges requests with the other replicas, for a connection or for priority at a relay. Closes connections of this
//! replica if another replica needs them.
//!
//! A replica that sends nothing may still occupy all of a relay's connections, so a background task does this work. The
//! task ends when the last connection closes, or at an error. The next attempt starts the task again, and no attempt
//! waits for the task.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::budget::{REPLICA_POLL_INTERVAL, RelayBudget};
use super::config::ConnectionLimits;
use super::line::Line;
use super::pool::{Pool, PooledConnection};
use super::relay::Relay;
use super::session::RelaySession;
use super::timing::ChannelSlots;
use crate::model::mutex::IgnorePoison;
use crate::queue::Reads;

pub(super) type ConnectionLine = Line<PooledConnection<RelaySession>>;

/// The budgets, the lines and the kept connections, by the relay's position.
pub(super) struct ReplicaCoordinator {
    pub(super) budgets: Vec<RelayBudget>,
    lines: Mutex<HashMap<(ChannelSlots, usize), Arc<ConnectionLine>>>,
    pub(super) pool: Pool<RelaySession>,
    task: Mutex<Option<JoinHandle<()>>>,
}

/// The names under which replicas share the budgets. A name has no login, so further accounts at the same server get a
/// number.
pub(super) fn budget_names(relays: &[Relay]) -> Vec<String> {
    let names: Vec<String> = relays.iter().map(Relay::to_string).collect();
    let numbered = names.iter().enumerate().map(|(index, name)| {
        let earlier = names[..index].iter().filter(|other| *other == name).count();
        if earlier == 0 { name.clone() } else { format!("{name} {}", earlier + 1) }
    });
    numbered.collect()
}

impl ReplicaCoordinator {
    pub(super) fn new(budget_names: Vec<String>, limits: ConnectionLimits) -> Self {
        let pool = Pool::new(limits, budget_names.len());
        Self {
            budgets: budget_names.into_iter().map(RelayBudget::new).collect(),
            lines: Mutex::default(),
            pool,
            task: Mutex::default(),
        }
    }

    pub(super) fn line(&self, slots: ChannelSlots, relay: usize) -> Arc<ConnectionLine> {
        let mut lines = self.lines.locked();
        Arc::clone(lines.entry((slots, relay)).or_insert_with(|| Arc::new(Line::new(slots.count))))
    }

    pub(super) fn ensure_polling(self: &Arc<Self>, reads: &Reads) {
        let mut task = self.task.locked();
        if task.as_ref().is_none_or(JoinHandle::is_finished) {
            *task = Some(tokio::spawn(run_poll_loop(Arc::downgrade(self), reads.clone())));
        }
    }

    /// Returns whether there is a reason to poll again.
    async fn poll_requests(&self, relay: usize, reads: &Reads) -> bool {
        let budget = &self.budgets[relay];
        let pool = &self.pool;
        let own = budget.admission().requests.own_requests(Instant::now());
        if !budget.admission().is_in_use() && pool.idle_count(relay) == 0 && own == Default::default() {
            return false;
        }
        let Ok(requests) = budget.shared.exchange_requests(reads, own).await else {
            return budget.admission().is_in_use();
        };
        let spare = budget.update_and_notify(|admission, now| {
            admission.apply_replica_requests(requests, pool.idle_count(relay), now)
        });
        for connection in pool.evict(relay, spare) {
            connection.quit().await;
        }
        true
    }
}

async fn run_poll_loop(coordinator: Weak<ReplicaCoordinator>, reads: Reads) {
    let mut goes_on = true;
    while std::mem::take(&mut goes_on) {
        sleep(REPLICA_POLL_INTERVAL).await;
        let Some(coordinator) = coordinator.upgrade() else { return };
        for relay in 0..coordinator.budgets.len() {
            goes_on |= coordinator.poll_requests(relay, &reads).await;
        }
    }
}
