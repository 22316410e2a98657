//! Starts replicas with the real channels.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use postrider::channels::mail::content::{Letterhead, Renderer};
use postrider::channels::mail::links::{LinkKeys, Links, Pages};
use postrider::channels::mail::smtp::{Relay, Smtp, SmtpConfig};
use postrider::channels::mail::{EmailAddress, Mailbox, Mailer};
use postrider::channels::webhook::WebhookKey;
use postrider::channels::{Announcement, BackchannelLogout, Email, SsfPush, Webhook};
use postrider::identity::ReferenceDirectory;
use postrider::keys::link_key::LinkKey;
use postrider::keys::secrets::LocalSecrets;
use postrider::keys::signing::SigningKeys;
use postrider::outbound::{AddressPolicy, HttpsClient, HttpsConfig};
use postrider::{Channel, Channels, Subsystem, SubsystemConfig, queue};
use postrider_actors::{Backoff, EngineConfig, RestartIntensity};
use sqlx::PgPool;

use super::plan::Unlike;
use support::eventually;

pub const ISSUER: &str = "https://id.example";
pub const BACKOFF: Backoff = Backoff { first: Duration::from_millis(100), cap: Duration::from_millis(500) };

#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// How much later than in an ideal queue a message may arrive.
    pub bound: Duration,
    /// The time for Postrider's own work on one message.
    pub each: Duration,
    /// The time limit of a send and of a call to the database.
    pub timeout: Duration,
    pub lease: Duration,
}

impl Timing {
    /// For a machine that does nothing else.
    pub const STRICT: Self = Self {
        bound: Duration::from_secs(4),
        each: Duration::from_millis(40),
        timeout: Duration::from_millis(1500),
        lease: Duration::from_secs(4),
    };

    /// For a busy machine.
    pub const GENEROUS: Self = Self {
        bound: Duration::from_secs(60),
        each: Duration::from_millis(200),
        timeout: Duration::from_secs(5),
        lease: Duration::from_secs(14),
    };

    /// For the small size, which must not wait long for the attempt of a killed sender. A timeout only causes a retry.
    pub const SMALL: Self = Self {
        each: Duration::from_secs(1),
        timeout: Duration::from_secs(3),
        lease: Duration::from_secs(8),
        ..Self::GENEROUS
    };

    fn engine(self) -> EngineConfig {
        EngineConfig {
            lease: self.lease,
            send_timeout: self.timeout,
            recording_margin: self.timeout,
            queue_timeout: self.timeout,
            backoff: BACKOFF,
            cleanup_interval: Duration::from_secs(2),
            restart_intensity: RestartIntensity { restarts: 100, ..RestartIntensity::default() },
            ..EngineConfig::default()
        }
    }
}

pub fn loopback() -> AddressPolicy {
    AddressPolicy::allowing_networks_for_tests_and_demos(vec!["127.0.0.0/8".parse().unwrap()])
}

pub fn webhook_key(is_other: bool) -> WebhookKey {
    WebhookKey::new(&LinkKey::from_bytes(&[1 + u8::from(is_other); 32]).unwrap())
}

/// The settings that all replicas of a run share.
pub struct Shared<'a> {
    pub pool: &'a PgPool,
    pub roots: &'a Path,
    pub name_server: SocketAddr,
    pub relay: SocketAddr,
    pub keys: SigningKeys,
    pub timing: Timing,
}

impl Shared<'_> {
    /// Returns when the replica is registered, so that the next one is younger.
    pub async fn start(&self, unlike: Unlike) -> Subsystem {
        let config = SubsystemConfig { engine: self.timing.engine(), ..SubsystemConfig::default() };
        let options = self.pool.connect_options().as_ref().clone();
        let replica = Subsystem::spawn(options, self.channels(unlike), config).await.unwrap();
        eventually(Duration::from_secs(60), "the replica is registered", async || {
            let running = queue::replicas(&mut self.pool.acquire().await.unwrap()).await.unwrap();
            running.iter().any(|one| one.id == replica.replica())
        })
        .await;
        replica
    }

    fn channels(&self, unlike: Unlike) -> Channels {
        let (directory, secrets) = (Arc::new(ReferenceDirectory), Arc::new(LocalSecrets::new(None)));
        let issuer = if unlike.other_issuer { "https://other.example" } else { ISSUER };
        let keys = LinkKeys::new(&[LinkKey::from_bytes(&[3; 32]).unwrap()]).unwrap();
        let links = Links { pages: Pages::new(ISSUER).unwrap(), keys };
        let relay = Relay::parse(&format!("smtp+plain://{}", self.relay)).unwrap();
        // As in `serve`. A longer time would let the engine cut attempts off before they ask for more.
        let total_timeout = self.timing.timeout - Duration::from_millis(500);
        let config = SmtpConfig { total_timeout, ..SmtpConfig::new(vec![relay], "id.example") };
        let smtp = (!unlike.no_relay).then(|| Smtp::new(config).unwrap());
        let (bulk, mailer) = (self.mailer(&links, smtp.clone()), self.mailer(&links, smtp));
        let channels: Vec<Arc<dyn Channel>> = vec![
            Arc::new(Webhook::new(self.client(), webhook_key(unlike.other_webhook_key))),
            Arc::new(BackchannelLogout::new(directory.clone(), self.client(), issuer.into(), self.keys.clone())),
            Arc::new(SsfPush::new(directory.clone(), self.client(), issuer.into(), self.keys.clone(), secrets)),
            Arc::new(Announcement::new(directory.clone(), links.clone(), bulk)),
            Arc::new(Email::new(directory, links, mailer)),
        ];
        Channels::new(channels).unwrap()
    }

    fn client(&self) -> HttpsClient {
        let config = HttpsConfig {
            policy: loopback(),
            extra_roots: Some(self.roots.to_owned()),
            name_server: Some(self.name_server),
            ..HttpsConfig::default()
        };
        HttpsClient::new(config).unwrap()
    }

    fn mailer(&self, links: &Links, smtp: Option<Smtp>) -> Mailer {
        let renderer = Renderer::new(&Letterhead { service: "Example ID".into(), home: links.pages.home() }).unwrap();
        let from = Mailbox { name: None, address: EmailAddress::parse("no-reply@id.example").unwrap() };
        Mailer::new(from, renderer, smtp).with_answer_timeout(self.timing.lease)
    }
}
