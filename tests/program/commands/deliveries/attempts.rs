//! The code and the duration of each attempt, and the topic of a delivery.

use postrider::internal::{Withheld, about};
use postrider::local::mailbox::Mailbox;
use postrider_actors::DeliveryId;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::fixtures::{Receiving, sign_out, status};
use support::outbound::receiver::{Step, http};
use support::program::{TIMEOUT, run};
use support::{TempDirExt, eventually, temp_dir};

#[tokio::test]
async fn each_attempt_keeps_its_code_and_duration_and_the_content_of_mail_is_withheld() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let answer = |status| vec![Step::Send(http(status, &["content-length: 0", "connection: close"], ""))];
    let receiving = Receiving::scripted(&scratch, ["202 Accepted", "503 Busy", "204 None"].map(answer).into()).await;
    let mailbox = Mailbox::start(None).await.unwrap();
    let (url, relay, link) = (database.url(), format!("smtp+plain://{}", mailbox.address()), scratch.arg("link.key"));
    run(&["keys", "generate-secret", &link]).await.ok();
    let flags = ["--database-url", &url, "--smtp-url", &relay, "--link-key", &link, "--backoff-first", "100ms"];
    let serve = receiving.serve(&scratch, &flags).await;
    let connection = &mut database.connect().await;
    let codes = async |id: Uuid| -> Vec<Value> {
        eventually(TIMEOUT, "it succeeds", async || status(&database, id).await == "succeeded").await;
        let shown = run(&["deliveries", "show", &id.to_string(), "--json", "--database-url", &url]).await.json();
        let attempts = shown["history"].as_array().unwrap();
        assert!(attempts.iter().all(|one| one["duration_ms"].is_u64() && one["started_at"].is_string()), "{shown}");
        attempts.iter().map(|one| one["code"].clone()).collect()
    };

    assert_eq!(codes(sign_out(connection, &receiving.uri()).await).await, [202]);
    assert_eq!(codes(sign_out(connection, &receiving.uri()).await).await, [503, 204]);
    let send = r#"select postrider.send_email('ada@rcpt.example', 'alert',
        '{"handle": "ada", "title": "Reset", "text": "Your code is s3cret.", "page": "https://id.example"}')"#;
    let mail: Uuid = sqlx::query_scalar(send).fetch_one(&mut *connection).await.unwrap();
    assert_eq!(codes(mail).await, [250]);
    let shown = run(&["deliveries", "show", &mail.to_string(), "--database-url", &url]).await.ok();
    assert!(shown.contains("alert") && shown.contains(" ms ") && shown.contains(" 250"), "{shown}");

    let told = about(connection, DeliveryId::from_uuid(mail)).await.unwrap().unwrap();
    assert_eq!((told.topic.address.as_deref(), told.withheld), (Some("ada@rcpt.example"), Some(Withheld::Sealed)));
    assert!(!json!(told).to_string().contains("s3cret"), "{told:?}");
    let envelope = json!({ "kind": "mail", "address": "ada@rcpt.example" });
    for (content, withheld) in [
        (json!({ "subject": "Code 1234", "html": "<p>" }), Withheld::Secret),
        (json!({ "sealed": "AQID", "recipients": ["eve@rcpt.example"] }), Withheld::Sealed),
        (json!({}), Withheld::Sealed),
    ] {
        let store =
            "update postrider.deliveries set payload = jsonb_build_object('message', $2 || $3), erased_at = null
                      where id = $1";
        sqlx::query(store).bind(mail).bind(&envelope).bind(content).execute(&mut *connection).await.unwrap();
        let told = about(connection, DeliveryId::from_uuid(mail)).await.unwrap().unwrap();
        assert_eq!((&told.payload["message"], told.withheld), (&envelope, Some(withheld)));
    }
    serve.terminate().await;
}
