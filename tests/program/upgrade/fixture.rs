//! All channels, with receivers on this machine.

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider::channels::mail::content::{Letterhead, Renderer};
use postrider::channels::mail::links::{LinkKeys, Links, Pages};
use postrider::channels::mail::smtp::{Relay, Smtp, SmtpConfig};
use postrider::channels::mail::{self, EmailAddress, Mailer, SealKey};
use postrider::channels::ssf::{Poll, router};
use postrider::channels::webhook::WebhookKey;
use postrider::channels::{Announcement, BackchannelLogout, Email, Scim, SsfPoll, SsfPush, Webhook};
use postrider::identity::ReferenceDirectory;
use postrider::keys::link_key::LinkKey;
use postrider::keys::secrets::{SecretError, SecretRef, SecretText, Secrets};
use postrider::keys::signing::{SigningKey, SigningKeys};
use postrider::local::ca::Ca;
use postrider::local::mailbox::Mailbox;
use postrider::outbound::{AddressPolicy, HttpsClient, HttpsConfig};
use postrider::telemetry::observers::{Observer, Observers, Transition};
use postrider::{Channel, Channels, Recorder, Subsystem, SubsystemConfig};
use postrider_actors::{ChannelPolicy, EngineConfig};
use serde_json::Value;

use crate::upgrade::http;
use crate::upgrade::letters::Letters;
use crate::upgrade::receivers::{Mood, Receivers};
use support::TestDatabase;

/// On a busy machine, the large mail of a dump takes longer than the default allows.
const SEND_TIMEOUT: Duration = Duration::from_secs(100);
/// Under half of the lease that `past` leaves behind, which tells the two apart.
const LEASE: Duration = Duration::from_secs(130);
const AUTHORIZATION: &str = "Bearer of-the-tests";
pub const ISSUER: &str = "https://id.example";

pub struct UpgradeFixture {
    pub receivers: Receivers,
    pub mailbox: Mailbox,
    pub letters: Letters,
    ca: Ca,
}

/// Has one secret under every name.
struct AnySecret;

impl Secrets for AnySecret {
    fn resolve(&self, _: &SecretRef) -> Result<SecretText, SecretError> {
        SecretText::new(AUTHORIZATION)
    }
}

struct Listener;

#[async_trait]
impl Observer for Listener {
    fn name(&self) -> &'static str {
        "listener"
    }

    async fn settled(&self, _: &Transition) -> Result<(), Box<dyn Error + Send + Sync>> {
        Ok(())
    }
}

impl UpgradeFixture {
    pub async fn new(mood: Mood) -> Self {
        let ca = Ca::new();
        let receivers = Receivers::start(&ca, mood).await;
        let letters = Letters { mood, arrived: Arc::default() };
        Self { receivers, mailbox: Mailbox::start(None).await.unwrap(), letters, ca }
    }

    pub fn link_keys(&self) -> LinkKeys {
        LinkKeys::new(&[LinkKey::from_bytes(&[1; 32]).unwrap()]).unwrap()
    }

    fn mailer(&self) -> Mailer {
        let relay = Relay::parse(&format!("smtp+plain://{}", self.mailbox.address())).unwrap();
        let config = SmtpConfig { total_timeout: SEND_TIMEOUT, ..SmtpConfig::new(vec![relay], "sender.example") };
        let smtp = Smtp::new(config).unwrap();
        let letterhead = Letterhead { service: "Example ID".into(), home: Pages::new(ISSUER).unwrap().home() };
        let address = EmailAddress::parse("no-reply@id.example").unwrap();
        let from = mail::Mailbox { name: Some("Example ID".into()), address };
        Mailer::new(from, Renderer::new(&letterhead).unwrap(), Some(smtp)).with_seal_keys(vec![seal_key()])
    }

    fn channels(&self) -> Channels {
        let directory = Arc::new(ReferenceDirectory);
        let https = || {
            let config = HttpsConfig {
                policy: loopback(),
                extra_roots: Some(self.ca.path().to_owned()),
                name_server: Some("127.0.0.1:9".parse().unwrap()),
                ..HttpsConfig::default()
            };
            HttpsClient::new(config).unwrap()
        };
        let (issuer, secrets) = (ISSUER.to_owned(), Arc::new(AnySecret));
        let links = Links { pages: Pages::new(ISSUER).unwrap(), keys: self.link_keys() };
        let channels: Vec<Arc<dyn Channel>> = vec![
            Arc::new(BackchannelLogout::new(directory.clone(), https(), issuer.clone(), signing_keys())),
            Arc::new(Email::new(directory.clone(), links.clone(), self.mailer())),
            Arc::new(Announcement::new(directory.clone(), links, self.mailer())),
            Arc::new(SsfPush::new(directory.clone(), https(), issuer, signing_keys(), secrets.clone())),
            Arc::new(SsfPoll::new(directory.clone())),
            Arc::new(Scim::new(directory, https(), secrets)),
            Arc::new(Webhook::new(https(), webhook_key())),
            Arc::new(self.letters.clone()),
        ];
        Channels::new(channels).unwrap()
    }

    pub fn recorder(&self) -> Recorder {
        Recorder::new(self.channels())
    }

    pub fn policies(&self) -> Vec<ChannelPolicy> {
        self.channels().policies()
    }

    pub async fn start(&self, database: &TestDatabase) -> Subsystem {
        let soon = Duration::from_millis(support::sized(250, 50));
        let engine = EngineConfig {
            poll_interval: soon,
            gauge_interval: soon,
            // An audit can time out on a busy machine, and a test waits for its metrics.
            audit_interval: Duration::from_secs(5),
            send_timeout: SEND_TIMEOUT,
            shutdown_deadline: LEASE,
            lease: LEASE,
            ..EngineConfig::default()
        };
        let observers = Observers::new(vec![Arc::new(Listener)]);
        let config = SubsystemConfig { engine, observers, ..SubsystemConfig::default() };
        Subsystem::spawn(database.options(), self.channels(), config).await.unwrap()
    }

    /// The ids of the tokens that wait for the receiver of a stream, as it fetches them (RFC 8936).
    pub async fn fetch(&self, database: &TestDatabase, stream: &str) -> Vec<String> {
        let (directory, pool) = (Arc::new(ReferenceDirectory), database.pool().clone());
        let poll = Poll::new(directory, ISSUER.into(), signing_keys(), Arc::new(AnySecret), pool);
        let (address, serving) = http::serve(router(poll)).await;
        let at_once = r#"{"returnImmediately":true}"#;
        let (status, _, body) = http::ask(address, &format!("POST /{stream}"), AUTHORIZATION, at_once).await;
        serving.abort();
        assert_eq!(status, 200, "{body}");
        let answer: Value = serde_json::from_str(&body).unwrap();
        answer["sets"].as_object().unwrap().keys().cloned().collect()
    }
}

/// Allows loopback, where the receivers are. Any other address must be public.
pub fn loopback() -> AddressPolicy {
    AddressPolicy::allowing_networks_for_tests_and_demos(vec!["127.0.0.0/8".parse().unwrap()])
}

/// The dumps of releases hold values that are sealed with this key, so it never changes.
pub fn webhook_key() -> WebhookKey {
    WebhookKey::new(&LinkKey::from_bytes(&[2; 32]).unwrap())
}

/// Like [`webhook_key`], for mail.
pub fn seal_key() -> SealKey {
    SealKey::new(&LinkKey::from_bytes(&[3; 32]).unwrap()).unwrap()
}

pub fn signing_key_files() -> [PathBuf; 2] {
    let file = |name| [env!("CARGO_MANIFEST_DIR"), "tests", "data", "keys", name].iter().collect();
    ["p256_pkcs8.pem", "rsa2048_pkcs8.pem"].map(file)
}

fn signing_keys() -> SigningKeys {
    SigningKeys::new(signing_key_files().iter().map(|file| SigningKey::from_pem_file(file).unwrap()).collect()).unwrap()
}
