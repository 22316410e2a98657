//! Deliveries, caused as the host causes them.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use postrider::Recorder;
use postrider::channel::{Channel, Channels};
use postrider::channels::BackchannelLogout;
use postrider::identity::{
    NewClient, ReferenceDirectory, RevokedBy, Sessions, create_account, create_session, issue_code, redeem_code,
    register_client, revoke_sessions,
};
use postrider::local::ca::Ca;
use postrider::outbound::{AddressPolicy, HttpsClient, HttpsConfig};
use postrider::signing::{SigningAlgorithm, SigningKey, SigningKeys};
use serde_json::Value;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use support::TestDatabase;
use support::outbound::receiver::{Receiver, Step, http};
use support::program::{Scratch, Serve, key};

pub const ISSUER: &str = "https://id.example.com/Tenant%20A";

fn loopback() -> AddressPolicy {
    AddressPolicy::allowing_networks_for_tests_and_demos(vec!["127.0.0.0/8".parse().unwrap()])
}

/// An HTTP answer without a body. It announces the end of the connection, so that no later attempt reuses it.
pub fn empty_answer(status: &str) -> Vec<u8> {
    http(status, &["content-length: 0", "connection: close"], "")
}

/// Records logouts for the program to send. It sends no wake-up, so the program finds them by polling.
fn recorder() -> Recorder {
    let keys = SigningKeys::new(vec![SigningKey::generate(SigningAlgorithm::Es256).unwrap()]).unwrap();
    let name_server = Some("127.0.0.1:9".parse().unwrap());
    let client = HttpsClient::new(HttpsConfig { name_server, ..HttpsConfig::default() }).unwrap();
    let channel = BackchannelLogout::new(Arc::new(ReferenceDirectory), client, ISSUER.to_owned(), keys);
    Recorder::new(Channels::new(vec![Arc::new(channel) as Arc<dyn Channel>]).unwrap())
}

/// Signs a user out of a session with one client. Returns the id of the delivery to `uri`.
pub async fn sign_out(connection: &mut PgConnection, uri: &str) -> Uuid {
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
    let revoked = revoke_sessions(&mut transaction, &recorder(), which, RevokedBy::SignOut).await.unwrap();
    assert_eq!(revoked.deliveries(), 1);
    transaction.commit().await.unwrap();
    revoked.committed();
    let id = sqlx::query_scalar("select id from postrider.deliveries where owner = $1").bind(&client);
    id.fetch_one(connection).await.unwrap()
}

/// Records a logout for a receiver that does not exist.
pub async fn waiting(database: &TestDatabase) -> Uuid {
    sign_out(&mut database.connect().await, "https://client.example.com/logout").await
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
    pub async fn answering(scratch: &Scratch, steps: Vec<Step>) -> Self {
        Self::scripted(scratch, vec![steps]).await
    }

    /// Another script for each connection; the last one goes on for ever.
    pub async fn scripted(scratch: &Scratch, scripts: Vec<Vec<Step>>) -> Self {
        let ca = Ca::new();
        let receiver = Receiver::scripted(ca.certify(&["127.0.0.1"]), scripts).await;
        Self { receiver, ca, key: key(scratch).await }
    }

    /// Takes every logout.
    pub async fn content(scratch: &Scratch) -> Self {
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
    pub async fn serve(&self, scratch: &Scratch, further: &[&str]) -> Serve {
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
