//! A test database, a local mailbox, and the mail channels over a given directory.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use postrider::channels::mail::content::{Letterhead, Renderer};
use postrider::channels::mail::links::{LinkKeys, Links, Pages};
use postrider::channels::mail::smtp::{Relay, Smtp};
use postrider::channels::mail::{self, EmailAddress, Mailer};
use postrider::channels::{Announcement, Email};
use postrider::identity::directory::Directory;
use postrider::keys::link_key::LinkKey;
use postrider::local::mailbox::{Mailbox, Received};
use postrider::queue::{self, DeliveryRow};
use postrider::{Channel, Channels, Event, Recorder, Subsystem, SubsystemConfig};
use postrider_actors::{DeliveryId, EngineConfig};
use sqlx::pool::PoolConnection;
use sqlx::{PgConnection, Postgres};

use crate::clock::{patient_engine, patient_smtp};
use support::{TestDatabase, eventually};

pub const SOON: Duration = Duration::from_secs(60);
pub const PAGES: &str = "https://id.example";

pub struct MailFixture {
    pub database: TestDatabase,
    pub mailbox: Mailbox,
    pub links: Links,
    directory: Arc<dyn Directory>,
    channels: OnceLock<Channels>,
    renderer: OnceLock<Renderer>,
}

/// A link key of 32 times this byte.
pub fn key(byte: u8) -> LinkKey {
    LinkKey::from_bytes(&[byte; 32]).unwrap()
}

pub fn keys(bytes: &[u8]) -> LinkKeys {
    LinkKeys::new(&bytes.iter().copied().map(key).collect::<Vec<_>>()).unwrap()
}

impl MailFixture {
    pub async fn new(directory: Arc<dyn Directory>) -> Self {
        let links = Links { pages: Pages::new(PAGES).unwrap(), keys: keys(&[1]) };
        let (database, mailbox) = (support::database().await, Mailbox::start(None).await.unwrap());
        Self { database, mailbox, links, directory, channels: OnceLock::new(), renderer: OnceLock::new() }
    }

    pub fn smtp(&self) -> Smtp {
        let relay = Relay::parse(&format!("smtp+plain://{}", self.mailbox.address())).unwrap();
        Smtp::new(patient_smtp(relay)).unwrap()
    }

    pub fn mailer(&self, smtp: Option<Smtp>) -> Mailer {
        let letterhead = Letterhead { service: "Example ID".into(), home: self.links.pages.home() };
        let address = EmailAddress::parse("no-reply@id.example").unwrap();
        let from = mail::Mailbox { name: Some("Example ID".into()), address };
        Mailer::new(from, self.renderer.get_or_init(|| Renderer::new(&letterhead).unwrap()).clone(), smtp)
    }

    /// Both mail channels, which make their links with `links`. Without `relay` they drop every delivery.
    pub fn channels_with(&self, links: &Links, relay: bool) -> Channels {
        let mailer = || self.mailer(relay.then(|| self.smtp()));
        let email = Email::new(Arc::clone(&self.directory), links.clone(), mailer());
        let announcement = Announcement::new(Arc::clone(&self.directory), links.clone(), mailer());
        let channels: Vec<Arc<dyn Channel>> = vec![Arc::new(email), Arc::new(announcement)];
        Channels::new(channels).unwrap()
    }

    /// Both mail channels, created once.
    pub fn channels(&self) -> Channels {
        self.channels.get_or_init(|| self.channels_with(&self.links, true)).clone()
    }

    pub fn recorder(&self) -> Recorder {
        Recorder::new(self.channels())
    }

    /// Starts the subsystem with waits short enough for a test.
    pub async fn start(&self) -> Subsystem {
        self.start_with(self.channels()).await
    }

    pub async fn start_with(&self, channels: Channels) -> Subsystem {
        let engine = EngineConfig { slots_per_sender: 2.try_into().unwrap(), ..patient_engine() };
        let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
        Subsystem::spawn(self.database.options(), channels, config).await.unwrap()
    }

    pub async fn connect(&self) -> PgConnection {
        self.database.connect().await
    }

    /// A connection of the pool, which is cheaper than a new one.
    pub async fn pooled(&self) -> PoolConnection<Postgres> {
        self.database.pool().acquire().await.unwrap()
    }

    /// Records an event in its own transaction and returns its deliveries.
    pub async fn record<E: Event>(&self, event: &E) -> Vec<DeliveryId> {
        let mut transaction = self.database.pool().begin().await.unwrap();
        let recorded = self.recorder().record(&mut transaction, event).await.unwrap();
        transaction.commit().await.unwrap();
        let deliveries = recorded.deliveries.clone();
        recorded.committed();
        deliveries
    }

    pub async fn row(&self, delivery: DeliveryId) -> DeliveryRow {
        let mut connection = self.database.pool().acquire().await.unwrap();
        queue::get(&mut connection, delivery).await.unwrap().expect("the delivery is there")
    }

    /// The number of the channel's deliveries in each status.
    pub async fn counts(&self, channel: &str) -> BTreeMap<String, i64> {
        let counts = "select status, count(*) from postrider.deliveries where channel = $1 group by status";
        let counts: Vec<(String, i64)> =
            sqlx::query_as(counts).bind(channel).fetch_all(self.database.pool()).await.unwrap();
        counts.into_iter().collect()
    }

    /// Runs the subsystem until nothing is pending.
    pub async fn deliver(&self) {
        let subsystem = self.start().await;
        self.settled().await;
        subsystem.shut_down().await;
    }

    /// Waits until nothing is pending.
    pub async fn settled(&self) {
        eventually(SOON, "nothing is pending", async || {
            let pending = "select not exists (select from postrider.deliveries where status = 'pending')";
            sqlx::query_scalar(pending).fetch_one(self.database.pool()).await.unwrap()
        })
        .await;
    }

    /// The message for this address, which must be the only one.
    pub fn only_mail(&self, address: &str) -> Mail {
        let received = self.mailbox.received_by(address);
        assert_eq!(received.len(), 1, "messages for {address}");
        Mail::read(&received[0])
    }
}

/// A received message and the plain text of its body.
#[derive(Debug)]
pub struct Mail {
    received: Received,
    pub text: String,
}

impl Mail {
    pub fn read(received: &Received) -> Self {
        let text = received.plain_text().expect("a plain text");
        Self { received: received.clone(), text }
    }

    pub fn field(&self, name: &str) -> Option<String> {
        self.received.field(name)
    }
}
