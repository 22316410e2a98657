//! Deliveries, caused as the host causes them.

use std::sync::{Arc, LazyLock, Mutex, mpsc};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use postrider::channels::BackchannelLogout;
use postrider::identity::{
    NewClient, ReferenceDirectory, RevokedBy, Sessions, create_account, create_session, issue_code, redeem_code,
    register_client, revoke_sessions,
};
use postrider::keys::signing::{SigningAlgorithm, SigningKey, SigningKeys};
use postrider::local::ca::Ca;
use postrider::outbound::{AddressPolicy, HttpsClient, HttpsConfig};
use postrider::{Channel, Channels, Recorder};
use serde_json::Value;
use sqlx::{Connection, PgConnection};
use tempfile::TempDir;
use uuid::Uuid;

use support::outbound::receiver::{Receiver, Step, http};
use support::outbound::without_names;
use support::program::{Serve, key};
use support::{TestDatabase, is_full};

pub const ISSUER: &str = "https://id.example.com/Tenant%20A";

/// Flags of `serve` with which no attempt, lease or shutdown runs out during a test.
pub const NO_TIMEOUTS: [&str; 3] = ["--send-timeout=20m", "--shutdown-deadline=20m", "--lease=30m"];

/// Flags of `serve` with which no retry comes during a test. A wait is random below its bound, so an hour is too short.
pub const NO_RETRIES: [&str; 3] = [
    "--backoff-first=900d",
    "--backoff-cap=900d",
    "--max-age=backchannel_logout=999d,email=999d,announcement=999d,webhook=999d,scim=999d,ssf_push=999d,ssf_poll=999d",
];

/// An RSA key, because making one takes long.
pub const RSA_KEY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/keys/rsa2048_pkcs8.pem");

/// A name server that says at once that a name has no address. `doctor` waits for seconds if none answers.
pub fn name_server() -> &'static str {
    static ADDRESS: LazyLock<String> = LazyLock::new(|| without_names().to_string());
    &ADDRESS
}

/// Bounds the time since `began` in the full size only, because the verdict depends on the machine's speed.
#[track_caller]
pub fn in_full_size_within(seconds: u64, began: Instant) {
    assert!(!is_full() || began.elapsed() < Duration::from_secs(seconds), "it took {:?}", began.elapsed());
}

/// Keeps the server from resolving the deadlocks of new sessions, so that only giving way ends them.
pub async fn leave_deadlocks_unresolved(database: &TestDatabase) {
    let set = format!("alter database {} set deadlock_timeout = '1h'", database.name());
    sqlx::raw_sql(sqlx::AssertSqlSafe(set)).execute(&mut database.connect().await).await.unwrap();
}

/// A step that answers 200 only after the second value is dropped. The test needs a runtime with several threads.
pub fn withheld_answer() -> (Step, mpsc::Sender<()>) {
    let (withholding, dropped) = mpsc::channel();
    let dropped = Mutex::new(dropped);
    let answer = move |_: &str| {
        _ = tokio::task::block_in_place(|| dropped.lock().unwrap().recv());
        Some(empty_answer("200 OK"))
    };
    (Step::Answer(Arc::new(answer)), withholding)
}

/// Ends the wait of a channel's claimers for their next poll. The full size waits for that poll.
pub async fn wake(connection: &mut PgConnection, channel: &str) {
    if !is_full() {
        sqlx::query("select pg_notify('postrider_wake', $1)").bind(channel).execute(connection).await.unwrap();
    }
}

fn loopback() -> AddressPolicy {
    AddressPolicy::allowing_networks_for_tests_and_demos(vec!["127.0.0.0/8".parse().unwrap()])
}

/// An HTTP answer without a body. It announces the end of the connection, so that no later attempt reuses it.
pub fn empty_answer(status: &str) -> Vec<u8> {
    http(status, &["content-length: 0", "connection: close"], "")
}

/// Records logouts for the program to send. It sends no wake-up. It is made once, because its client parses all root
/// certificates.
static RECORDER: LazyLock<Recorder> = LazyLock::new(|| {
    let keys = SigningKeys::new(vec![SigningKey::generate(SigningAlgorithm::Es256).unwrap()]).unwrap();
    let name_server = Some("127.0.0.1:9".parse().unwrap());
    let client = HttpsClient::new(HttpsConfig { name_server, ..HttpsConfig::default() }).unwrap();
    let channel = BackchannelLogout::new(Arc::new(ReferenceDirectory), client, ISSUER.to_owned(), keys);
    Recorder::new(Channels::new(vec![Arc::new(channel) as Arc<dyn Channel>]).unwrap())
});

/// Signs a user out of a session with one client. Returns the id of the delivery to `uri`.
pub async fn sign_out(connection: &mut PgConnection, uri: &str) -> Uuid {
    let id = record_logout(connection, uri).await;
    wake(connection, "backchannel_logout").await;
    id
}

async fn record_logout(connection: &mut PgConnection, uri: &str) -> Uuid {
    let client = format!("client-{}", Uuid::new_v4().simple());
    let new = NewClient {
        id: &client,
        name: "A client",
        backchannel_logout_uri: Some(uri),
        session_required: true,
        algorithm: SigningAlgorithm::Es256,
    };
    let mut transaction = connection.begin().await.unwrap();
    register_client(&mut transaction, &new, &loopback()).await.unwrap();
    let account = create_account(&mut transaction, &client).await.unwrap();
    let session = create_session(&mut transaction, account).await.unwrap();
    issue_code(&mut transaction, client.as_bytes(), &client, session).await.unwrap();
    assert!(redeem_code(&mut transaction, client.as_bytes()).await.unwrap());
    let which = Sessions::One(session);
    let revoked = revoke_sessions(&mut transaction, &RECORDER, which, RevokedBy::SignOut).await.unwrap();
    assert_eq!(revoked.deliveries(), 1);
    transaction.commit().await.unwrap();
    revoked.committed();
    let id = sqlx::query_scalar("select id from postrider.deliveries where owner = $1").bind(&client);
    id.fetch_one(connection).await.unwrap()
}

/// Records a logout for a receiver that does not exist.
pub async fn waiting(database: &TestDatabase) -> Uuid {
    record_logout(&mut database.pool().acquire().await.unwrap(), "https://client.example.com/logout").await
}

pub async fn status(database: &TestDatabase, delivery: Uuid) -> String {
    let status = sqlx::query_scalar("select status from postrider.deliveries where id = $1").bind(delivery);
    status.fetch_one(database.pool()).await.unwrap()
}

/// A receiver and the arguments with which `serve` reaches it.
pub struct Receiving {
    pub receiver: Receiver,
    ca: Ca,
    key: String,
}

impl Receiving {
    pub async fn answering(scratch: &TempDir, steps: Vec<Step>) -> Self {
        Self::scripted(scratch, vec![steps]).await
    }

    /// Another script for each connection; the last one goes on for ever.
    pub async fn scripted(scratch: &TempDir, scripts: Vec<Vec<Step>>) -> Self {
        let ca = Ca::new();
        let receiver = Receiver::scripted(ca.certify(&["127.0.0.1"]), scripts).await;
        Self { receiver, ca, key: key(scratch).await }
    }

    /// Takes every logout.
    pub async fn content(scratch: &TempDir) -> Self {
        Self::answering(scratch, vec![Step::Send(empty_answer("200 OK"))]).await
    }

    /// Another receiver with a certificate of the same authority.
    pub async fn beside(&self, scripts: Vec<Vec<Step>>) -> Receiver {
        Receiver::scripted(self.ca.certify(&["127.0.0.1"]), scripts).await
    }

    /// The file with the certificate of the receiver's authority.
    pub fn roots(&self) -> &str {
        self.ca.path().to_str().unwrap()
    }

    pub fn uri(&self) -> String {
        format!("https://127.0.0.1:{}/logout", self.receiver.port())
    }

    /// Starts `serve` with the settings for this receiver, followed by the `further` arguments.
    pub async fn serve(&self, scratch: &TempDir, further: &[&str]) -> Serve {
        let roots = self.roots();
        let mut arguments = vec!["--issuer", ISSUER, "--signing-key", &self.key, "--extra-roots", roots];
        arguments.extend(["--name-server", "127.0.0.1:9", "--allow-network-for-tests-and-demos", "127.0.0.0/8"]);
        arguments.extend(further);
        Serve::start(scratch, &arguments).await
    }

    /// The claims of each logout token that came.
    pub fn claims(&self) -> Vec<Value> {
        self.receiver.seen().iter().map(|seen| claims(&seen.request)).collect()
    }
}

fn claims(request: &str) -> Value {
    let (_, token) = request.split_once("logout_token=").expect("the form field");
    let payload = token.split('.').nth(1).expect("a compact JWS");
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(payload).unwrap()).unwrap()
}

/// Whether the replica that got its signal at `signalled` has left the list of replicas. It tries that for two seconds, so
/// only a longer shutdown excuses it. The list is empty afterwards, and the caller can try another replica.
pub async fn has_left_the_list(database: &TestDatabase, signalled: Instant) -> bool {
    let was_slow = signalled.elapsed() >= Duration::from_secs(2);
    let deleted = sqlx::query("delete from postrider.replicas").execute(database.pool()).await.unwrap();
    let has_left = deleted.rows_affected() == 0;
    assert!(has_left || was_slow, "a replica that shuts down leaves the list");
    has_left
}
