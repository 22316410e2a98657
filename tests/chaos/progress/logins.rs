//! The host that logs in. Each login records a webhook for one of the plan's endpoints, so it meets the locks of the
//! replicas and of the operator.

use std::time::Duration;

use async_trait::async_trait;
use postrider::channels::webhook;
use serde_json::json;
use sqlx::PgConnection;
use uuid::Uuid;

use super::fixture::ProgressFixture;
use super::history::Message;
use super::plan::{Kind, TRAFFIC};
use crate::logins::OTHER_HOST;
use support::logins::{Excuse, Failure, Logins, Records, Settings};

/// Few enough logins that a slow, ordered endpoint keeps up with them.
const WORK: Duration = Duration::from_millis(250);

/// Logs in for as long as the other hosts record, and adds the messages and the verdict to the history.
pub async fn log_in(world: &ProgressFixture) {
    let role = world.pool.connect_options().get_username().to_owned();
    let settings = Settings { work: WORK, ..Settings::new(world.superuser.clone(), &role) };
    let endpoints = Endpoints(world.plan.of_kind(Kind::Endpoint));
    let logins = Logins::start(settings, endpoints.clone()).await;
    logins.excuse(Excuse::LocksOf(OTHER_HOST));
    world.log.until(TRAFFIC).await;
    let verdict = logins.stop().await;

    let mut history = world.history.borrow_mut();
    history.host = verdict;
    for login in logins.seen().logins.iter().filter(|login| login.is_committed) {
        let receiver = endpoints.of(login.number);
        let key = world.plan.receivers[receiver].is_ordered.then_some(0);
        let commit = world.log.at(login.during.start + WORK)..world.log.at(login.during.end);
        history.messages.push(Message { receiver, mark: mark(login.number), key, commit });
    }
}

/// The numbers of the receivers that are endpoints. They get the logins in turn.
#[derive(Clone)]
struct Endpoints(Vec<usize>);

impl Endpoints {
    fn of(&self, login: i64) -> usize {
        self.0[login as usize % self.0.len()]
    }
}

fn mark(login: i64) -> Uuid {
    Uuid::from_u128(login as u128)
}

#[async_trait]
impl Records for Endpoints {
    async fn record(&self, connection: &mut PgConnection, number: i64) -> Result<(), Failure> {
        let data = json!({ "mark": mark(number), "generation": 1 });
        webhook::send(connection, &self.of(number).to_string(), "user.login", &data).await?;
        Ok(())
    }
}
