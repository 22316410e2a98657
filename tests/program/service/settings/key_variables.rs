//! Keys from variables, and `doctor`'s check of the webhook key.

use postrider::channels::mail::Mail;
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use postrider::local::mailbox::Mailbox;
use postrider::send::Outbox;
use serde_json::{Value, json};

use crate::channels::mail::custom::secret;
use crate::channels::webhook::WebhookFixture;
use crate::doctor::doctor;
use crate::fixtures::{RSA_KEY, name_server};
use support::program::{Serve, TIMEOUT, command, run_command};
use support::{TempDirExt, eventually, temp_dir};

fn pem(algorithm: SigningAlgorithm) -> String {
    SigningKey::generate(algorithm).unwrap().to_pkcs8_pem().unwrap()
}

#[tokio::test]
async fn every_key_can_be_in_a_variable_and_none_is_shown() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let mailbox = Mailbox::start(None).await.unwrap();
    let [(in_file, of_file), (new, of_new), (old, of_old), (link, _), (webhook, _), (ssf, _)] =
        [0x8a, 0x9b, 0xac, 0xbd, 0xce, 0xdf].map(secret);
    std::fs::write(scratch.join("seal.key"), &in_file).unwrap();
    std::fs::write(scratch.join("webhook.key"), &webhook).unwrap();
    let first = std::fs::read_to_string(RSA_KEY).unwrap();
    let [second, dkim, of_shop] = [SigningAlgorithm::Es256, SigningAlgorithm::EdDsa, SigningAlgorithm::EdDsa].map(pem);
    let variables = [
        ("DATABASE_URL", database.url()),
        ("POSTRIDER_LOG", "debug".into()),
        ("POSTRIDER_LISTEN", "127.0.0.1:0".into()),
        ("POSTRIDER_NAME_SERVER", name_server().into()),
        ("POSTRIDER_ISSUER", "https://id.example".into()),
        ("POSTRIDER_SMTP_URLS", format!("smtp+plain://{}", mailbox.address())),
        ("POSTRIDER_SSF", "true".into()),
        ("POSTRIDER_SSF_MANAGEMENT", "https://id.example".into()),
        ("POSTRIDER_SSF_KEY", ssf.clone()),
        ("POSTRIDER_SEAL_KEYS", scratch.arg("seal.key")),
        ("POSTRIDER_SEAL_KEY", format!("\"{new}, {old}\"\n")),
        ("POSTRIDER_LINK_KEY", link.clone()),
        ("POSTRIDER_WEBHOOK_KEY", webhook.clone()),
        ("POSTRIDER_SIGNING_KEY", format!("{}#first,{}#second", first.trim(), second.replace('\n', "\\n"))),
        ("POSTRIDER_DKIM_KEY", dkim.clone()),
        ("POSTRIDER_DKIM_SELECTOR", "own".into()),
        ("POSTRIDER_MAIL_DOMAINS", "shop.example:shop:env:SHOP".into()),
        ("POSTRIDER_SECRET_SHOP", of_shop.clone()),
    ];
    let with_variables = |arguments: &[&str]| {
        let mut command = command(arguments);
        command.envs(variables.clone());
        command
    };
    let serve = Serve::of(&scratch, with_variables(&["serve"])).await;
    let published: Value = serde_json::from_str(&serve.get("/jwks.json").await.2).unwrap();
    assert_eq!([&published["keys"][0]["kid"], &published["keys"][1]["kid"]], [&json!("first"), &json!("second")]);
    for (to, key, sender, selector) in [
        ("ada@rcpt.example", &of_file, "post@id.example", "s=own;"),
        ("bob@rcpt.example", &of_new, "post@id.example", "s=own;"),
        ("eve@rcpt.example", &of_old, "post@shop.example", "s=shop;"),
    ] {
        let mail = Mail::new("Code", "493817").to(to).with_sender(sender).sealed(key);
        Outbox::new().send(&mut database.connect().await, mail).await.unwrap();
        eventually(TIMEOUT, to, async || !mailbox.received_by(to).is_empty()).await;
        assert!(mailbox.received_by(to)[0].field("DKIM-Signature").unwrap().contains(selector), "{to}");
    }
    assert_eq!(serve.get("/unsubscribe/token").await.0, 200, "only a link key switches this page on");

    let added = run_command(with_variables(&["webhooks", "add", "--customer=a", "--url=https://a.example/"])).await;
    let id = added.stdout.trim();
    assert!(added.stderr.contains("`postrider webhooks secret a`"), "{added:?}");
    let by_variable = run_command(with_variables(&["webhooks", "secret", id])).await.ok();
    let by_file = with_variables(&["webhooks", "secret", id, "--webhook-key", &scratch.arg("webhook.key")]);
    assert_eq!(run_command(by_file).await.ok(), by_variable);

    let mut told = format!("{added:?}");
    for arguments in [["serve", "--help"], ["doctor", "--json"]] {
        told += &format!("{:?}", run_command(with_variables(&arguments)).await);
    }
    told += &serve.terminate().await;
    let lines = [&first, &second, &dkim, &of_shop].map(|pem| pem.lines().nth(1).unwrap());
    for key in lines.into_iter().chain([&new, &old, &link, &webhook, &ssf].map(String::as_str)) {
        assert!(!told.contains(&key[key.len() - 16..]), "{told}");
    }

    for (variable, value, named) in [
        ("POSTRIDER_SEAL_KEY", format!("{new},{}", &old[..40]), "$POSTRIDER_SEAL_KEY[2] is too short"),
        ("POSTRIDER_LINK_KEY", "hunter2".to_owned(), "$POSTRIDER_LINK_KEY (taken as a path"),
        ("POSTRIDER_SIGNING_KEY", first[..200].to_owned(), "$POSTRIDER_SIGNING_KEY is damaged"),
        ("POSTRIDER_SECRET_SHOP", link.clone(), "$POSTRIDER_SECRET_SHOP is neither PEM"),
    ] {
        let mut serve = with_variables(&["serve"]);
        serve.env(variable, &value);
        let done = run_command(serve).await.failed(2, &[named]);
        assert!(!done.stderr.contains(&value[value.len() - 7..]), "{done:?}");
    }
}

#[tokio::test]
async fn doctor_passes_a_new_webhook_key_alone_only_after_the_reseal() {
    let site = WebhookFixture::new(Vec::new()).await;
    let new = support::program::secret(&site.scratch, "new.key");
    let complaints = async |key: &str| {
        let mut checks = doctor(&site.database, &[("POSTRIDER_WEBHOOK_KEY", key)], "webhook key").await;
        checks.retain(|check| !check.starts_with("pass"));
        checks.concat()
    };
    assert_eq!(complaints(&new).await, "");
    site.serve().await.terminate().await;
    assert!(complaints(&new).await.starts_with("warn the last start had another key"));
    site.add("acme", &[]).await;
    assert!(complaints(&new).await.starts_with("fail at least 1 of the endpoints have secrets from another key"));
    assert_eq!(complaints(&site.key).await, "");

    let _serve = site.serve_with("webhook=1s..1s", &["--webhook-key", &new]).await;
    assert!(complaints(&new).await.starts_with("fail at least 1 of the endpoints have secrets from another key"));
    assert!(complaints(&site.key).await.starts_with("warn the last start had a further key"));
    site.webhooks(&["reseal", "--webhook-key", &new, "--webhook-key", &site.key]).await.ok();
    assert_eq!(complaints(&new).await, "");
    assert!(complaints(&site.key).await.starts_with("fail it does not open"));
}
