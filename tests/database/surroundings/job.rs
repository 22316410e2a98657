//! The work that Postrider must do in all of these tests.

use std::num::NonZeroU32;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use postrider::queue::{self, Effect, Operator, Reads};
use postrider::{Channel, Channels, Event, NewDelivery, Occurred, RecordError, Subsystem, SubsystemConfig};
use postrider_actors::{
    Attempted, AuditPolicy, ChannelName, ChannelPolicy, DeliveryId, Lease, Outcome, Reason, Transport,
};
use serde_json::json;
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, Connection, PgConnection};

use support::{TestDatabase, eventually};

/// Longer than anything takes, unless it is stuck.
pub const TIMEOUT: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

pub fn channel_name() -> ChannelName {
    "letters".parse().unwrap()
}

/// An event that causes letters.
#[derive(Debug, Default, serde::Serialize)]
pub struct Written(pub Vec<Letter>);

#[derive(Debug, Clone, Default, serde::Serialize)]
pub struct Letter {
    pub to: String,
    pub key: Option<String>,
    pub later: bool,
}

impl Letter {
    pub fn to(to: &str) -> Self {
        Self { to: to.to_owned(), ..Self::default() }
    }

    pub fn ordered(to: &str, key: &str) -> Self {
        Self { key: Some(key.to_owned()), ..Self::to(to) }
    }
}

impl Event for Written {
    const KIND: &'static str = "written";
}

/// A channel whose receiver notes what arrives. It refuses the first letter to "stubborn".
#[derive(Debug, Clone, Default)]
pub struct Letters {
    pub arrived: Arc<Mutex<Vec<String>>>,
}

impl Letters {
    pub fn channels(&self) -> Channels {
        Channels::new(vec![Arc::new(self.clone())]).unwrap()
    }

    pub fn arrived(&self) -> Vec<String> {
        self.arrived.lock().unwrap().clone()
    }
}

#[async_trait]
impl Channel for Letters {
    fn policy(&self) -> postrider::ChannelPolicy {
        postrider::ChannelPolicy::new(channel_name()).with_max_age(24 * HOUR)
    }

    async fn deliveries(&self, _: &mut PgConnection, event: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        let letters = event.of::<Written>().map(|written| written.0.as_slice()).unwrap_or_default();
        letters
            .iter()
            .map(|letter| {
                let delivery = NewDelivery::new("owner", &letter.to, &json!({ "text": "a ‘text’ with a \\ in it" }))?;
                let delivery = if letter.later { delivery.after(HOUR) } else { delivery };
                Ok(match &letter.key {
                    Some(key) => delivery.ordered_by(key.as_str())?,
                    None => delivery,
                })
            })
            .collect()
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(Post { letters: self.clone(), reads: reads.clone() })
    }
}

struct Post {
    letters: Letters,
    reads: Reads,
}

#[async_trait]
impl Transport<Effect> for Post {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        // A role with few connections may have none free. Postrider's own channels wait then too.
        let Ok(mut reading) = self.reads.connection().await else {
            return Outcome::Deferred { reason: Reason::Database, wait: Duration::from_millis(100) }.into();
        };
        // This is a host's own table, named without its schema.
        let greeting = sqlx::query_scalar("select greeting from greetings").fetch_one(reading.get().unwrap()).await;
        let greeting: String = reading.end(greeting).unwrap();
        if lease.delivery.destination == "stubborn" && lease.attempt == 1 {
            return Outcome::Failed { reason: Reason::Protocol }.into();
        }
        self.letters.arrived.lock().unwrap().push(format!("{greeting} {}", lease.delivery.destination));
        Outcome::Succeeded.into()
    }
}

/// Creates the table that senders read.
pub async fn greetings(connection: &mut PgConnection) {
    let table = "create table greetings (greeting text); insert into greetings values ('dear')";
    sqlx::raw_sql(table).execute(connection).await.unwrap();
}

/// Options for a host's connection. They are Postrider's, but without time limits and with the right to write.
pub fn host(options: PgConnectOptions) -> PgConnectOptions {
    options.options([
        ("statement_timeout", "0"),
        ("lock_timeout", "0"),
        ("idle_in_transaction_session_timeout", "0"),
        ("idle_session_timeout", "0"),
        ("default_transaction_read_only", "off"),
    ])
}

pub async fn status(connection: &mut PgConnection, id: DeliveryId) -> String {
    queue::get(connection, id).await.unwrap().expect("it is there").status
}

/// Migrates a database and then does all the [`work`] on it.
pub async fn migrate_and_work(database: &TestDatabase, options: PgConnectOptions) {
    let mut connection = options.connect().await.unwrap();
    postrider::migrate(&mut connection).await.unwrap();
    connection.close().await.unwrap();
    greetings(&mut host(database.options()).connect().await.unwrap()).await;
    work(options).await;
}

/// Records in a host's transaction, delivers, retries and cancels, and checks that an audit finds nothing.
pub async fn work(options: PgConnectOptions) {
    let letters = Letters::default();
    let subsystem = Subsystem::spawn(options.clone(), letters.channels(), SubsystemConfig::default()).await.unwrap();
    let mut host = host(options).connect().await.unwrap();

    let later = Letter { later: true, ..Letter::to("later") };
    let first = [Letter::to("ada"), Letter::to("stubborn"), Letter::ordered("1", "key"), Letter::ordered("2", "key")];
    let written = Written(first.into_iter().chain([Letter::ordered("capital", "KEY"), later]).collect());
    let mut transaction = host.begin().await.unwrap();
    let recorded = subsystem.recorder().record(&mut transaction, &written).await.unwrap();
    transaction.commit().await.unwrap();
    let ids = recorded.deliveries.clone();
    recorded.committed();

    eventually(TIMEOUT, "all but two arrive", async || letters.arrived().len() == 4).await;
    eventually(TIMEOUT, "one is refused", async || status(&mut host, ids[1]).await == "failed").await;
    let by = Operator::new("a test").unwrap();
    queue::retry(&mut host, ids[1], &by).await.unwrap();
    queue::cancel(&mut host, ids[5], &by).await.unwrap();
    eventually(TIMEOUT, "it arrives after a retry", async || letters.arrived().len() == 5).await;
    for id in &ids[..5] {
        eventually(TIMEOUT, "its success is recorded", async || status(&mut host, *id).await == "succeeded").await;
    }
    assert_eq!(status(&mut host, ids[5]).await, "cancelled");

    let arrived = letters.arrived();
    let place = |letter: &str| arrived.iter().position(|arrived| arrived == letter).expect(letter);
    assert!(place("dear 1") < place("dear 2"), "{arrived:?}");
    assert_audited(&mut host).await;
    let report = subsystem.shut_down().await;
    assert_eq!(report.aborted_attempts, 0, "{report:?}");
}

pub async fn assert_audited(host: &mut PgConnection) {
    let channels = vec![ChannelPolicy::new(channel_name(), 24 * HOUR)];
    let rows = NonZeroU32::new(1000).unwrap();
    let policy = AuditPolicy { channels, older_than: Duration::from_secs(60), rows };
    let audit = queue::audit::audit(host, &policy, TIMEOUT).await.unwrap();
    assert!(audit.findings.is_empty(), "{:?}", audit.findings);
}
