//! `serve` opens sealed mail only if the mail is unchanged and `serve` has the key.

use postrider::channels::mail::{Mail, SealKey};
use postrider_actors::DeliveryId;
use serde_json::Value;
use sqlx::AssertSqlSafe;

use crate::channels::mail::custom::{Post, read, seal_key};
use support::{TempDirExt, temp_dir};

#[tokio::test]
async fn sealed_mail_opens_only_as_it_was_sealed_and_waits_for_its_key() {
    let scratch = temp_dir();
    let file: Value = serde_json::from_str(include_str!("../../data/sealed_mail.json")).unwrap();
    let vectors = file["vectors"].as_array().unwrap();
    let keys = [0, 2].map(|nth| {
        std::fs::write(scratch.join(&format!("{nth}.key")), vectors[nth]["secret"].as_str().unwrap()).unwrap();
        let key = SealKey::from_file(&scratch.join(&format!("{nth}.key"))).unwrap();
        assert_eq!(key.id(), vectors[nth]["key_id"]);
        scratch.arg(&format!("{nth}.key"))
    });
    let settings =
        format!("POSTRIDER_LOG=debug\nPOSTRIDER_MAIL_DOMAINS=shop.example\nPOSTRIDER_SEAL_KEYS={}", keys.join(","));
    let post = Post::start(scratch, &settings).await;
    let record = async |vector: &Value, change: &str| {
        let mut transaction = post.database.pool().begin().await.unwrap();
        let call = sqlx::query_scalar("select (postrider.send_mail($1, sender => $2, sealed => decode($3, 'hex')))[1]");
        let call = call.bind(serde_json::from_value::<Vec<String>>(vector["recipients"].clone()).unwrap());
        let call = call.bind(vector["sender"].as_str()).bind(vector["sealed"].as_str());
        let id = DeliveryId::from_uuid(call.fetch_one(&mut *transaction).await.unwrap());
        let change = "update postrider.deliveries
                         set payload = jsonb_set(payload, '{message}', (payload -> 'message') || 'CHANGE') where id = $1"
            .replace("CHANGE", change);
        sqlx::query(AssertSqlSafe(change)).bind(id.as_uuid()).execute(&mut *transaction).await.unwrap();
        transaction.commit().await.unwrap();
        id
    };
    for (vector, words) in vectors.iter().zip(["It is 493 817.", "reset/abc", "verify/abc", "Your code is 493 817."]) {
        let id = record(vector, "{}").await;
        post.becomes(id, "succeeded").await;
        let received = post.mailbox.received().into_iter().find(|one| one.header().contains(&id.to_string())).unwrap();
        assert!(read(&received)[1].contains(words), "{}", received.text());
    }
    assert_eq!(post.arrived("bob@rcpt.example").await.field("X-Tenant").unwrap(), "books");
    for change in [
        r#"{"address": "eve@rcpt.example"}"#,
        r#"{"address": "eve@rcpt.example", "recipients": ["ada@rcpt.example", "eve@rcpt.example"]}"#,
        r#"{"sender": "eve@shop.example"}"#,
    ] {
        post.becomes(record(&vectors[0], change).await, "failed broken_seal").await;
    }

    let (secret, key) = seal_key(7);
    let id = post.send(Mail::new("Reset", "token-4f9a").to("late@rcpt.example").sealed(&key)).await;
    post.becomes(id, "pending missing_seal_key").await;
    let problems = postrider::queue::problems(&mut post.database.connect().await).await.unwrap();
    assert!(problems.iter().any(|problem| problem.cause.contains("--seal-key")), "{problems:?}");
    assert!(post.serve.stderr().contains(&format!("the id {}", key.id())), "{}", post.serve.stderr());
    let all = "select string_agg(concat(d, encode(decode(d.payload #>> '{message,sealed}', 'base64'), 'escape')), '')
                 from postrider.deliveries d";
    assert!(!post.database.scalar::<String>(all).await.contains("token-4f9a"));
    secret.write_file(&post.scratch.join("new.key")).unwrap();
    std::fs::write(post.scratch.join("settings"), format!("{settings},{}", post.scratch.arg("new.key"))).unwrap();
    post.serve.signal("HUP");
    assert_eq!(read(&post.arrived("late@rcpt.example").await)[1], "token-4f9a");
    post.becomes(id, "succeeded").await;
    let attempts = format!("select attempt::text from postrider.deliveries where id = '{id}'");
    assert_eq!(post.database.scalar::<String>(&attempts).await, "1", "waiting has used none");
    let kept = "select count(*)::text from postrider.deliveries
                 where status = 'succeeded' and (payload -> 'message' ?| '{sealed,recipients}' or erased_at is null)";
    assert_eq!(post.database.scalar::<String>(kept).await, "0");
    let log = post.serve.terminate().await;
    assert!(["token-4f9a", "493 817", "/abc", "rcpt.example"].iter().all(|secret| !log.contains(secret)), "{log}");
}

#[tokio::test]
async fn a_seal_over_pasted_addresses_opens_and_the_mail_goes_to_the_visible_one() {
    let scratch = temp_dir();
    let (secret, key) = seal_key(7);
    secret.write_file(&scratch.join("seal.key")).unwrap();
    let settings = format!("POSTRIDER_MAIL_DOMAINS=shop.example\nPOSTRIDER_SEAL_KEYS={}", scratch.arg("seal.key"));
    let post = Post::start(scratch, &settings).await;

    let mail = Mail::new("Reset", "token-4f9a").with_sender("\u{feff}help@shop.example\u{200e}");
    let id = post.send(mail.to("\u{202a}i\u{ad}da@rcpt.example\u{202c}").sealed(&key)).await;
    post.becomes(id, "succeeded").await;
    let received = post.arrived("ida@rcpt.example").await;
    assert_eq!(read(&received)[1], "token-4f9a");
    assert!(received.header().is_ascii(), "{}", received.header());
}
