//! One call records each kind of message, and a refusal leaves the host's transaction usable.

use std::task::Poll;

use postrider::channels::mail::{self, SealKey};
use postrider::channels::webhook;
use postrider::internal::TEST_PAGE;
use postrider::keys::link_key::LinkKey;
use postrider::keys::signing::{SigningAlgorithm, SigningKey, SigningKeys};
use postrider::receivers::ReceiverError;
use postrider::send::{DeliveryId, Message, Outbox};
use postrider::{Logout, Mail, Refusal, SendError, WebhookEvent};
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use support::TestDatabase;
use support::outbound::Captured;
use support::sql::execute;

const URI: &str = "https://127.0.0.1/logout";
const SECRET: &str = "code 493 817";
const SIGN_UP: &str = "insert into users default values";
const HOST: &str = "
    create table users (id bigserial);
    insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri)
    values ('shop', 'shop', 'https://127.0.0.1'), ('wiki', 'wiki', 'https://127.0.0.1');
    insert into postrider.webhook_endpoints (id, owner, url, event_types)
    select gen_random_uuid(), 'acme', 'https://127.0.0.1', '{*}' from generate_series(1, 2)";

async fn host() -> (TestDatabase, PgConnection) {
    let database = support::database().await;
    let mut connection = database.connect().await;
    execute(&mut connection, HOST).await;
    (database, connection)
}

async fn users_and_deliveries(connection: &mut PgConnection) -> (i64, i64) {
    let counts = "select (select count(*) from users), (select count(*) from postrider.deliveries)";
    sqlx::query_as(counts).fetch_one(connection).await.unwrap()
}

async fn payloads(outbox: &Outbox, connection: &mut PgConnection, message: impl Message) -> Vec<Value> {
    let ids = Vec::from_iter(outbox.send(connection, message).await.unwrap().iter().map(|id| id.as_uuid()));
    let select = "select payload from postrider.deliveries where id = any ($1) order by array_position($1, id)";
    sqlx::query_scalar(select).bind(ids).fetch_all(connection).await.unwrap()
}

fn refusal(sent: Result<Vec<DeliveryId>, SendError>) -> Refusal {
    let Err(SendError::Refused(refusal)) = sent else { panic!("{sent:?}") };
    refusal
}

fn code_mail<'a>() -> Mail<'a> {
    Mail::new("Your code", SECRET).to("ada@rcpt.example")
}

fn seal_key() -> SealKey {
    SealKey::new(&LinkKey::generate().unwrap()).unwrap()
}

#[tokio::test]
async fn a_mail_is_sealed_with_its_own_key_or_else_with_that_of_the_outbox() {
    let (_database, mut connection) = host().await;
    assert_eq!(payloads(&Outbox::new(), &mut connection, code_mail()).await[0]["message"]["text"], SECRET);
    let (default, own) = (seal_key(), seal_key());
    let outbox = Outbox::new().with_seal_key(default.clone());
    for (mail, key) in [(code_mail(), &default), (code_mail().sealed(&own), &own)] {
        assert!(!outbox.statement(mail.clone()).unwrap().parameter().contains(SECRET));
        let payload = payloads(&outbox, &mut connection, mail).await.remove(0);
        let id = sqlx::query_scalar("select encode(substring(decode($1, 'base64') from 2 for 8), 'hex')");
        let id: String = id.bind(payload["message"]["sealed"].as_str()).fetch_one(&mut connection).await.unwrap();
        assert_eq!(id, key.id());
    }
}

#[tokio::test]
async fn a_webhook_keeps_any_json_and_returns_only_its_own_ids() {
    let (_database, mut connection) = host().await;
    let (outbox, mut tx) = (Outbox::new(), connection.begin().await.unwrap());
    for data in [json!(null), json!("null"), json!({ "it's": ["\\u0000 \" $1 é 🐎", u64::MAX] })] {
        let recorded = payloads(&outbox, &mut tx, WebhookEvent::new("acme", "user.created", &data)).await;
        assert_eq!(Vec::from_iter(recorded.iter().map(|payload| &payload["data"])), [&data, &data]);
        assert!(outbox.send(&mut tx, WebhookEvent::new("other", "user.created", &data)).await.unwrap().is_empty());
    }
}

#[tokio::test]
async fn a_logout_takes_numbers_as_ids_and_the_algorithm_of_the_first_key() {
    let (_database, mut connection) = host().await;
    let keys = ["EdDSA", "ES256"].map(|name| SigningKey::generate(name.parse().unwrap()).unwrap());
    let with_keys = Outbox::new().with_signing_keys(&SigningKeys::new(keys.into()).unwrap());
    let logout = Logout::client(3, URI).subject(7_i64).session("s1");
    let chosen = logout.clone().signed_with(SigningAlgorithm::Rs256);
    for (outbox, logout, algorithm) in
        [(&Outbox::new(), logout.clone(), "ES256"), (&with_keys, logout, "EdDSA"), (&with_keys, chosen, "RS256")]
    {
        let expected = json!({ "client_id": "3", "sub": "7", "sid": "s1", "algorithm": algorithm });
        assert_eq!(payloads(outbox, &mut connection, logout).await, [expected]);
    }
    for (logout, clients) in [
        (Logout::registered_clients(), json!(["shop", "wiki"])),
        (Logout::registered_client("wiki"), json!(["wiki"])),
        (Logout::registered_client("unknown"), json!([])),
    ] {
        let told = payloads(&with_keys, &mut connection, logout.subject(7)).await;
        assert_eq!(Value::from_iter(told.iter().map(|payload| payload["client_id"].clone())), clients);
    }
}

#[tokio::test]
async fn a_refusal_records_nothing_hides_content_and_lets_the_host_commit() {
    let (_database, mut connection) = host().await;
    let (outbox, key, mut tx) = (Outbox::new(), seal_key(), connection.begin().await.unwrap());
    execute(&mut tx, SIGN_UP).await;
    let (with_nul, large) = (json!([SECRET, "\0"]), json!(SECRET.repeat(30_000)));
    let signed = Logout::registered_clients().subject(7).signed_with(SigningAlgorithm::Rs256);
    for (sent, code, advice) in [
        (outbox.send(&mut tx, code_mail().to("bob@rcpt,example")).await, "22023", "Pass one address"),
        (outbox.send(&mut tx, code_mail().with_html("\0")).await, "22021", "NUL"),
        (outbox.send(&mut tx, code_mail().with_html("\0").sealed(&key)).await, "22023", "NUL"),
        (outbox.send(&mut tx, Mail::mime(vec![0; 17 << 20]).sealed(&key)).await, "54000", "send a link"),
        (outbox.send(&mut tx, WebhookEvent::new("acme", "a", &with_nul)).await, "22P05", "NUL"),
        (outbox.send(&mut tx, WebhookEvent::new("acme", "a", &large)).await, "54000", "262144"),
        (outbox.send(&mut tx, Logout::client("shop", URI)).await, "22004", "a subject, a session or both"),
        (outbox.send(&mut tx, Logout::client("shop", URI).subject('\0')).await, "22P05", "NUL"),
        (outbox.send(&mut tx, signed).await, "22023", "leave out signed_with"),
    ] {
        let refusal = refusal(sent);
        let shown = format!("{refusal:?}");
        assert!(refusal.code() == code && refusal.is_about_message(), "{shown}");
        assert!(shown.contains(advice) && !shown.contains(SECRET), "{shown}");
    }
    execute(&mut tx, "set transaction read only").await;
    assert!(!refusal(outbox.send(&mut tx, code_mail()).await).is_about_message());
    tx.commit().await.unwrap();
    assert_eq!(users_and_deliveries(&mut connection).await, (1, 0));
}

#[tokio::test]
async fn calls_with_sqlxs_error_return_the_refusal_in_it_and_let_the_host_commit() {
    let (database, mut connection) = host().await;
    let parts = |error: &sqlx::Error| {
        let error = error.as_database_error().unwrap();
        (error.code().unwrap().into_owned(), error.message().to_owned())
    };
    for (begin, commit) in [("begin", "commit"), ("select", "select")] {
        execute(&mut connection, begin).await;
        execute(&mut connection, SIGN_UP).await;
        let (host, odd) = (&mut connection, r"it's \' $$ 100%");
        for (error, call, value) in [
            (webhook::send(host, "acme", odd, &json!(1)).await.err(), "send_webhook('acme', $1, '1')", odd),
            (webhook::send(host, "\0", "a", &json!(1)).await.err(), "send_webhook($1, 'a', '1')", "\0"),
            (
                webhook::send(host, "acme", "a", &json!("\0")).await.err(),
                "send_webhook('acme', 'a', $1::jsonb)",
                r#""\u0000""#,
            ),
        ] {
            let direct = sqlx::query(AssertSqlSafe(format!("select postrider.{call}"))).bind(value);
            assert_eq!(parts(&error.unwrap()), parts(&direct.execute(database.pool()).await.unwrap_err()));
        }

        let malformed = mail::send_test(host, odd, TEST_PAGE).await.unwrap_err();
        assert_eq!(parts(&malformed).0, "22023");
        assert!(matches!(ReceiverError::from(malformed), ReceiverError::Refused { next: Some(_), .. }));
        let with_nul = mail::send_test_announcement(host, "ada@rcpt.example", "a", "\0").await.unwrap_err();
        assert_eq!(parts(&with_nul).0, "22P05");
        execute(&mut connection, commit).await;
    }
    assert_eq!(users_and_deliveries(&mut connection).await, (2, 0));
}

#[tokio::test]
async fn dropping_a_refused_call_keeps_the_transaction_usable() {
    let (_database, mut connection) = host().await;
    let (outbox, mut tx) = (Outbox::new(), connection.begin().await.unwrap());
    // With the statement prepared, the first poll sends the call itself.
    outbox.send(&mut tx, code_mail()).await.unwrap();
    execute(&mut tx, SIGN_UP).await;
    let mut call = Box::pin(outbox.send(&mut tx, code_mail().to("bob@rcpt,example")));
    let _ = std::future::poll_fn(|context| Poll::Ready(call.as_mut().poll(context))).await;
    drop(call);
    tx.commit().await.unwrap();
    assert_eq!(users_and_deliveries(&mut connection).await, (1, 1));
}

#[test]
fn a_statement_shows_no_content_and_warns_if_its_result_is_not_read() {
    let log = Captured::default();
    let _capturing = log.everything_of_ours();
    let [unused, read, unread] = [(); 3].map(|()| Outbox::new().statement(code_mail()).unwrap());
    assert!(!format!("{unused:?} {}", unused.sql()).contains(SECRET));
    let wrong = read.read(read.parameter()).unwrap_err();
    assert!(wrong.code() == "08P01" && !wrong.to_string().contains(SECRET), "{wrong}");
    drop((unused, read));
    assert_eq!(log.text(), "");
    assert!(unread.parameter().contains(SECRET));
    drop(unread);
    assert!(log.text().contains("Statement::read"));
}
