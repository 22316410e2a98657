//! A logout reaches relying parties with the rules of common products, also if an answer is lost on the way.

use postrider::identity::directory::LogoutOptions;
use postrider::identity::{SessionId, set_logout_options};
use postrider::keys::signing::{KeyFile, SigningAlgorithm, SigningKeys};
use postrider::queue::{self, DeliveryRow};
use postrider_actors::DeliveryId;

use crate::logout::fixture::LogoutFixture;
use crate::logout::relying_party::{Product, RelyingParty};

/// The client ids, each with the product that it runs and its options.
type Clients = [(&'static str, Product, LogoutOptions)];

fn options(set: impl FnOnce(&mut LogoutOptions)) -> LogoutOptions {
    let mut options = LogoutOptions::default();
    set(&mut options);
    options
}

/// An issuer that publishes its keys under names of its own.
async fn issuer() -> LogoutFixture {
    let file = |name: &str| KeyFile::parse(format!("{}/tests/data/keys/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let keys = SigningKeys::from_key_files(&[file("rsa2048.jwk"), file("p256_pkcs8.pem#idp/2026")]).unwrap();
    LogoutFixture { keys, ..LogoutFixture::new().await }
}

/// Registers the clients and signs them in to one session.
async fn sign_in(
    world: &LogoutFixture,
    clients: &Clients,
    algorithm: SigningAlgorithm,
) -> (SessionId, Vec<RelyingParty>) {
    let mut parties = Vec::new();
    for (id, product, options) in clients {
        let party = RelyingParty::start(*product, id, &world.ca, world.keys.jwks()).await;
        world.register_signed(id, &party.receiver, "/logout", algorithm).await;
        assert!(set_logout_options(&mut world.database.connect().await, id, *options).await.unwrap());
        parties.push(party);
    }
    let ids: Vec<&str> = clients.iter().map(|(id, ..)| *id).collect();
    let session = world.session(&ids).await;
    parties.iter().for_each(|party| party.sign_in(session));
    (session, parties)
}

async fn explained(world: &LogoutFixture, row: &DeliveryRow) -> String {
    let id = DeliveryId::from_uuid(row.id);
    let (now, why) = queue::explain(&mut world.database.connect().await, id, &[]).await.unwrap().unwrap();
    why.iter().map(|why| why.sentence(now)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn spring_security_logs_out_despite_faults_if_options_are_set() {
    let world = issuer().await;
    let usual = LogoutOptions::default();
    let clients = [
        ("usual", Product::SpringSecurity, usual),
        ("answer-lost", Product::SpringSecurity, usual),
        ("fails-once", Product::SpringSecurity, options(|options| options.retry_400 = true)),
        ("fails-for-good", Product::SpringSecurity, usual),
        ("old", Product::OldSpringSecurity, options(|options| options.omit_typ = true)),
        ("old-unset", Product::OldSpringSecurity, usual),
    ];
    let (session, parties) = sign_in(&world, &clients, SigningAlgorithm::Rs256).await;
    parties[1].lose_an_answer();
    parties[2].fail_a_logout();
    parties[3].fail_a_logout();
    let subsystem = world.start().await;
    world.sign_out(&mut world.database.connect().await, session).await;
    for (client, attempts) in [("usual", 1), ("answer-lost", 2), ("fails-once", 2), ("old", 1)] {
        assert_eq!(world.becomes(client, "succeeded").await.attempts, attempts, "{client}");
    }
    for client in ["fails-for-good", "old-unset"] {
        assert_eq!(world.becomes(client, "failed").await.last_error.as_deref(), Some("400"), "{client}");
    }
    subsystem.shut_down().await;
    let signed_in: Vec<bool> = parties.iter().map(|party| party.is_signed_in(session)).collect();
    assert_eq!(signed_in, [false, false, false, true, false, true]);
}

#[tokio::test(flavor = "multi_thread")]
async fn mod_auth_openidc_refuses_a_repeat_and_the_delivery_says_what_that_means() {
    let world = issuer().await;
    let usual = LogoutOptions::default();
    let clients = [
        ("usual", Product::ModAuthOpenidc, usual),
        ("answer-lost", Product::ModAuthOpenidc, usual),
        ("own-jtis", Product::ModAuthOpenidc, options(|options| options.jti_per_attempt = true)),
    ];
    let (session, parties) = sign_in(&world, &clients, SigningAlgorithm::Es256).await;
    parties[1].lose_an_answer();
    parties[2].lose_an_answer();
    let subsystem = world.start().await;
    world.sign_out(&mut world.database.connect().await, session).await;
    assert_eq!(world.becomes("usual", "succeeded").await.attempts, 1);
    assert_eq!(world.becomes("own-jtis", "succeeded").await.attempts, 2);
    // 400 also means that the logout failed, so the delivery does not claim success.
    let refused = world.becomes("answer-lost", "failed").await;
    assert_eq!((refused.attempts, refused.last_error.as_deref()), (2, Some("probably_logged_out")));
    let explained = explained(&world, &refused).await;
    assert!(explained.contains("Probably logged out already"), "{explained}");
    subsystem.shut_down().await;
    assert!(parties.iter().all(|party| !party.is_signed_in(session)));
}

/// Without a process that records it, an attempt is as good as one without an answer. One that never reached the client
/// is not: then 400 is a refusal.
#[tokio::test(flavor = "multi_thread")]
async fn a_400_is_a_plain_refusal_unless_an_earlier_attempt_may_have_arrived() {
    let world = LogoutFixture::new().await;
    let clients = ["first", "after-503", "after-504", "after-520", "after-a-crash", "after-a-kill"];
    let first = world.answering(&["400 No"]).await;
    let after_503 = world.answering(&["503 Later", "400 No"]).await;
    let after_504 = world.answering(&["504 Gateway Timeout", "400 No"]).await;
    let after_520 = world.answering(&["520 Unknown Error", "400 No"]).await;
    let after_crash = world.answering(&["400 No"]).await;
    let after_kill = world.answering(&["400 No"]).await;
    for (client, receiver) in
        clients.iter().zip([&first, &after_503, &after_504, &after_520, &after_crash, &after_kill])
    {
        world.register(client, receiver, "/").await;
    }
    world.tell(&clients).await;
    // As if a process had claimed it, and had died before it recorded an outcome.
    world
        .database
        .execute(
            "update postrider.deliveries
                set claim_token = gen_random_uuid(), attempt = 1, due_at = now() - interval '1 second'
              where owner = 'after-a-crash'",
        )
        .await;
    world
        .database
        .execute(
            "update postrider.deliveries
                set attempt = 1, history = postrider.with_attempt(
                        history => null, attempt => 1, took => 5, outcome => 'retried', replica => '0a1b2c3d',
                        error => 'sender_died', code => null)
              where owner = 'after-a-kill'",
        )
        .await;
    let subsystem = world.start().await;
    let repeat = "probably_logged_out";
    for (client, error) in clients.iter().zip(["400", "400", repeat, repeat, repeat, repeat]) {
        assert_eq!(world.becomes(client, "failed").await.last_error.as_deref(), Some(error), "{client}");
    }
    subsystem.shut_down().await;
}
