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
use postrider::local::https::{Answer, Receiver, Request};
use postrider::{Key, Settings};
use postrider_actors::ChildId;
use serde_json::Value;
use sqlx::Connection;
use uuid::Uuid;

use super::results::{Expected, Results, settled};
use super::{Demo, LOOPBACK, Result, allowing, print, wait_for};

const ISSUER: &str = "https://id.example.com";
const ALGORITHM: SigningAlgorithm = SigningAlgorithm::Es256;

/// A client's reaction to a valid token.
#[derive(Clone, Copy)]
enum Reaction {
    Answers(StatusCode),
    AsksToWait,
    Redirects,
    Hangs,
    HangsUp,
}

/// A client of the identity provider.
#[derive(Clone, Copy)]
struct Client {
    name: &'static str,
    behaviour: &'static str,
    /// Its first reactions. It accepts all later tokens.
    script: &'static [Reaction],
    expected: Expected,
    certified_as: &'static str,
    /// The address in its logout URI.
    address: [u8; 4],
}

const fn client(
    name: &'static str,
    behaviour: &'static str,
    script: &'static [Reaction],
    expected: Expected,
) -> Client {
    Client { name, behaviour, script, expected, certified_as: LOOPBACK, address: [127, 0, 0, 1] }
}

/// It has a session of its own, so that its attempt is the only one under way when the sender is killed.
const ORPHANED: Client = client("orphaned", "its sender is killed", &[Reaction::Hangs], Expected::succeeds(2));

const CLIENTS: [Client; 8] = [
    client("prompt", "answers 200", &[], Expected::succeeds(1)),
    client("busy", "503 with Retry-After, twice", &[Reaction::AsksToWait; 2], Expected::succeeds(3)),
    client("hanging", "does not answer, once", &[Reaction::Hangs], Expected::succeeds(2)),
    client("dropping", "closes the connection, once", &[Reaction::HangsUp], Expected::succeeds(2)),
    client(
        "refusing",
        "answers 400",
        &[Reaction::Answers(StatusCode::BAD_REQUEST); 3],
        Expected::ends("failed: 400", 1),
    ),
    client("moved", "redirects", &[Reaction::Redirects; 3], Expected::ends("failed: 302", 1)),
    Client {
        certified_as: "another-name.example.com",
        ..client("impostor", "has a wrong certificate", &[], Expected::ends("pending: tls", 0))
    },
    Client {
        address: [127, 77, 0, 5],
        ..client("inside", "has a private address", &[], Expected::ends("failed: refused_destination", 0))
    },
];

pub(super) struct Logouts {
    keys: SigningKeys,
}

impl Logouts {
    pub(super) fn new(settings: &mut Settings) -> Result<Self> {
        let key = SigningKey::generate(ALGORITHM)?;
        settings.issuer = ISSUER.into();
        settings.signing_keys = vec![Key::text(key.to_pkcs8_pem()?)];
        Ok(Self { keys: SigningKeys::new(vec![key])? })
    }

    pub(super) async fn show(&self, demo: &mut Demo) -> Result<bool> {
        print("\n1. Logout: a session ends, and each client checks the signature of its token.\n");
        let mut receivers = Vec::new();
        for client in CLIENTS.into_iter().chain([ORPHANED]) {
            receivers.push((client, self.start(demo, client).await?));
        }
        let alone = sign_in(demo, "ada", &[ORPHANED]).await?;
        let (kept, ended) = (sign_in(demo, "bob", &CLIENTS).await?, sign_in(demo, "carol", &CLIENTS).await?);

        sign_out(demo, "ada", alone, true).await?;
        wait_for(|| receivers.iter().find(|(_, receiver)| !receiver.requests().is_empty())).await;
        kill_the_busy_sender(demo).await;
        wait_for(|| receivers.iter().find(|(_, receiver)| receiver.requests().len() > 1)).await;
        sign_out(demo, "bob", kept, false).await?;
        sign_out(demo, "carol", ended, true).await?;

        let (mut results, jwks, mut sessions) = (Results::default(), self.keys.jwks(), Vec::new());
        for (client, receiver) in &receivers {
            let id = demo.name(client.name);
            let found = settled(&mut demo.connection, &id, client.expected.result).await?;
            let tokens: Vec<Value> = receiver.requests().iter().filter_map(|one| claims(one, &jwks, &id)).collect();
            let arrivals = |delivery: &str| tokens.iter().filter(|token| token["jti"] == delivery).count();
            results.delivery((client.name, client.behaviour), client.expected, &found, arrivals);
            sessions.extend(tokens.iter().map(|token| token["sid"].clone()));
        }
        results.check(
            "no client heard of the sign-out that was rolled back",
            !sessions.contains(&kept.to_string().into()),
        );
        demo.receivers.extend(receivers.into_iter().map(|(_, receiver)| receiver));
        Ok(results.print())
    }

    /// Starts the client's receiver and registers it.
    async fn start(&self, demo: &mut Demo, client: Client) -> Result<Receiver> {
        let (id, name, narrator) = (demo.name(client.name), client.name, demo.narrator);
        let (audience, jwks) = (id.clone(), self.keys.jwks());
        let receiver = Receiver::start(demo.ca.certify(&[client.certified_as]), move |request, before| {
            let reaction = match claims(request, &jwks, &audience) {
                Some(_) => client.script.get(before).copied().unwrap_or(Reaction::Answers(StatusCode::OK)),
                None => Reaction::Answers(StatusCode::UNAUTHORIZED),
            };
            let (words, answer) = react(reaction);
            narrator.say(format_args!("{name} gets the token{} and {words}", if before > 0 { " again" } else { "" }));
            answer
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
        register_client(&mut demo.connection, &new, &allowing(client.address)).await?;
        Ok(receiver)
    }
}

fn react(reaction: Reaction) -> (String, Answer) {
    match reaction {
        Reaction::Answers(status) => (format!("answers {}", status.as_u16()), Answer::with(status)),
        Reaction::AsksToWait => (
            "answers 503 with Retry-After: 2".into(),
            Answer::with((StatusCode::SERVICE_UNAVAILABLE, [("retry-after", "2")])),
        ),
        Reaction::Redirects => ("answers 302".into(), Answer::with((StatusCode::FOUND, [("location", "/elsewhere")]))),
        Reaction::Hangs => ("does not answer".into(), Answer::Silence),
        Reaction::HangsUp => ("closes the connection".into(), Answer::HangUp),
    }
}

/// The claims of the request's logout token, if the published key has signed it for this client.
fn claims(request: &Request, jwks: &Value, client_id: &str) -> Option<Value> {
    let decode = |text: &str| BASE64_URL_SAFE_NO_PAD.decode(text).ok();
    let (_, token) = url::form_urlencoded::parse(&request.body).find(|(name, _)| name == "logout_token")?;
    let (signed, signature) = token.rsplit_once('.')?;
    let key = &jwks["keys"][0];
    let point = [vec![4], decode(key["x"].as_str()?)?, decode(key["y"].as_str()?)?].concat();
    UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point).verify(signed.as_bytes(), &decode(signature)?).ok()?;
    let claims: Value = serde_json::from_slice(&decode(signed.split_once('.')?.1)?).ok()?;
    (claims["iss"] == ISSUER && claims["aud"] == client_id).then_some(claims)
}

/// Creates an account with a session, from which each of `clients` gets tokens.
async fn sign_in(demo: &mut Demo, person: &str, clients: &[Client]) -> Result<SessionId> {
    let handle = demo.name(&format!("{person}-signed-in"));
    let account = create_account(&mut demo.connection, &handle).await?;
    let session = create_session(&mut demo.connection, account).await?;
    for client in clients {
        let (id, code) = (demo.name(client.name), Uuid::new_v4().simple().to_string());
        issue_code(&mut demo.connection, code.as_bytes(), &id, session).await?;
        redeem_code(&mut demo.connection, code.as_bytes()).await?;
    }
    Ok(session)
}

async fn sign_out(demo: &mut Demo, person: &str, session: SessionId, commits: bool) -> Result<()> {
    let mut transaction = demo.connection.begin().await?;
    let recorder = demo.subsystem.recorder();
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

async fn kill_the_busy_sender(demo: &Demo) {
    let actors = || demo.subsystem.health().tree.actors.into_iter();
    let busy = || actors().find(|actor| matches!(actor.child, ChildId::Sender(..)) && actor.in_flight > 0);
    let Some(sender) = wait_for(busy).await.map(|actor| actor.child) else { return };
    demo.subsystem.kill(&sender);
    demo.narrator.say(format_args!("the demo kills the actor {sender} in that attempt"));
    if wait_for(|| actors().find(|actor| actor.child == sender && actor.restarts > 0)).await.is_some() {
        let lease = Settings::default().lease;
        demo.narrator.say(format_args!("the supervisor restarts it, and ends the delivery's {lease:?} lease early"));
    }
}
