//! Exchanges requests with the other replicas, for a connection or for priority at a relay. Closes connections of this replica if
//! another replica needs them.
//!
//! A replica that sends nothing may still hold all of a relay's connections, so a background task does this work. The task ends
//! when the last connection closes, or at an error. The next attempt starts the task again, and no attempt waits for the task.

use std::sync::{Arc, Mutex, Weak};

use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::budget::{Budget, LOOK_EVERY};
use super::config::ConnectionLimits;
use super::pool::Pool;
use super::relay::Relay;
use super::session::Session;
use crate::model::mutex::IgnorePoison;
use crate::queue::Reads;

/// The budgets and the kept connections, by the relay's position.
pub(super) struct Sharing {
    pub(super) budgets: Vec<Budget>,
    pub(super) pool: Pool<Session>,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Sharing {
    pub(super) fn new(relays: &[Relay], limits: ConnectionLimits) -> Self {
        // A name has no login, so further accounts at the same server get a number.
        let names: Vec<String> = relays.iter().map(Relay::to_string).collect();
        let budgets = names.iter().enumerate().map(|(index, name)| {
            let earlier = names[..index].iter().filter(|other| *other == name).count();
            Budget::new(if earlier == 0 { name.clone() } else { format!("{name} {}", earlier + 1) })
        });
        Self { budgets: budgets.collect(), pool: Pool::new(limits, relays.len()), task: Mutex::default() }
    }

    pub(super) fn start(self: &Arc<Self>, reads: &Reads) {
        let mut task = self.task.locked();
        if task.as_ref().is_none_or(JoinHandle::is_finished) {
            *task = Some(tokio::spawn(share(Arc::downgrade(self), reads.clone())));
        }
    }

    /// Returns whether there is a reason to look again.
    async fn look(&self, relay: usize, reads: &Reads) -> bool {
        let (budget, pool) = (&self.budgets[relay], &self.pool);
        let own = budget.admission().requests.own(Instant::now());
        if !budget.admission().is_in_use() && pool.idle(relay) == 0 && own == Default::default() {
            return false;
        }
        let Ok(requests) = budget.shared.exchange(reads, own).await else { return budget.admission().is_in_use() };
        let spare = budget.change(|admission, now| admission.hear(requests, pool.idle(relay), now));
        for connection in pool.shed(relay, spare) {
            connection.quit().await;
        }
        true
    }
}

async fn share(sharing: Weak<Sharing>, reads: Reads) {
    let mut goes_on = true;
    while std::mem::take(&mut goes_on) {
        sleep(LOOK_EVERY).await;
        let Some(sharing) = sharing.upgrade() else { return };
        for relay in 0..sharing.budgets.len() {
            goes_on |= sharing.look(relay, &reads).await;
        }
    }
}
