//! Hosts that record through SQL and through Rust, and sometimes roll back.

use std::time::Duration;

use postrider::channels::webhook;
use postrider::identity::directory::Notice;
use postrider::identity::{RevokedBy, Sessions, create_session, issue_code, notify, redeem_code, revoke_sessions};
use serde_json::json;
use sqlx::{AssertSqlSafe, PgConnection};
use tokio::time::sleep;
use uuid::Uuid;

use super::fixture::{Fallible, ProgressFixture};
use super::history::Message;
use super::plan::{Kind, TRAFFIC};
use super::receivers::{BEFORE_MARK, address};
use super::replicas::ISSUER;
use crate::logins::OTHER_HOST;
use support::SeededRng;

/// One transaction of a host.
struct Request {
    /// An endpoint, a mailbox, or a client. Streams hear of every logout.
    receiver: usize,
    /// The number of the account that logs out.
    person: usize,
    in_sql: bool,
    /// The time between recording and the end of the transaction.
    lingers: Duration,
    commits: bool,
}

/// Wakes the claimers after the commit.
type Hint = Box<dyn FnOnce()>;

/// Records for all receivers, with pauses.
pub async fn record_for_all(world: &ProgressFixture, mut rng: SeededRng) {
    let receivers = [Kind::Endpoint, Kind::Client, Kind::Mailbox].map(|kind| world.plan.of_kind(kind)).concat();
    while world.log.planned() < TRAFFIC {
        let receiver = receivers[rng.index(receivers.len())];
        let lingers = rng.millis_between(0, 60);
        Request::new(receiver, lingers, &mut rng).make(world).await;
        world.log.count_request();
        sleep(rng.millis_between(20, 160)).await;
    }
}

/// Records for one endpoint. With two such hosts, one always waits for the other's lock on the key.
pub async fn keep_busy(world: &ProgressFixture, receiver: usize, mut rng: SeededRng) {
    while world.log.planned() < TRAFFIC {
        Request::new(receiver, Duration::from_millis(80), &mut rng).make(world).await;
    }
}

/// Records more bulk mail at once than the relay takes.
pub async fn send_newsletter(world: &ProgressFixture, receiver: usize) {
    let marks: Vec<Uuid> = (0..support::sized(25, 80)).map(|_| Uuid::new_v4()).collect();
    let send = sqlx::query(
        "select postrider.send_mail(array[format('%s@%s.example', $1, mark)], 'News', $2 || mark, 'News', bulk => true)
           from unnest($3) as mark",
    );
    let start = world.log.now();
    send.bind(receiver.to_string()).bind(BEFORE_MARK).bind(&marks).execute(&world.pool).await.unwrap();
    let end = world.log.now();
    let messages = marks.into_iter().map(|mark| Message { receiver, mark, key: None, commit: start..end });
    world.history.borrow_mut().messages.extend(messages);
}

impl Request {
    fn new(receiver: usize, lingers: Duration, rng: &mut SeededRng) -> Self {
        Self {
            receiver,
            person: rng.index(2),
            in_sql: rng.percent_chance(50),
            lingers,
            commits: rng.percent_chance(93),
        }
    }

    async fn make(self, world: &ProgressFixture) {
        let Err(error) = self.transact(world).await else { return };
        sleep(self.lingers).await;
        // A host cannot log out of a client that is gone.
        let is_removed = world.history.borrow().receivers[self.receiver].removed_at.is_some();
        if !(is_removed && world.plan.receivers[self.receiver].kind == Kind::Client) {
            world.history.borrow_mut().errors.push(format!("recording for receiver {}: {error:?}", self.receiver));
        }
    }

    async fn transact(&self, world: &ProgressFixture) -> Fallible<()> {
        let planned = &world.plan.receivers[self.receiver];
        let mut told = vec![(self.receiver, planned.is_ordered.then_some(0))];
        // The operator shares the pool, and logins must not wait for its locks.
        let begin = AssertSqlSafe(format!("begin; set local application_name = '{OTHER_HOST}'"));
        let mut transaction = world.pool.begin_with(begin).await?;
        let (mark, hint) = match planned.kind {
            Kind::Endpoint => self.send_webhook(world, &mut transaction).await?,
            Kind::Mailbox => self.send_mail(world, &mut transaction).await?,
            Kind::Client | Kind::Stream => {
                told.extend(world.plan.of_kind(Kind::Stream).into_iter().map(|stream| (stream, Some(self.person))));
                self.log_out(world, &mut transaction).await?
            }
        };
        sleep(self.lingers).await;
        if !self.commits {
            return Ok(transaction.rollback().await?);
        }
        let start = world.log.now();
        transaction.commit().await?;
        let commit = start..world.log.now();
        hint.into_iter().for_each(|wake| wake());
        let messages = told.into_iter().map(|(receiver, key)| Message { receiver, mark, key, commit: commit.clone() });
        world.history.borrow_mut().messages.extend(messages);
        Ok(())
    }

    async fn send_webhook(
        &self,
        world: &ProgressFixture,
        connection: &mut PgConnection,
    ) -> Fallible<(Uuid, Option<Hint>)> {
        let (mark, customer) = (Uuid::new_v4(), self.receiver.to_string());
        let data = json!({ "mark": mark, "generation": world.receivers[self.receiver].generation.get() });
        if self.in_sql {
            let send = sqlx::query("select postrider.send_webhook($1, 'invoice.paid', $2)");
            send.bind(customer).bind(data).execute(connection).await?;
        } else {
            webhook::send(connection, &customer, "invoice.paid", &data).await?;
        }
        Ok((mark, None))
    }

    async fn send_mail(
        &self,
        world: &ProgressFixture,
        connection: &mut PgConnection,
    ) -> Fallible<(Uuid, Option<Hint>)> {
        let (mark, account) = (Uuid::new_v4(), &world.receivers[self.receiver].owner);
        let device = format!("{BEFORE_MARK}{mark}");
        if self.in_sql {
            let fields = json!({ "handle": "ada", "device": device, "page": ISSUER });
            let send = sqlx::query("select postrider.send_email($1, 'new_sign_in', $2, account => $3)");
            send.bind(address(self.receiver)).bind(fields).bind(account).execute(connection).await?;
            return Ok((mark, None));
        }
        let account = postrider::identity::AccountId(account.parse()?);
        let acted = notify(connection, &world.replicas[0].recorder(), account, &Notice::NewSignIn { device }).await?;
        Ok((mark, Some(Box::new(move || _ = acted.committed()))))
    }

    /// The session's id is the mark.
    async fn log_out(&self, world: &ProgressFixture, connection: &mut PgConnection) -> Fallible<(Uuid, Option<Hint>)> {
        let (account, client) = (world.people[self.person], &world.receivers[self.receiver].owner);
        if self.in_sql {
            let mark = Uuid::new_v4();
            let both = sqlx::query(
                "select postrider.log_out($1, session => $2, client => $3),
                        postrider.tell_streams('session-revoked', $1, session => $2)",
            );
            both.bind(account.0.to_string()).bind(mark.to_string()).bind(client).execute(connection).await?;
            return Ok((mark, None));
        }
        let session = create_session(connection, account).await?;
        issue_code(connection, session.0.as_bytes(), client, session).await?;
        redeem_code(connection, session.0.as_bytes()).await?;
        let recorder = world.replicas[0].recorder();
        let revoked = revoke_sessions(connection, &recorder, Sessions::One(session), RevokedBy::SignOut).await?;
        Ok((session.0, Some(Box::new(move || revoked.committed()))))
    }
}
