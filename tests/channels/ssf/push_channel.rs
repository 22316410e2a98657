//! The requests and tokens that are pushed to a receiver.

use postrider::channels::ssf::{
    AccountDisabledReason, Credential, CredentialChange, EventType, Initiator, StreamStatus, SubjectClaim,
    SubjectFormat,
};
use postrider::identity::directory::Notice;
use postrider::identity::{
    AccountEnabled, CredentialChangeRequired, CredentialChanged, RecoveryInformationChanged, delete_account,
    disable_account, enable_account, notify, request_recovery, request_stream_verification, set_subject_claim,
};
use serde_json::json;
use support::sql::intercept_reads;

use crate::ssf::fixture::{ISSUER, SsfFixture, bodies, claims, joserfc, link_keys, push};

const CAEP: &str = "https://schemas.openid.net/secevent/caep/event-type/";
const RISC: &str = "https://schemas.openid.net/secevent/risc/event-type/";
const SSF: &str = "https://schemas.openid.net/secevent/ssf/event-type/";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn checks_28_to_33_a_post_of_the_token_alone_with_the_streams_authorization_verbatim() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    world.keep_secret("okta", "Bearer  a.b-c==");
    let with = world.stream("with", push(&receiver, "/events?tenant=a%2Fb"), Some("okta")).await;
    let subsystem = world.start().await;
    world.sign_out().await;
    let row = world.come_to(with, &[("succeeded", None)]).await.remove(0);
    let without = world.pushing("without", &receiver).await;
    world.sign_out().await;
    world.come_to(without, &[("succeeded", None)]).await;
    world.come_to(with, &[("succeeded", None), ("succeeded", None)]).await;
    subsystem.shut_down().await;

    let seen = receiver.seen();
    let (head, body) = seen[0].request.split_once("\r\n\r\n").unwrap();
    let mut lines = head.lines();
    assert_eq!(lines.next(), Some("POST /events?tenant=a%2Fb HTTP/1.1"));
    let mut headers: Vec<&str> = lines.collect();
    headers.sort_unstable();
    let expected = [
        "accept-encoding: identity".to_owned(),
        "accept: application/json".to_owned(),
        "authorization: Bearer  a.b-c==".to_owned(),
        format!("content-length: {}", body.len()),
        "content-type: application/secevent+jwt".to_owned(),
        format!("host: 127.0.0.1:{}", receiver.port()),
        concat!("user-agent: postrider/", env!("CARGO_PKG_VERSION")).to_owned(),
    ];
    assert_eq!(headers, expected);
    let claims = world.read(&mut joserfc(), body, "with");
    assert_eq!(claims["jti"], row.id.to_string());
    let bare = seen.iter().filter(|seen| !seen.request.contains("authorization:")).count();
    assert_eq!((seen.len(), bare), (3, 1), "31: none is sent where the stream has none");
}

/// joserfc reads each token. The peer refuses every claim or member that the specifications do not have.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn checks_01_to_27_each_event_conforms_to_the_specifications() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let stream = world.pushing("rp", &receiver).await;
    let recorder = world.recorder();
    let session = world.sign_out().await;
    let mut connection = world.database.connect().await;
    let added = Notice::PasskeyAdded { name: "Blue key".into() };
    notify(&mut connection, &recorder, world.account, &added).await.unwrap().committed();
    let hijacked = Some(AccountDisabledReason::Hijacking);
    assert!(disable_account(&mut connection, &recorder, world.account, hijacked).await.unwrap().committed());
    assert!(!disable_account(&mut connection, &recorder, world.account, None).await.unwrap().committed());
    let state = Some("VGhpcyBpcyBhbiBleGFtcGxl");
    request_stream_verification(&mut connection, &recorder, stream, state).await.unwrap().committed();
    request_stream_verification(&mut connection, &recorder, stream, None).await.unwrap().committed();
    let subsystem = world.start().await;
    world.come_to(stream, &[("succeeded", None); 5]).await;
    subsystem.shut_down().await;

    let user = json!({ "format": "iss_sub", "iss": ISSUER, "sub": world.account.to_string() });
    let session = json!({ "format": "opaque", "id": session.to_string() });
    let itself = json!({ "format": "opaque", "id": stream.to_string() });
    let expected = [
        (format!("{CAEP}session-revoked"), json!({ "format": "complex", "user": user, "session": session })),
        (format!("{CAEP}credential-change"), user.clone()),
        (format!("{RISC}account-disabled"), user),
        (format!("{SSF}verification"), itself.clone()),
        (format!("{SSF}verification"), itself),
    ];
    let mut peer = joserfc();
    let told: Vec<_> = bodies(&receiver).iter().map(|token| world.read(&mut peer, token, "rp")).collect();
    for (claims, (uri, subject)) in told.iter().zip(&expected) {
        assert!(claims["events"].get(uri).is_some(), "in order: {claims}");
        assert_eq!(&claims["sub_id"], subject);
    }
    let event = |nth: usize| &told[nth]["events"][&expected[nth].0];
    assert_eq!(event(0)["initiating_entity"], "user");
    assert_eq!(event(0)["event_timestamp"], told[0]["iat"].as_i64().unwrap() + 5);
    assert_eq!((&event(1)["change_type"], &event(1)["credential_type"]), (&json!("create"), &json!("fido2-platform")));
    assert_eq!(event(2), &json!({ "reason": "hijacking" }));
    assert_eq!((event(3), event(4)), (&json!({ "state": state }), &json!({})), "26: echoed, or absent");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn check_07_a_stream_gets_its_subject_format_and_event_types() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let endpoint = || push(&receiver, "/");
    let only = [EventType::AccountDisabled];
    let other = world.stream_with("other", endpoint(), None, &only, SubjectFormat::IssSub).await;
    let iss_sub = world.stream_with("iss_sub", endpoint(), None, EventType::ALL, SubjectFormat::IssSub).await;
    let subsystem = world.start().await;
    world.sign_out().await;
    world.come_to(iss_sub, &[("succeeded", None)]).await;
    let email = world.stream_with("email", endpoint(), None, EventType::ALL, SubjectFormat::Email).await;
    world.sign_out().await; // the account has no address yet
    world.come_to(email, &[("succeeded", None)]).await;
    world
        .database
        .execute(
            "insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
             select gen_random_uuid(), id, 'alice@example.com', true, now() from postrider_identity.accounts",
        )
        .await;
    world.sign_out().await;
    world.come_to(email, &[("succeeded", None), ("succeeded", None)]).await;
    world.come_to(iss_sub, &[("succeeded", None); 3]).await;
    subsystem.shut_down().await;
    assert!(world.rows(other).await.is_empty());

    let mut peer = joserfc();
    let tokens = bodies(&receiver);
    let mut of = |audience: &str| -> Vec<_> {
        let mine = tokens.iter().filter(|token| claims(token)["aud"] == audience);
        mine.map(|token| world.read(&mut peer, token, audience)["sub_id"].clone()).collect()
    };
    let user = json!({ "format": "iss_sub", "iss": ISSUER, "sub": world.account.to_string() });
    assert_eq!(of("iss_sub"), [user.clone(), user.clone(), user.clone()]);
    assert_eq!(of("email"), [user, json!({ "format": "email", "email": "alice@example.com" })]);
}

/// C56, checks 13 and 40.
#[tokio::test(flavor = "multi_thread")]
async fn c56_every_attempt_sends_the_same_bytes() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["503 Later", "500 Oops", "202 Accepted"]).await;
    let stream = world.pushing("rp", &receiver).await;
    let subsystem = world.start().await;
    world.sign_out().await;
    let row = world.come_to(stream, &[("succeeded", None)]).await.remove(0);
    subsystem.shut_down().await;
    assert_eq!(row.attempts, 3);
    let sent = bodies(&receiver);
    assert!(sent.len() == 3 && sent[0] == sent[1] && sent[1] == sent[2], "{sent:?}");
}

/// Check 27: the receiver is told before its stream is paused and after it is enabled again.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn check_27_a_paused_push_stream_sends_only_status_events() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let stream = world.pushing("rp", &receiver).await;
    let subsystem = world.start().await;
    world.set(stream, StreamStatus::Paused).await;
    world.come_to(stream, &[("succeeded", None)]).await;
    world.sign_out().await;
    world.sign_out().await;
    let waiting = [("succeeded", None), ("pending", Some("receiver_paused")), ("pending", None)];
    let rows = world.come_to(stream, &waiting).await;
    assert_eq!(rows[1].attempts, 0, "a wait is no attempt");
    world.set(stream, StreamStatus::Enabled).await;
    world.come_to(stream, &[("succeeded", None); 4]).await;
    subsystem.shut_down().await;
    let mut peer = joserfc();
    let told: Vec<_> = bodies(&receiver).iter().map(|token| world.read(&mut peer, token, "rp")).collect();
    let updated = |nth: usize| told[nth]["events"][format!("{SSF}stream-updated")].clone();
    assert_eq!(updated(0), json!({ "status": "paused", "reason": "maintenance" }));
    assert!(told.len() == 4 && updated(3)["status"] == "enabled", "what waited was recorded before: {told:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn account_lifecycle_events_keep_the_address_after_deletion() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let stream = world.telling_all("rp", push(&receiver, "/events"), SubjectClaim::Both).await;
    let (account, recorder) = (world.person("ada").await, world.recorder());
    let mut connection = world.database.connect().await;
    assert!(!enable_account(&mut connection, &recorder, account).await.unwrap().committed(), "it is active");
    assert!(disable_account(&mut connection, &recorder, account, None).await.unwrap().committed());
    assert!(enable_account(&mut connection, &recorder, account).await.unwrap().committed());
    request_recovery(&mut connection, &recorder, &link_keys(), account).await.unwrap().committed();
    recorder.record(&mut connection, &RecoveryInformationChanged { account }).await.unwrap();
    recorder.record(&mut connection, &CredentialChangeRequired { account }).await.unwrap();
    delete_account(&mut connection, &recorder, account).await.unwrap().committed();
    let subsystem = world.start().await;
    world.come_to(stream, &[("succeeded", None); 6]).await;
    subsystem.shut_down().await;

    let ada = json!({ "format": "email", "email": "ada@example.com" });
    let told: Vec<_> = bodies(&receiver).iter().map(|token| claims(token)).collect();
    let expected = [
        "account-disabled",
        "account-enabled",
        "recovery-activated",
        "recovery-information-changed",
        "account-credential-change-required",
        "account-purged",
    ];
    for (claims, name) in told.iter().zip(expected) {
        assert_eq!(claims["events"], json!({ format!("{RISC}{name}"): { "subject": ada } }), "in order");
        assert_eq!(claims["sub_id"], ada);
    }
    assert_eq!(told.len(), expected.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_for_an_account_that_the_directory_lacks_is_refused() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let stream = world.telling_all("rp", push(&receiver, "/events"), SubjectClaim::Both).await;
    let (transaction, recorder) = (&mut world.database.pool().begin().await.unwrap(), world.recorder());
    let own_user = sqlx::query_scalar("select postrider.account_id('42')");
    let own_user = own_user.fetch_one(&mut **transaction).await.unwrap();

    for account in [own_user, world.account] {
        let (credential, change, by) = (Credential::Password, CredentialChange::Update, Initiator::User);
        for recorded in [
            recorder.record(transaction, &CredentialChanged { account, credential, change, by }).await,
            recorder.record(transaction, &RecoveryInformationChanged { account }).await,
            recorder.record(transaction, &CredentialChangeRequired { account }).await,
        ] {
            let refusal = recorded.err().map(|error| format!("{error:?}"));
            assert_eq!(refusal.is_some(), account == own_user, "{refusal:?}");
            assert!(refusal.is_none_or(|refusal| refusal.contains("tell_streams")));
        }
    }

    let subjects = sqlx::query_scalar("select subject from postrider.deliveries where owner = $1");
    let subjects: Vec<String> = subjects.bind(stream.to_string()).fetch_all(&mut **transaction).await.unwrap();
    assert_eq!(subjects, vec![world.account.to_string(); 3]);
}

/// joserfc refuses a token with any claim that the specifications do not have.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_risc_event_has_the_claims_of_the_specification_unless_its_stream_asks_for_others() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let stream = world.telling_all("rp", push(&receiver, "/events"), SubjectClaim::SubId).await;
    let (recorder, account) = (world.recorder(), world.account);
    let mut connection = world.database.connect().await;
    recorder.record(&mut connection, &AccountEnabled { account }).await.unwrap();
    set_subject_claim(&mut connection, stream, SubjectClaim::Subject).await.unwrap();
    recorder.record(&mut connection, &AccountEnabled { account }).await.unwrap();
    let subsystem = world.start().await;
    world.come_to(stream, &[("succeeded", None); 2]).await;
    subsystem.shut_down().await;
    let claims_of_first = world.read(&mut joserfc(), &bodies(&receiver)[0], "rp");
    assert_eq!(claims_of_first["events"], json!({ format!("{RISC}account-enabled"): {} }));
    let second = claims(&bodies(&receiver)[1]);
    assert_eq!(second.get("sub_id"), None);
    let subject = json!({ "format": "iss_sub", "iss": ISSUER, "sub": account.to_string() });
    assert_eq!(second["events"], json!({ format!("{RISC}account-enabled"): { "subject": subject } }));
}

#[tokio::test]
async fn the_attempts_of_a_stream_share_their_reads() {
    const EVENTS: usize = 60;
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let stream = world.pushing("rp", &receiver).await;
    let record =
        format!("select postrider.tell_streams('session-revoked', 'u' || n) from generate_series(1, {EVENTS}) n");
    world.database.execute(&record).await;
    world.database.execute(&intercept_reads("postrider_identity.event_streams", "audience", "null")).await;

    let _subsystem = world.start().await;
    world.come_to(stream, &[("succeeded", None); EVENTS]).await;
    let reads =
        world.database.scalar::<i64>("select case when is_called then last_value else 0 end from public.reads").await;
    assert!((1..EVENTS as i64).contains(&reads), "{reads} reads");
}
