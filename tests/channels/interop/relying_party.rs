//! Relying parties of other projects accept Postrider's logout tokens and refuse all others.

use postrider::identity::directory::LogoutOptions;
use postrider::identity::{create_account, set_logout_options};
use postrider::keys::signing::{SigningAlgorithm, SigningKeys};

use crate::interop::apache::Apache;
use crate::interop::express::Express;
use crate::interop::fixture::{RelyingPartyFixture, generate, losing_the_first_answer};
use crate::interop::provider::CLIENT_ID;

async fn ends_the_session_that_the_logout_token_names_and_no_other(algorithm: SigningAlgorithm) {
    let site = RelyingPartyFixture::<Apache>::new(algorithm).await;
    let (alice, mut of_alice) = site.signed_in(site.world.account).await;
    let (_, mut of_alice_elsewhere) = site.signed_in(site.world.account).await;
    let bob = create_account(&mut site.world.database.connect().await, "bob").await.unwrap();
    let (_, mut of_bob) = site.signed_in(bob).await;

    assert_eq!(site.revoke(alice, "succeeded").await, None);
    site.assert_signed_out(&mut of_alice).await;
    site.assert_signed_in(&mut of_bob).await;
    site.assert_signed_in(&mut of_alice_elsewhere).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn mod_auth_openidc_ends_the_session_that_an_es256_logout_token_names_and_no_other() {
    ends_the_session_that_the_logout_token_names_and_no_other(SigningAlgorithm::Es256).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn mod_auth_openidc_ends_the_session_that_an_rs256_logout_token_names_and_no_other() {
    ends_the_session_that_the_logout_token_names_and_no_other(SigningAlgorithm::Rs256).await;
}

/// Apache does not end a session for every logout token, so the tests above are able to fail.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn mod_auth_openidc_refuses_a_logout_token_signed_with_a_key_that_is_not_published() {
    let mut site = RelyingPartyFixture::<Apache>::new(SigningAlgorithm::Es256).await;
    let (session, mut browser) = site.signed_in(site.world.account).await;
    site.world.keys = SigningKeys::new(vec![generate(SigningAlgorithm::Es256)]).unwrap();
    assert_eq!(site.revoke(session, "failed").await.as_deref(), Some("400"));
    site.assert_signed_in(&mut browser).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn mod_auth_openidc_refuses_a_repeat_after_a_lost_answer_unless_it_has_another_jti() {
    let site = RelyingPartyFixture::<Apache>::new(SigningAlgorithm::Es256).await;
    let mut options = LogoutOptions::default();
    for (jti_per_attempt, status, error) in [(false, "failed", Some("probably_logged_out")), (true, "succeeded", None)]
    {
        let gateway = losing_the_first_answer(&site).await;
        site.world.register(CLIENT_ID, &gateway, "/logout").await;
        options.jti_per_attempt = jti_per_attempt;
        set_logout_options(&mut site.world.database.connect().await, CLIENT_ID, options).await.unwrap();
        let (session, mut browser) = site.signed_in(site.world.account).await;
        let subsystem = site.world.start().await;
        site.world.sign_out(&mut site.world.database.connect().await, session).await;
        let row = site.world.becomes(CLIENT_ID, status).await;
        subsystem.shut_down().await;
        assert_eq!((row.attempts, row.last_error.as_deref()), (2, error));
        site.assert_signed_out(&mut browser).await;
        site.world.database.execute("delete from postrider.deliveries").await;
    }
}

/// It signs the account out everywhere, because it also keeps the token's `sub`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn express_openid_connect_ends_every_session_of_the_account_that_a_logout_token_names_and_no_other() {
    let site = RelyingPartyFixture::<Express>::new(SigningAlgorithm::Es256).await;
    let (alice, mut of_alice) = site.signed_in(site.world.account).await;
    let (_, mut of_alice_elsewhere) = site.signed_in(site.world.account).await;
    let bob = create_account(&mut site.world.database.connect().await, "bob").await.unwrap();
    let (_, mut of_bob) = site.signed_in(bob).await;

    assert_eq!(site.revoke(alice, "succeeded").await, None);
    site.assert_signed_out(&mut of_alice).await;
    site.assert_signed_out(&mut of_alice_elsewhere).await;
    site.assert_signed_in(&mut of_bob).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn express_openid_connect_refuses_a_logout_token_signed_with_a_key_that_is_not_published() {
    let mut site = RelyingPartyFixture::<Express>::new(SigningAlgorithm::Es256).await;
    let (session, mut browser) = site.signed_in(site.world.account).await;
    site.world.keys = SigningKeys::new(vec![generate(SigningAlgorithm::Es256)]).unwrap();
    assert_eq!(site.revoke(session, "failed").await.as_deref(), Some("400"));
    site.assert_signed_in(&mut browser).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn express_openid_connect_accepts_a_repeat_after_a_lost_answer() {
    let site = RelyingPartyFixture::<Express>::new(SigningAlgorithm::Es256).await;
    let gateway = losing_the_first_answer(&site).await;
    site.world.register(CLIENT_ID, &gateway, "/logout").await;
    let (session, mut browser) = site.signed_in(site.world.account).await;
    let subsystem = site.world.start().await;
    site.world.sign_out(&mut site.world.database.connect().await, session).await;
    let row = site.world.becomes(CLIENT_ID, "succeeded").await;
    subsystem.shut_down().await;
    assert_eq!((row.attempts, row.last_error), (2, None));
    site.assert_signed_out(&mut browser).await;
}
