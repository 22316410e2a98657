//! `postrider serve` sends e-mail and takes one-click unsubscribes.

use std::path::PathBuf;
use std::sync::Arc;

use postrider::channels::Announcement;
use postrider::identity::{
    AccountId, AnnouncementDraft, ReferenceDirectory, create_account, draft_announcement, send_announcement,
    wants_announcements,
};
use postrider::local::mailbox::Mailbox;
use postrider::{Channel, Channels, Recorder};
use sqlx::Connection;
use tempfile::TempDir;
use uuid::Uuid;

use crate::fixtures::RSA_KEY;
use support::http::{FORM, Request};
use support::program::{Serve, TIMEOUT, command, key, run};
use support::{TempDirExt, TestDatabase, eventually, temp_dir};

pub async fn account_at(database: &TestDatabase, address: &str) -> AccountId {
    let account = create_account(&mut database.connect().await, address).await.unwrap();
    sqlx::query(
        "insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
         values ($1, $2, $3, true, now())",
    )
    .bind(Uuid::now_v7())
    .bind(account)
    .bind(address)
    .execute(database.pool())
    .await
    .unwrap();
    account
}

pub async fn announce(database: &TestDatabase) {
    let channel: Arc<dyn Channel> = Arc::new(Announcement::recording(Arc::new(ReferenceDirectory)));
    let recorder = Recorder::new(Channels::new(vec![channel]).unwrap());
    let mut connection = database.connect().await;
    let mut transaction = connection.begin().await.unwrap();
    let draft = AnnouncementDraft { subject: "We move", text: "On Saturday.", essential: false, created_by: "a test" };
    let announcement = draft_announcement(&mut transaction, &draft).await.unwrap();
    let sent = send_announcement(&mut transaction, &recorder, announcement, &mut |_| ()).await.unwrap();
    transaction.commit().await.unwrap();
    sent.committed();
}

/// The secrets of a service, named as systemd names the files of a folder that packaging/postrider.service loads.
async fn credentials(scratch: &TempDir, database: &TestDatabase, mailbox: &Mailbox) -> PathBuf {
    let unit = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/postrider.service")).unwrap();
    assert!(unit.contains("\nLoadCredential=postrider:/"), "its files are called postrider_ and their names");
    let folder = scratch.join("credentials");
    std::fs::create_dir(&folder).unwrap();
    let file = |name: &str| folder.join(format!("postrider_{name}")).to_str().unwrap().to_owned();
    run(&["keys", "generate", &file("signing.pem")]).await.ok();
    std::fs::copy(RSA_KEY, file("dkim.pem")).unwrap();
    run(&["keys", "generate-secret", &file("link.key")]).await.ok();
    std::fs::write(file("database-url"), format!("{}\n", database.url())).unwrap();
    std::fs::write(file("smtp-password"), "hunter2\n").unwrap();
    let relay = format!("smtp+plain://idp@{}?password-file={}\n", mailbox.address(), file("smtp-password"));
    std::fs::write(file("smtp-urls"), relay).unwrap();
    folder
}

#[tokio::test]
async fn serve_sends_an_announcement_whose_unsubscribe_link_works() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let mailbox = Mailbox::start(None).await.unwrap();
    mailbox.require_login("idp", "hunter2");
    let mut serving = command(&["serve", "--listen", "127.0.0.1:0", "--issuer", "https://id.example"]);
    serving.args(["--service-name", "Example ID", "--dkim-selector", "s1", "--dkim-without-date-and-id"]);
    serving.env("CREDENTIALS_DIRECTORY", credentials(&scratch, &database, &mailbox).await);
    let serve = Serve::of(&scratch, serving).await;
    let ada = account_at(&database, "ada@rcpt.example").await;
    announce(&database).await;
    eventually(TIMEOUT, "the announcement has arrived", async || !mailbox.received().is_empty()).await;
    let message = mailbox.received()[0].text();
    assert!(
        message.contains("From: \"Example ID\" <no-reply@id.example>")
            || message.contains("From: Example ID <no-reply@id.example>"),
        "{message}"
    );
    assert!(message.contains("Subject: We move"), "{message}");
    let unfolded = message.replace("\r\n ", " ");
    assert!(message.starts_with("DKIM-Signature: ") && unfolded.contains("subject: auto-submitted:"), "{message}");
    let (_, link) = unfolded.split_once("List-Unsubscribe: <https://id.example").expect("the link");
    let path = link.split('>').next().unwrap();

    assert_eq!(serve.get(path).await.0, 200);
    assert!(wants_announcements(&mut database.connect().await, ada).await.unwrap(), "a GET changes nothing");
    let request = Request::new(serve.address(), &format!("POST {path}")).http_1_1().header("Host", "id.example");
    let response = request.header("Content-Type", FORM).body("List-Unsubscribe=One-Click").send().await;
    assert_eq!(response.status, 200, "{response:?}");
    assert!(!wants_announcements(&mut database.connect().await, ada).await.unwrap());
    let log = serve.terminate().await;
    assert!(!log.contains("rcpt.example") && !log.contains(path), "{log}");
}

#[tokio::test]
async fn mail_is_signed_with_the_dkim_key_that_the_flag_names() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let mailbox = Mailbox::start(None).await.unwrap();
    mailbox.require_login("idp", "hunter2");
    let folder = credentials(&scratch, &database, &mailbox).await;
    std::fs::remove_file(folder.join("postrider_dkim.pem")).unwrap();
    let mut serving = command(&["serve", "--listen", "127.0.0.1:0", "--issuer", "https://id.example"]);
    serving.args(["--dkim-key", RSA_KEY, "--dkim-selector", "s1", "--name-server", "127.0.0.1:9"]);
    serving.env("CREDENTIALS_DIRECTORY", folder);
    let serve = Serve::of(&scratch, serving).await;
    account_at(&database, "ada@rcpt.example").await;
    announce(&database).await;
    eventually(TIMEOUT, "the announcement has arrived", async || !mailbox.received().is_empty()).await;
    assert!(mailbox.received()[0].field("DKIM-Signature").unwrap().contains("s=s1;"));
    serve.terminate().await;
}

/// Without a relay it drops mail, and says so when it starts.
#[tokio::test]
async fn serve_without_a_relay_drops_mail_and_logs_that() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let key = key(&scratch).await;
    let url = database.url();
    let serve = ["--database-url", &url, "--issuer", "https://127.0.0.1", "--signing-key", &key];
    let serve = Serve::start(&scratch, &serve).await;
    account_at(&database, "ada@rcpt.example").await;
    announce(&database).await;
    eventually(TIMEOUT, "it was dropped", async || {
        let ended = "select count(*) from postrider.deliveries where status = 'failed' and last_error = 'no_relay'";
        sqlx::query_scalar::<_, i64>(ended).fetch_one(database.pool()).await.unwrap() == 1
    })
    .await;
    let (_, _, metrics) = serve.get("/metrics").await;
    let dropped = "postrider_mail_unsent_total{channel=\"announcement\",reason=\"no_relay\"} 1\n";
    assert!(metrics.contains(dropped), "{metrics}");
    assert_eq!(serve.get("/unsubscribe/x").await.0, 404);
    assert!(serve.terminate().await.contains("e-mail is dropped"));
}
