//! An identity provider with one account, and the receivers of its security events.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use postrider::channels::mail::links::LinkKeys;
use postrider::channels::ssf::{EventType, RiscEvent, StreamStatus, SubjectClaim, SubjectFormat};
use postrider::channels::{SsfPoll, SsfPush};
use postrider::identity::directory::{StreamDelivery, StreamDirectory};
use postrider::identity::{
    AccountId, NewStream, ReferenceDirectory, RevokedBy, SessionId, Sessions, StreamId, StreamOptions, add_stream,
    add_stream_with, create_account, create_session, revoke_sessions, set_stream_status,
};
use postrider::keys::link_key::LinkKey;
use postrider::keys::secrets::LocalSecrets;
use postrider::keys::signing::{SigningAlgorithm, SigningKey, SigningKeys};
use postrider::outbound::HttpsClient;
use postrider::queue::{self, DeliveryRow, Listing};
use postrider::{Channel, Channels, Recorder, Subsystem, SubsystemConfig};
use postrider_actors::EngineConfig;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::clock::patient_engine;
use support::outbound::{Ca, Receiver, Step, config, http, loopback};
use support::peer::Peer;
use support::{TempDirExt, TestDatabase, eventually, temp_dir};

pub const ISSUER: &str = "https://idp.example/tenant";
pub const SOON: Duration = Duration::from_secs(60);

pub struct SsfFixture {
    pub database: TestDatabase,
    pub ca: Ca,
    pub keys: SigningKeys,
    pub account: AccountId,
    secrets: TempDir,
}

impl SsfFixture {
    pub async fn new() -> Self {
        let database = support::database().await;
        let key = |name: &str| {
            let path: PathBuf = [env!("CARGO_MANIFEST_DIR"), "tests", "data", "keys", name].iter().collect();
            SigningKey::from_pem_file(&path).unwrap()
        };
        let keys = SigningKeys::new(vec![key("p256_pkcs8.pem"), key("rsa2048_pkcs8.pem")]).unwrap();
        let account = create_account(&mut database.pool().acquire().await.unwrap(), "alice").await.unwrap();
        let secrets = temp_dir();
        Self { database, ca: Ca::new(), keys, account, secrets }
    }

    /// Creates an account with the address `NAME@example.com`.
    pub async fn person(&self, name: &str) -> AccountId {
        let account = create_account(&mut self.database.pool().acquire().await.unwrap(), name).await.unwrap();
        sqlx::query(
            "insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
             values (gen_random_uuid(), $1, $2 || '@example.com', true, now())",
        )
        .bind(account)
        .bind(name)
        .execute(self.database.pool())
        .await
        .unwrap();
        account
    }

    /// Stores a secret that streams can name as `file:NAME`.
    pub fn keep_secret(&self, name: &str, text: &str) {
        std::fs::write(self.secrets.join(name), format!("{text}\n")).unwrap();
    }

    pub fn secrets(&self) -> Arc<LocalSecrets> {
        Arc::new(LocalSecrets::new(Some(self.secrets.path().to_owned())))
    }

    pub fn channels_over(&self, directory: Arc<dyn StreamDirectory>) -> Channels {
        let client = HttpsClient::new(config(&self.ca)).unwrap();
        let push = SsfPush::new(directory.clone(), client, ISSUER.into(), self.keys.clone(), self.secrets());
        let channels: Vec<Arc<dyn Channel>> = vec![Arc::new(push), Arc::new(SsfPoll::new(directory))];
        Channels::new(channels).unwrap()
    }

    pub fn recorder(&self) -> Recorder {
        Recorder::new(self.channels_over(Arc::new(ReferenceDirectory)))
    }

    /// Starts the subsystem with waits short enough for a test.
    pub async fn start(&self) -> Subsystem {
        self.start_over(Arc::new(ReferenceDirectory)).await
    }

    pub async fn start_over(&self, directory: Arc<dyn StreamDirectory>) -> Subsystem {
        let engine = EngineConfig { slots_per_sender: 4.try_into().unwrap(), ..patient_engine() };
        let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
        Subsystem::spawn(self.database.options(), self.channels_over(directory), config).await.unwrap()
    }

    pub async fn receiver(&self, scripts: Vec<Vec<Step>>) -> Receiver {
        Receiver::scripted(self.ca.certify(&["127.0.0.1"]), scripts).await
    }

    /// A receiver that answers each request with the next of these statuses, then repeats the last one.
    pub async fn answering(&self, statuses: &[&str]) -> Receiver {
        let answer = |status: &&str| vec![Step::Send(http(status, &["Content-Length: 0"], ""))];
        self.receiver(statuses.iter().map(answer).collect()).await
    }

    /// Adds a stream of all events. `name` is the name of its receiver and its audience.
    pub async fn stream(&self, name: &str, delivery: StreamDelivery, secret: Option<&str>) -> StreamId {
        self.stream_with(name, delivery, secret, EventType::ALL, SubjectFormat::Complex).await
    }

    pub async fn stream_with(
        &self,
        name: &str,
        delivery: StreamDelivery,
        secret: Option<&str>,
        events: &[EventType],
        subject_format: SubjectFormat,
    ) -> StreamId {
        let authorization = secret.map(|name| format!("file:{name}").parse().unwrap());
        let algorithm = SigningAlgorithm::Rs256;
        let stream =
            NewStream { receiver: name, audience: name, delivery, authorization, events, subject_format, algorithm };
        add_stream(&mut self.database.pool().acquire().await.unwrap(), &stream, &loopback()).await.unwrap()
    }

    /// Adds a stream of all events, also RISC events without attributes, that names accounts by their address.
    pub async fn telling_all(&self, name: &str, delivery: StreamDelivery, subject_claim: SubjectClaim) -> StreamId {
        let stream = NewStream {
            receiver: name,
            audience: name,
            delivery,
            authorization: None,
            events: EventType::ALL,
            subject_format: SubjectFormat::Email,
            algorithm: SigningAlgorithm::Rs256,
        };
        let options = StreamOptions::default().with_risc_events(RiscEvent::ALL).with_subject_claim(subject_claim);
        add_stream_with(&mut self.database.pool().acquire().await.unwrap(), &stream, &options, &loopback())
            .await
            .unwrap()
    }

    /// Adds such a stream, which is pushed to `receiver`.
    pub async fn pushing(&self, name: &str, receiver: &Receiver) -> StreamId {
        self.stream(name, push(receiver, "/events"), None).await
    }

    /// Creates a session and signs out of it.
    pub async fn sign_out(&self) -> SessionId {
        self.sign_out_of(self.account).await
    }

    pub async fn sign_out_of(&self, account: AccountId) -> SessionId {
        let mut connection = self.database.pool().acquire().await.unwrap();
        let session = create_session(&mut connection, account).await.unwrap();
        let which = Sessions::One(session);
        revoke_sessions(&mut connection, &self.recorder(), which, RevokedBy::SignOut).await.unwrap().committed();
        session
    }

    pub async fn set(&self, stream: StreamId, status: StreamStatus) {
        let (mut connection, reason) = (self.database.pool().acquire().await.unwrap(), Some("maintenance"));
        let set = set_stream_status(&mut connection, &self.recorder(), stream, status, reason).await.unwrap();
        assert!(set.committed(), "a change");
    }

    /// The stream's deliveries, the first recorded one first.
    pub async fn rows(&self, stream: StreamId) -> Vec<DeliveryRow> {
        let mut connection = self.database.pool().acquire().await.unwrap();
        let listing = Listing { status: None, channel: None, limit: 1000 };
        let mut rows = queue::list(&mut connection, &listing).await.unwrap();
        rows.retain(|row| row.owner == stream.to_string());
        rows.sort_by_key(|row| row.id);
        rows
    }

    /// Waits until the stream's deliveries have these statuses and errors.
    pub async fn come_to(&self, stream: StreamId, expected: &[(&str, Option<&str>)]) -> Vec<DeliveryRow> {
        eventually(SOON, &format!("{stream}: {expected:?}"), async || {
            let rows = self.rows(stream).await;
            rows.iter().map(|row| (row.status.as_str(), row.last_error.as_deref())).eq(expected.iter().copied())
        })
        .await;
        self.rows(stream).await
    }

    /// The claims that joserfc reads in a token for `audience`.
    pub fn read(&self, peer: &mut Peer, token: &str, audience: &str) -> Value {
        let asked = json!({ "token": token, "jwks": self.keys.jwks(), "issuer": ISSUER, "audience": audience });
        let answer = peer.ask(&asked);
        assert_eq!(answer["refused"], Value::Null);
        answer["claims"].clone()
    }
}

pub fn joserfc() -> Peer {
    Peer::start("verify_security_event.py")
}

pub fn push(receiver: &Receiver, path: &str) -> StreamDelivery {
    StreamDelivery::Push { endpoint: format!("https://127.0.0.1:{}{path}", receiver.port()) }
}

/// The bodies of all requests, in order.
pub fn bodies(receiver: &Receiver) -> Vec<String> {
    receiver.seen().iter().map(|seen| seen.request.split_once("\r\n\r\n").unwrap().1.to_owned()).collect()
}

/// The claims of a token, unverified.
pub fn claims(token: &str) -> Value {
    let part = base64::prelude::BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap()).unwrap();
    serde_json::from_slice(&part).unwrap()
}

pub fn link_keys() -> LinkKeys {
    LinkKeys::new(&[LinkKey::from_bytes(&[7; 32]).unwrap()]).unwrap()
}
