//! The order of a stream's tokens: that of commits for each account, with events about the stream in their place.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use postrider::channels::ssf::{StreamStatus, SubjectClaim};
use postrider::identity::{AccountId, StreamId, remove_stream, request_stream_verification};
use postrider::queue::{self, audit};
use postrider_actors::{AuditPolicy, DeliveryId};
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, PgConnection, Row};

use crate::ssf::fixture::{SOON, SsfFixture, bodies, claims, push};
use support::eventually;
use support::outbound::{Receiver, Step, http};

/// A receiver that answers each token by its claims.
async fn answering_by(world: &SsfFixture, status: impl Fn(&Value) -> &'static str + Send + Sync + 'static) -> Receiver {
    let answer = move |request: &str| {
        let token = request.split_once("\r\n\r\n").unwrap().1;
        Some(http(status(&claims(token)), &["Content-Length: 0"], ""))
    };
    world.receiver(vec![vec![Step::Answer(Arc::new(answer))]]).await
}

fn is_about(claims: &Value, account: AccountId) -> bool {
    claims["sub_id"]["user"]["sub"] == account.to_string()
}

/// The subject of each request: a session, or the word for an event of the stream.
fn told(receiver: &Receiver) -> Vec<String> {
    let what = |token: &String| {
        let claims = claims(token);
        let (uri, event) = claims["events"].as_object().unwrap().iter().next().unwrap();
        let session = claims["sub_id"]["session"]["id"].as_str();
        let status = event["status"].as_str().or(uri.rsplit('/').next());
        session.or(status).unwrap().to_owned()
    };
    bodies(receiver).iter().map(what).collect()
}

/// The place of the last request about `what`, which the receiver accepted.
fn accepted(told: &[String], what: &str) -> usize {
    told.iter().rposition(|told| told == what).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_token_holds_back_nothing_and_can_be_retried() {
    let world = SsfFixture::new().await;
    let (ada, ben, cleo) = (world.account, world.person("ben").await, world.person("cleo").await);
    let has_refused = AtomicBool::new(false);
    let receiver = answering_by(&world, move |claims| match claims {
        claims if is_about(claims, cleo) => "500 Oops", // again and again
        claims if is_about(claims, ada) && !has_refused.swap(true, Ordering::Relaxed) => "400 Bad Request",
        _ => "202 Accepted",
    })
    .await;
    let stream = world.pushing("rp", &receiver).await;
    world.sign_out_of(cleo).await;
    let of_ada = [world.sign_out_of(ada).await, world.sign_out_of(ada).await];
    let of_ben = [world.sign_out_of(ben).await, world.sign_out_of(ben).await];
    let subsystem = world.start().await;
    let (busy, well) = (("pending", Some("500")), ("succeeded", None));
    let rows = world.come_to(stream, &[busy, ("failed", Some("400")), well, well, well]).await;
    let by = queue::Operator::new("night").unwrap();
    queue::retry(&mut world.database.connect().await, DeliveryId::from_uuid(rows[1].id), &by).await.unwrap();
    world.come_to(stream, &[busy, well, well, well, well]).await;
    subsystem.shut_down().await;
    let told = told(&receiver);
    for [first, second] in [[of_ada[1], of_ada[0]], of_ben] {
        assert!(accepted(&told, &first.to_string()) < accepted(&told, &second.to_string()), "{told:?}");
    }
}

/// The receiver does not take the first token at once, so all others have time to overtake it.
#[tokio::test(flavor = "multi_thread")]
async fn stream_events_follow_what_was_recorded_before_them_and_precede_the_rest() {
    let world = SsfFixture::new().await;
    let ben = world.person("ben").await;
    let requests = AtomicUsize::new(0);
    let late = move |_: &Value| if requests.fetch_add(1, Ordering::Relaxed) < 3 { "503 Later" } else { "202 Accepted" };
    let receiver = answering_by(&world, late).await;
    let stream = world.pushing("rp", &receiver).await;
    let first = world.sign_out().await.to_string();
    world.set(stream, StreamStatus::Paused).await;
    world.set(stream, StreamStatus::Enabled).await;
    let second = world.sign_out_of(ben).await.to_string();
    let (connection, recorder) = (&mut world.database.connect().await, world.recorder());
    request_stream_verification(connection, &recorder, stream, None).await.unwrap().committed();
    let third = world.sign_out().await.to_string();
    let subsystem = world.start().await;
    world.come_to(stream, &[("succeeded", None); 6]).await;
    subsystem.shut_down().await;
    let first = first.as_str();
    assert_eq!(told(&receiver), [first, first, first, first, "paused", "enabled", &second, "verification", &third]);
}

/// A pause holds back what waits, so the news of it does not wait for that.
#[tokio::test(flavor = "multi_thread")]
async fn a_paused_stream_keeps_what_waits_and_sends_it_soon_after_it_is_resumed_or_ends_it_when_removed() {
    let world = SsfFixture::new().await;
    let ben = world.person("ben").await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let (stream, removed) = (world.pushing("rp", &receiver).await, world.pushing("removed", &receiver).await);
    world.sign_out().await;
    world.sign_out_of(ben).await;
    world.set(stream, StreamStatus::Paused).await;
    world.set(removed, StreamStatus::Paused).await;
    let subsystem = world.start().await;
    let waits = ("pending", Some("receiver_paused"));
    world.come_to(stream, &[waits, waits, ("succeeded", None)]).await;
    world.come_to(removed, &[waits, waits, ("succeeded", None)]).await;
    remove_stream(&mut world.database.connect().await, removed).await.unwrap();
    let ended = ("cancelled", Some("receiver_removed"));
    world.come_to(removed, &[ended, ended, ("succeeded", None)]).await;
    world.set(stream, StreamStatus::Enabled).await;
    world.come_to(stream, &[("succeeded", None); 4]).await;
    subsystem.shut_down().await;
    assert_eq!(told(&receiver).last().map(String::as_str), Some("enabled"));
}

/// Records the end of `session` as the first release does: in the order of the whole stream.
async fn record_as_before(connection: &mut PgConnection, stream: StreamId, account: AccountId, session: &str) {
    let payload = json!({
        "audience": "rp", "issued_at": 1, "transaction": uuid::Uuid::now_v7(), "algorithm": "RS256",
        "subject": { "session": { "user": { "iss_sub": account }, "session": session } },
        "event": { "session_revoked": { "by": "user", "reason": "the person signed out" } },
    });
    let draw = format!("execute draw_ordinals ('{{ssf_push}}', '{{{stream}}}', '{{1}}')");
    let drawn = sqlx::raw_sql(AssertSqlSafe(draw)).fetch_one(&mut *connection).await.unwrap();
    let (ordinal, unfinished): (i64, i64) = (drawn.get("last_ordinal"), drawn.get("unfinished"));
    let (waits, id, event) = (unfinished > 1, uuid::Uuid::now_v7(), uuid::Uuid::now_v7());
    let endpoint = "select s.endpoint from postrider_identity.event_streams s where s.id = $1";
    let endpoint: String = sqlx::query_scalar(endpoint).bind(stream).fetch_one(&mut *connection).await.unwrap();
    let record = format!(
        "execute record ('{event}', 'session_revoked', '{{}}', '{id}', 'ssf_push', '{stream}', '{account}', '{stream}',
                         '{endpoint}', '{payload}', {ordinal}, {waits}, '0 s', null, null, null)"
    );
    sqlx::raw_sql(AssertSqlSafe(record)).execute(connection).await.unwrap();
}

/// The first release has left an event. The receiver refuses the first token of each account at first.
#[tokio::test(flavor = "multi_thread")]
async fn an_accounts_events_stay_in_order_whichever_release_recorded_them() {
    let world = SsfFixture::new().await;
    let (ada, ben) = (world.account, world.person("ben").await);
    let requests = AtomicUsize::new(0);
    let late = move |_: &Value| if requests.fetch_add(1, Ordering::Relaxed) < 6 { "503 Later" } else { "202 Accepted" };
    let receiver = answering_by(&world, late).await;
    let stream = world.pushing("rp", &receiver).await;
    let older = &mut world.database.connect().await;
    sqlx::raw_sql(include_str!("first_release.sql")).execute(&mut *older).await.unwrap();

    let mut expected = Vec::new(); // of each account
    record_as_before(older, stream, ada, "ada 1").await;
    expected.push(vec!["ada 1".to_owned(), world.sign_out_of(ada).await.to_string()]);
    expected.push(vec![world.sign_out_of(ben).await.to_string()]);
    expected[1].push(world.sign_out_of(ben).await.to_string());
    expected[0].push(world.sign_out_of(ada).await.to_string());

    let keys: Vec<String> = world.rows(stream).await.into_iter().filter_map(|row| row.ordering_key).collect();
    let (whole, of_ben) = (stream.to_string(), format!("{stream}/{ben}"));
    let (whole, of_ben) = (whole.as_str(), of_ben.as_str());
    assert_eq!(keys, [whole, whole, of_ben, of_ben, whole]);
    let subsystem = world.start().await;
    world.come_to(stream, &[("succeeded", None); 5]).await;
    eventually(SOON, "each key has ended", async || {
        let left = "select coalesce(sum(unfinished), 0)::bigint from postrider.delivery_orderings";
        sqlx::query_scalar::<_, i64>(left).fetch_one(world.database.pool()).await.unwrap() == 0
    })
    .await;
    subsystem.shut_down().await;
    let told = told(&receiver);
    for sessions in expected {
        assert!(sessions.iter().map(|session| accepted(&told, session)).is_sorted(), "{sessions:?} in {told:?}");
    }
    let rows = 1000.try_into().unwrap();
    let policy = AuditPolicy { channels: postrider::channels::built_in(), older_than: SOON, rows };
    let audited = audit::audit(&mut world.database.connect().await, &policy, SOON).await.unwrap();
    assert_eq!(audited.findings, []);
}

/// An earlier release has left a refused token at the head of its key, for longer than its retention. The trigger
/// does not see that failure, because the row has another channel meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn cleanup_frees_a_key_that_an_earlier_release_left_blocked_and_gives_its_tokens_a_new_maximum_age() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let stream = world.pushing("rp", &receiver).await;
    world.sign_out().await;
    let later = world.sign_out().await;
    let blocked = "update postrider.deliveries set channel = 'earlier', status_since = now() - interval '31 days';
                   update postrider.deliveries set status = 'failed', attempt = 1 where claimable;
                   update postrider.deliveries set channel = 'ssf_push'";
    world.database.execute(blocked).await;
    assert!(world.rows(stream).await[0].ordering_key.is_some());

    let subsystem = world.start().await;
    world.come_to(stream, &[("succeeded", None)]).await;
    subsystem.shut_down().await;
    assert_eq!(told(&receiver), [later.to_string()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_token_holds_back_nothing() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let stream = world.pushing("rp", &receiver).await;
    world.sign_out().await;
    world.database.execute("update postrider.deliveries set status_since = now() - interval '25 h'").await;
    let later = world.sign_out().await;

    let subsystem = world.start().await;
    world.come_to(stream, &[("failed", Some("expired")), ("succeeded", None)]).await;
    subsystem.shut_down().await;
    assert_eq!(told(&receiver), [later.to_string()]);
}

/// Both tokens are retried before Ada is disabled, so no plan could have left hers out.
#[tokio::test(flavor = "multi_thread")]
async fn a_retried_enabling_is_not_sent_after_a_later_disabling() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    let stream = world.telling_all("rp", push(&receiver, "/events"), SubjectClaim::default()).await;
    let refused = "select postrider.tell_streams('account-enabled', 'ada', email => 'ada@a.example');
                   select postrider.tell_streams('account-enabled', 'ben', email => 'ben@a.example');
                   update postrider.deliveries set status = 'failed', last_error = '400', attempt = 1";
    world.database.execute(refused).await;
    let by = queue::Operator::new("night").unwrap();
    for row in world.rows(stream).await {
        queue::retry(&mut world.database.connect().await, DeliveryId::from_uuid(row.id), &by).await.unwrap();
    }
    world.database.execute("select postrider.tell_streams('account-disabled', 'ada', email => 'ada@a.example')").await;

    let subsystem = world.start().await;
    world.come_to(stream, &[("cancelled", Some("superseded")), ("succeeded", None), ("succeeded", None)]).await;
    subsystem.shut_down().await;
    assert_eq!(told(&receiver).len(), 2);
}
