//! Part 1: a session ends, and each of its clients gets a logout token.

use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED, UnparsedPublicKey};
use axum::http::StatusCode;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use postrider::identity::{
    NewClient, RevokedBy, SessionId, Sessions, create_account, create_session, issue_code, redeem_code,
    register_client, revoke_sessions,
};
use postrider::keys::signing::{SigningAlgorithm, SigningKey, SigningKeys};
use postrider::local::https::{Answer, Receiver};
use postrider::{Key, Settings};
use postrider_actors::{ActorState, ChildId};
use serde_json::Value;
use sqlx::Connection;
use uuid::Uuid;

use super::results::{ExpectedResult, ResultsTable, wait_until_settled};
use super::{DemoContext, LOOPBACK, Result, policy_allowing, print, wait_for};

const ISSUER: &str = "https://id.example.com";
pub(super) const ALGORITHM: SigningAlgorithm = SigningAlgorithm::Es256;

/// A client's reaction to a valid token.
#[derive(Clone, Copy)]
enum ClientReaction {
    Responds(StatusCode),
    AsksToWait,
    Redirects,
    Hangs,
    HangsUp,
}

/// A client of the identity provider.
#[derive(Clone, Copy)]
struct DemoClient {
    name: &'static str,
    behaviour: &'static str,
    /// Its first reactions. It accepts all later tokens.
    script: &'static [ClientReaction],
    expected: ExpectedResult,
    certificate_name: &'static str,
    /// The address in its logout URI.
    address: [u8; 4],
}

const fn client(
    name: &'static str,
    behaviour: &'static str,
    script: &'static [ClientReaction],
    expected: ExpectedResult,
) -> DemoClient {
    DemoClient { name, behaviour, script, expected, certificate_name: LOOPBACK, address: [127, 0, 0, 1] }
}

/// It has a session of its own, so that its attempt is the only one in flight when the sender is killed.
const KILLED_SENDER_CLIENT: DemoClient =
    client("orphaned", "its sender is killed", &[ClientReaction::Hangs], ExpectedResult::succeeds(2));

const CLIENTS: [DemoClient; 8] = [
    client("prompt", "answers 200", &[], ExpectedResult::succeeds(1)),
    client("busy", "503 with Retry-After, twice", &[ClientReaction::AsksToWait; 2], ExpectedResult::succeeds(3)),
    client("hanging", "does not answer, once", &[ClientReaction::Hangs], ExpectedResult::succeeds(2)),
    client("dropping", "closes the connection, once", &[ClientReaction::HangsUp], ExpectedResult::succeeds(2)),
    client(
        "refusing",
        "answers 400",
        &[ClientReaction::Responds(StatusCode::BAD_REQUEST); 3],
        ExpectedResult::new("failed: 400", 1),
    ),
    client("moved", "redirects", &[ClientReaction::Redirects; 3], ExpectedResult::new("failed: 302", 1)),
    DemoClient {
        certificate_name: "another-name.example.com",
        ..client("impostor", "has a wrong certificate", &[], ExpectedResult::new("pending: tls", 0))
    },
    DemoClient {
        address: [127, 77, 0, 5],
        ..client("inside", "has a private address", &[], ExpectedResult::new("failed: refused_destination", 0))
    },
];

pub(super) struct LogoutDemo {
    pub(super) keys: SigningKeys,
}

impl LogoutDemo {
    pub(super) fn new(settings: &mut Settings) -> Result<Self> {
        let key = SigningKey::generate(ALGORITHM)?;
        settings.issuer = ISSUER.into();
        settings.signing_keys = vec![Key::text(key.to_pkcs8_pem()?)];
        Ok(Self { keys: SigningKeys::new(vec![key])? })
    }

    pub(super) async fn run(&self, demo: &mut DemoContext) -> Result<bool> {
        print("\n1. Logout: a session ends, and each client checks the signature of its token.\n");
        let mut receivers = Vec::new();
        for client in CLIENTS.into_iter().chain([KILLED_SENDER_CLIENT]) {
            receivers.push((client, self.start_client(demo, client).await?));
        }

        let ada_session = sign_in(demo, "ada", &[KILLED_SENDER_CLIENT]).await?;
        let bob_session = sign_in(demo, "bob", &CLIENTS).await?;
        let carol_session = sign_in(demo, "carol", &CLIENTS).await?;

        let commit = true;
        let roll_back = false;
        // Ada's only client hangs at the first request. Kill the sender during it, and wait for the second request.
        sign_out(demo, "ada", ada_session, commit).await?;
        wait_for(|| receivers.iter().find(|(_, receiver)| !receiver.requests().is_empty())).await;
        kill_the_busy_sender(demo).await;
        wait_for(|| receivers.iter().find(|(_, receiver)| receiver.requests().len() > 1)).await;
        print_health(demo).await?;
        sign_out(demo, "bob", bob_session, roll_back).await?;
        sign_out(demo, "carol", carol_session, commit).await?;

        let mut results = ResultsTable::default();
        let jwks = self.keys.jwks();
        let mut sessions = Vec::new();
        for (client, receiver) in &receivers {
            let id = demo.unique_name(client.name);
            let deliveries = wait_until_settled(&mut demo.connection, &id, client.expected.result).await?;
            let tokens: Vec<Value> = receiver
                .requests()
                .iter()
                .filter_map(|request| verify_logout_token(&request.body, &jwks, &id))
                .collect();
            let arrivals = |delivery: &str| tokens.iter().filter(|token| token["jti"] == delivery).count();
            results.check_delivery((client.name, client.behaviour), client.expected, &deliveries, arrivals);
            sessions.extend(tokens.iter().map(|token| token["sid"].clone()));
        }

        results.check(
            "no client heard of the sign-out that was rolled back",
            !sessions.contains(&bob_session.to_string().into()),
        );
        demo.receivers.extend(receivers.into_iter().map(|(_, receiver)| receiver));
        Ok(results.print())
    }

    /// Starts the client's receiver and registers it.
    async fn start_client(&self, demo: &mut DemoContext, client: DemoClient) -> Result<Receiver> {
        let id = demo.unique_name(client.name);
        let name = client.name;
        let narrator = demo.narrator;
        let audience = id.clone();
        let jwks = self.keys.jwks();
        let receiver =
            Receiver::start(demo.ca.certify(&[client.certificate_name]), move |request, earlier_requests| {
                let reaction = match verify_logout_token(&request.body, &jwks, &audience) {
                    Some(_) => {
                        client.script.get(earlier_requests).copied().unwrap_or(ClientReaction::Responds(StatusCode::OK))
                    }
                    None => ClientReaction::Responds(StatusCode::UNAUTHORIZED),
                };
                let (description, response) = build_response(reaction);
                narrator.say(format_args!(
                    "{name} gets the token{} and {description}",
                    if earlier_requests > 0 { " again" } else { "" }
                ));
                response
            });
        let receiver = receiver.await?;

        let uri = format!("https://{}/logout", std::net::SocketAddr::from((client.address, receiver.address().port())));
        let new = NewClient {
            id: &id,
            name,
            backchannel_logout_uri: Some(&uri),
            session_required: true,
            algorithm: ALGORITHM,
        };
        // Each send judges the address again, so it is refused then even if its registration was allowed.
        register_client(&mut demo.connection, &new, &policy_allowing(client.address)).await?;
        Ok(receiver)
    }
}

fn build_response(reaction: ClientReaction) -> (String, Answer) {
    match reaction {
        ClientReaction::Responds(status) => (format!("answers {}", status.as_u16()), Answer::with(status)),
        ClientReaction::AsksToWait => (
            "answers 503 with Retry-After: 2".into(),
            Answer::with((StatusCode::SERVICE_UNAVAILABLE, [("retry-after", "2")])),
        ),
        ClientReaction::Redirects => {
            ("answers 302".into(), Answer::with((StatusCode::FOUND, [("location", "/elsewhere")])))
        }
        ClientReaction::Hangs => ("does not answer".into(), Answer::Silence),
        ClientReaction::HangsUp => ("closes the connection".into(), Answer::HangUp),
    }
}

/// The claims of the logout token in a request's body, if the published key has signed it for this client.
pub(super) fn verify_logout_token(body: &[u8], jwks: &Value, client_id: &str) -> Option<Value> {
    let decode = |text: &str| BASE64_URL_SAFE_NO_PAD.decode(text).ok();
    let (_, token) = url::form_urlencoded::parse(body).find(|(name, _)| name == "logout_token")?;
    let (signed, signature) = token.rsplit_once('.')?;
    let key = &jwks["keys"][0];
    let point = [vec![4], decode(key["x"].as_str()?)?, decode(key["y"].as_str()?)?].concat();
    UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point).verify(signed.as_bytes(), &decode(signature)?).ok()?;
    let claims: Value = serde_json::from_slice(&decode(signed.split_once('.')?.1)?).ok()?;
    (claims["iss"] == ISSUER && claims["aud"] == client_id).then_some(claims)
}

/// Creates an account with a session, from which each of `clients` gets tokens.
async fn sign_in(demo: &mut DemoContext, person: &str, clients: &[DemoClient]) -> Result<SessionId> {
    let handle = demo.unique_name(&format!("{person}-signed-in"));
    let account = create_account(&mut demo.connection, &handle).await?;
    let session = create_session(&mut demo.connection, account).await?;
    for client in clients {
        let id = demo.unique_name(client.name);
        let code = Uuid::new_v4().simple().to_string();
        issue_code(&mut demo.connection, code.as_bytes(), &id, session).await?;
        redeem_code(&mut demo.connection, code.as_bytes()).await?;
    }
    Ok(session)
}

async fn sign_out(demo: &mut DemoContext, person: &str, session: SessionId, commits: bool) -> Result<()> {
    let mut transaction = demo.connection.begin().await?;
    let recorder = demo.post.recorder();
    let revoked = revoke_sessions(&mut transaction, &recorder, Sessions::One(session), RevokedBy::SignOut).await?;
    let deliveries = match revoked.deliveries() {
        1 => "1 delivery".to_owned(),
        several => format!("{several} deliveries"),
    };
    let end = if commits { "commits" } else { "rolls back" };
    demo.narrator.say(format_args!("{person} signs out: the transaction records {deliveries} and {end}"));
    if commits {
        transaction.commit().await?;
        revoked.committed();
    } else {
        transaction.rollback().await?;
    }
    Ok(())
}

async fn kill_the_busy_sender(demo: &DemoContext) {
    let actors = || demo.post.health().tree.actors.into_iter();
    let busy = || actors().find(|actor| matches!(actor.child, ChildId::Sender(..)) && actor.in_flight > 0);
    let Some(sender) = wait_for(busy).await.map(|actor| actor.child) else { return };
    demo.post.subsystem().kill(&sender);
    demo.narrator.say(format_args!("the demo kills the actor {sender} in that attempt"));
    if wait_for(|| actors().find(|actor| actor.child == sender && actor.restarts > 0)).await.is_some() {
        let lease = Settings::default().lease;
        demo.narrator.say(format_args!("the supervisor restarts it, and ends the delivery's {lease:?} lease early"));
    }
}

/// Prints some fields of the response to `/health/actors`, for the actor that was killed.
async fn print_health(demo: &DemoContext) -> Result<()> {
    let is_restarting = || demo.post.health().tree.actors.iter().any(|actor| actor.state == ActorState::Restarting);
    wait_for(|| (!is_restarting()).then_some(())).await;
    let response = demo.post.health_answer("actors", "");
    let body: Value = serde_json::from_str(&response.body)?;
    demo.narrator.say(format_args!("/health/actors answers {}, and says of that actor:", response.status));
    for actor in body["actors"].as_array().into_iter().flatten().filter(|actor| actor["restarts"] != 0) {
        let fields = ["state", "restarts", "last_restart"].map(|name| format!("{name:?}: {}", actor[name]));
        print(format_args!("   | {}", fields.join(", ")));
    }
    Ok(())
}
