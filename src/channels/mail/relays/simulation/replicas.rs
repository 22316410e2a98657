//! Postrider's replicas in a world, and a model of the table through which they make requests of each other.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use postrider_actors::Outcome;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::channels::mail::Message;
use crate::channels::mail::relays::attempt::AttemptContext;
use crate::channels::mail::relays::budget::LOOK_EVERY;
use crate::channels::mail::relays::{Relay, Smtp, SmtpConfig};

/// A row of `postrider.relay_budgets`.
#[derive(Clone)]
struct Row {
    only_urgent_until: Cell<Instant>,
    connection_wanted_until: Cell<Instant>,
}

pub(super) struct Replica {
    smtp: Smtp,
    attempt_began: Notify,
}

pub(super) fn start(replicas: usize, relays: usize) -> Vec<Rc<Replica>> {
    let row = Row { only_urgent_until: Instant::now().into(), connection_wanted_until: Instant::now().into() };
    let table: Rc<[Row]> = vec![row; relays].into();
    let url = |index| Relay::parse(&format!("smtp+plain://mill:rye@127.0.0.1:{}", index + 1)).unwrap();
    let start_one = |_| {
        let smtp = Smtp::new(SmtpConfig::new((0..relays).map(url).collect(), "client.example")).unwrap();
        let replica = Rc::new(Replica { smtp, attempt_began: Notify::new() });
        tokio::task::spawn_local(Rc::clone(&replica).share(Rc::clone(&table)));
        replica
    };
    (0..replicas).map(start_one).collect()
}

impl Replica {
    pub(super) async fn send(&self, message: &Message, attempt: &dyn AttemptContext) -> Outcome {
        self.attempt_began.notify_one();
        self.smtp.send_with(message, attempt).await
    }

    /// Does the work of the task in `sharing`, which needs a database.
    async fn share(self: Rc<Self>, table: Rc<[Row]>) {
        let mut goes_on = false;
        loop {
            if !goes_on {
                self.attempt_began.notified().await;
            }
            sleep(LOOK_EVERY).await;
            goes_on = false;
            for (relay, row) in table.iter().enumerate() {
                goes_on |= self.look(relay, row).await;
            }
        }
    }

    async fn look(&self, relay: usize, row: &Row) -> bool {
        let budget = &self.smtp.sharing.budgets[relay];
        let pool = &self.smtp.sharing.pool;
        let now = Instant::now();
        let mut requests = budget.admission().requests.own(now);
        if !budget.admission().is_in_use() && pool.idle(relay) == 0 && requests == Default::default() {
            return false;
        }
        let exchange = |until: &Cell<Instant>, own: Duration| until.replace(until.get().max(now + own)) - now;
        requests.priority = exchange(&row.only_urgent_until, requests.priority);
        requests.connection = exchange(&row.connection_wanted_until, requests.connection);
        let surplus = budget.change(|admission, now| admission.hear(requests, pool.idle(relay), now));
        for connection in pool.shed(relay, surplus) {
            connection.quit().await;
        }
        true
    }
}
