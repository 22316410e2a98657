//! Postrider's replicas in a world, and a model of the table through which they make requests of each other.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use postrider_actors::Outcome;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::channels::mail::Message;
use crate::channels::mail::relays::budget::REPLICA_POLL_INTERVAL;
use crate::channels::mail::relays::timing::AttemptContext;
use crate::channels::mail::relays::{Relay, Smtp, SmtpConfig};

/// A row of `postrider.relay_budgets`.
#[derive(Clone)]
struct RelayBudgetRow {
    only_urgent_until: Cell<Instant>,
    connection_wanted_until: Cell<Instant>,
}

pub(super) struct Replica {
    smtp: Smtp,
    attempt_began: Notify,
}

pub(super) fn start(replicas: usize, relays: usize) -> Vec<Rc<Replica>> {
    let row =
        RelayBudgetRow { only_urgent_until: Instant::now().into(), connection_wanted_until: Instant::now().into() };
    let table: Rc<[RelayBudgetRow]> = vec![row; relays].into();
    let url = |index| Relay::parse(&format!("smtp+plain://mill:rye@127.0.0.1:{}", index + 1)).unwrap();
    let start_one = |_| {
        let smtp = Smtp::new(SmtpConfig::new((0..relays).map(url).collect(), "client.example")).unwrap();
        let replica = Rc::new(Replica { smtp, attempt_began: Notify::new() });
        tokio::task::spawn_local(Rc::clone(&replica).run_poll_loop(Rc::clone(&table)));
        replica
    };
    (0..replicas).map(start_one).collect()
}

impl Replica {
    pub(super) async fn send(&self, message: &Message, attempt: &dyn AttemptContext) -> Outcome {
        self.attempt_began.notify_one();
        self.smtp.send_with_context(message, attempt).await
    }

    /// Does the work of the task in `sharing`, which needs a database.
    async fn run_poll_loop(self: Rc<Self>, table: Rc<[RelayBudgetRow]>) {
        let mut goes_on = false;
        loop {
            if !goes_on {
                self.attempt_began.notified().await;
            }
            sleep(REPLICA_POLL_INTERVAL).await;
            goes_on = false;
            for (relay, row) in table.iter().enumerate() {
                goes_on |= self.poll_requests(relay, row).await;
            }
        }
    }

    async fn poll_requests(&self, relay: usize, row: &RelayBudgetRow) -> bool {
        let budget = &self.smtp.coordinator.budgets[relay];
        let pool = &self.smtp.coordinator.pool;
        let now = Instant::now();
        let mut requests = budget.admission().requests.own_requests(now);
        if !budget.admission().is_in_use() && pool.idle_count(relay) == 0 && requests == Default::default() {
            return false;
        }
        let exchange = |until: &Cell<Instant>, own: Duration| until.replace(until.get().max(now + own)) - now;
        requests.priority = exchange(&row.only_urgent_until, requests.priority);
        requests.connection = exchange(&row.connection_wanted_until, requests.connection);
        let surplus = budget.update_and_notify(|admission, now| {
            admission.apply_replica_requests(requests, pool.idle_count(relay), now)
        });
        for connection in pool.evict(relay, surplus) {
            connection.quit().await;
        }
        true
    }
}
