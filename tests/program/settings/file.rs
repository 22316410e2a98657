//! Every command reads the settings file and the credentials beside it.

use support::program::run;
use support::{TempDirExt, temp_dir};

#[tokio::test]
async fn a_required_key_is_found_in_the_settings_file_and_among_the_credentials() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (settings, key) = (scratch.arg("settings"), scratch.arg("key"));
    run(&["keys", "generate-secret", &key]).await.ok();
    let add = "insert into postrider.webhook_endpoints (id, owner, url, event_types)
               values (gen_random_uuid(), 'acme', 'https://127.0.0.2/', '{*}') returning id::text";
    let id: String = sqlx::query_scalar(add).fetch_one(database.pool()).await.unwrap();
    let url = database.url();
    let expected = run(&["webhooks", "secret", &id, "--webhook-key", &key, "--database-url", &url]).await.ok();
    let secret = async || run(&["webhooks", "secret", &id, "--settings", &settings]).await;

    std::fs::write(&settings, format!("DATABASE_URL={url}\npostrider_webhook_key={key} # a comment\nSEND=off\n"))
        .unwrap();
    let done = secret().await;
    assert!(done.stderr.contains("line 3 sets SEND, which is ignored; did you mean POSTRIDER_SEND?"), "{done:?}");
    assert_eq!(done.ok(), expected);

    std::fs::write(&settings, format!("DATABASE_URL={url}\n")).unwrap();
    std::fs::create_dir(scratch.join("credentials")).unwrap();
    std::fs::rename(&key, scratch.join("credentials/webhook.key")).unwrap();
    assert_eq!(secret().await.ok(), expected);
}

#[tokio::test]
async fn an_empty_credential_is_refused_by_its_name() {
    for name in ["database-url", "smtp-urls", "seal.key", "webhook.key"] {
        let scratch = temp_dir();
        std::fs::create_dir(scratch.join("credentials")).unwrap();
        std::fs::write(scratch.join("credentials/smtp-urls"), "smtp+plain://127.0.0.1:9").unwrap();
        std::fs::write(scratch.join("credentials").join(name), "\r\n").unwrap();
        let (settings, data) = (scratch.arg("settings"), scratch.arg("data"));
        std::fs::write(&settings, "POSTRIDER_MAIL_FROM=post@mill.example\nPOSTRIDER_NAME_SERVER=127.0.0.1:9").unwrap();
        let done = run(&["serve", "--listen", "127.0.0.1:0", "--settings", &settings, "--data", &data]).await;
        done.failed(2, &[&format!("credentials/{name}")]);
    }
}
