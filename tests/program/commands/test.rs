//! Test messages go through the queue and say what came of them.

use postrider::local::mailbox::Mailbox;

use crate::fixtures::{Receiving, sign_out};
use support::program::run;
use support::{TempDirExt, temp_dir};

#[tokio::test]
async fn a_test_message_tells_whether_mail_and_logouts_work_and_an_announcement_is_seen_first() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let url = database.url();
    let receiving = Receiving::content(&scratch).await;
    let mailbox = Mailbox::start(None).await.unwrap();
    let link = scratch.arg("link.key");
    run(&["keys", "generate-secret", &link]).await.ok();
    let relay = format!("smtp+plain://{}", mailbox.address());
    let serve = receiving.serve(&scratch, &["--database-url", &url, "--smtp-url", &relay, "--link-key", &link]).await;
    sign_out(&mut database.connect().await, &receiving.uri()).await;
    let client: String =
        sqlx::query_scalar("select id from postrider_identity.oidc_clients").fetch_one(database.pool()).await.unwrap();

    let test = async |words: &[&str]| run(&[&["test"], words, &["--database-url", &url]].concat()).await;
    let sent = test(&["logout", "--client", &client]).await.ok();
    assert!(sent.contains("the client accepted the message"), "{sent}");
    assert!(
        receiving.claims().iter().any(|claims| claims["sub"] == "postrider-test" && claims["sid"] == "postrider-test")
    );
    test(&["logout", "--client", "nobody"]).await.failed(2, &["there is no client nobody", "postrider clients list"]);
    run(&["clients", "hold", &client, "--database-url", &url]).await.ok();
    test(&["logout", "--client", &client]).await.ok();
    run(&["clients", "release", &client, "--database-url", &url]).await.ok();
    test(&["email", "--to", "ada@rcpt.example"]).await.ok();
    assert!(mailbox.received()[0].text().contains("Test message"));
    test(&["email", "--to", "ada"]).await.failed(2, &["not an e-mail address"]);
    mailbox.refuse("bob@rcpt.example", 550);
    test(&["email", "--to", "bob@rcpt.example"]).await.failed(1, &["the relay did not accept", "deliveries show"]);

    let list = async |to: &str| run(&["deliveries", "list", "--to", to, "--json", "--database-url", &url]).await;
    assert_eq!(list("BOB@rcpt.example").await.json()[0]["status"], "cancelled");
    let wrong = run(&["deliveries", "summary", "--json", "--database-url", &url]).await.json();
    assert_eq!(wrong, serde_json::json!([]), "a test is no problem");
    list("nobody").await.failed(3, &["no account is called \"nobody\""]);

    std::fs::write(scratch.join("text"), "We move on Saturday.\n").unwrap();
    let text = scratch.arg("text");
    let announce = ["announce", "--subject", "We move", "--text-file", &text, "--only-to", "eve@rcpt.example"];
    run(&[&announce[..], &["--database-url", &url]].concat()).await.ok();
    let first = &mailbox.received_by("eve@rcpt.example")[0].text();
    assert!(first.contains("Subject: We move") && first.contains("on Saturday"), "{first}");
    let announced: i64 = sqlx::query_scalar("select count(*) from postrider_identity.announcements")
        .fetch_one(database.pool())
        .await
        .unwrap();
    assert_eq!(announced, 0);
    serve.terminate().await;
}

#[tokio::test]
async fn a_test_message_says_that_there_is_no_relay() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let url = database.url();
    let serve = Receiving::content(&scratch).await.serve(&scratch, &["--database-url", &url]).await;
    run(&["test", "email", "--to", "ada@rcpt.example", "--database-url", &url])
        .await
        .failed(1, &["there is no mail relay, so e-mail is dropped"]);
    serve.terminate().await;
}

#[tokio::test]
async fn without_a_running_service_a_test_message_says_so() {
    let database = support::granted_database().await;
    run(&["test", "email", "--to", "ada@rcpt.example", "--database-url", &database.url()])
        .await
        .failed(2, &["no process has served the channel email", "start `postrider serve`"]);
}
