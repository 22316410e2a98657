//! A webhook key that the endpoints' secrets do not come from signs nothing.

use postrider::channels::webhook::{EndpointId, WebhookKey, confirm_key, endpoint_secret};
use postrider::local::mailbox::Mailbox;
use serde_json::json;

use super::{WebhookFixture, accepted};
use support::program::{TIMEOUT, run, secret};
use support::{TempDirExt, eventually};

const REFUSED: &str = "so no webhook is sent with this key";

/// A service that has run with one endpoint. Returns it with its key, after giving the fixture a new one.
async fn with_another_key() -> (WebhookFixture, String) {
    let mut site = WebhookFixture::new(accepted()).await;
    site.add("acme", &[]).await;
    site.serve().await.terminate().await;

    let new = secret(&site.scratch, "new.key");
    let old = std::mem::replace(&mut site.key, new);
    site.send("acme", "invoice.paid", json!({})).await;
    (site, old)
}

async fn assert_arrives_signed_with(site: &WebhookFixture, secret: &str) {
    eventually(TIMEOUT, "the webhook arrives", async || !site.messages().is_empty()).await;
    let [(headers, body)] = &site.messages()[..] else { panic!("{:?}", site.messages()) };
    let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
    standardwebhooks::Webhook::new(secret.trim()).unwrap().verify(body.as_bytes(), &headers).unwrap();
}

#[tokio::test]
async fn a_wrong_key_signs_nothing_at_any_start_while_mail_goes_on() {
    let (mut site, right) = with_another_key().await;
    let relay = Mailbox::start(None).await.unwrap();
    let mail_flags = ["--smtp-url", &format!("smtp+plain://{}", relay.address()), "--mail-from", "post@mill.example"];
    assert!(site.serve().await.terminate().await.contains(REFUSED));

    let wrong = site.serve_with("webhook=100ms..1s", &mail_flags).await;
    site.database.execute("select postrider.send_mail(array['ida@rcpt.example'], subject => 'A', text => 'B')").await;
    eventually(TIMEOUT, "the mail arrives", async || relay.received().len() == 1).await;
    site.database.execute("update postrider.deliveries set due_at = now() - interval '1 minute'").await;
    let summary = run(&["deliveries", "summary", "--database-url", &site.database.url()]).await.ok();
    assert!(summary.contains("lacks the --webhook-key that the endpoints' secrets come from"), "{summary}");
    for verb in ["secret", "rotate"] {
        site.webhooks(&[verb, "acme", "--webhook-key", &site.key]).await.failed(2, &["another webhook key"]);
    }

    // The older replica does not keep the right one from sending.
    site.key = right;
    let serve = site.serve().await;
    assert_arrives_signed_with(&site, &site.secret("secret", "acme").await).await;
    assert!(wrong.terminate().await.contains(REFUSED));
    serve.terminate().await;
}

#[tokio::test]
async fn a_new_key_signs_alone_only_after_the_reseal_with_the_right_old_key() {
    let (site, old) = with_another_key().await;
    let shown = site.webhooks(&["secret", "acme", "--webhook-key", &old]).await.ok();
    site.database.execute("update postrider.deliveries set due_at = now() + interval '1 hour'").await;
    site.serve_with("webhook=100ms..1s", &["--webhook-key", &old]).await.terminate().await;
    assert!(site.serve().await.terminate().await.contains(REFUSED));

    let reseal = async |old: &str| site.webhooks(&["reseal", "--webhook-key", &site.key, "--webhook-key", old]).await;
    let both = site.serve_with("webhook=100ms..1s", &["--webhook-key", &old]).await;
    reseal(&secret(&site.scratch, "other.key")).await.failed(2, &["another webhook key"]);
    reseal(&old).await.ok();
    both.terminate().await;

    site.database.execute("update postrider.deliveries set due_at = now()").await;
    let serve = site.serve().await;
    assert_arrives_signed_with(&site, &shown).await;
    serve.terminate().await;
}

#[tokio::test]
async fn the_step_for_a_lost_key_confirms_the_new_one_even_if_the_old_one_starts_again() {
    let (mut site, old) = with_another_key().await;
    site.database.execute("update postrider.deliveries set due_at = now() + interval '1 hour'").await;
    let shown = site.webhooks(&["secret", "acme", "--webhook-key", &site.key, "--new-key"]).await.ok();

    let new = std::mem::replace(&mut site.key, old.clone());
    assert!(!site.serve().await.terminate().await.contains(REFUSED));
    site.key = new;
    site.database.execute("update postrider.deliveries set due_at = now()").await;
    let serve = site.serve().await;
    assert_arrives_signed_with(&site, &shown).await;
    serve.terminate().await;

    site.key = old;
    assert!(site.serve().await.terminate().await.contains(REFUSED));
}

#[tokio::test]
async fn a_reseal_with_an_unknown_key_alone_is_refused_and_names_the_step_for_a_lost_key() {
    let (site, _) = with_another_key().await;
    let steps = ["--new-key", "confirm_key"];

    site.webhooks(&["reseal", "--webhook-key", &site.key]).await.failed(2, &steps);
    let log = site.serve().await.terminate().await;
    assert!(log.contains(REFUSED) && steps.iter().all(|step| log.contains(step)), "{log}");
}

#[tokio::test]
async fn a_rust_host_confirms_the_key_that_replaces_a_lost_one() {
    let (site, old) = with_another_key().await;
    let token = site.scratch.arg("token");
    std::fs::write(&token, "t0ken").unwrap();
    let sealed = site.add("globex", &["--bearer-file", &token, "--webhook-key", &old]).await;
    let id: EndpointId = site.database.scalar("select id from postrider.webhook_endpoints where owner = 'acme'").await;

    let (connection, key) = (&mut site.database.connect().await, WebhookKey::from_file(site.key.as_ref()).unwrap());
    endpoint_secret(connection, &key, id).await.unwrap_err();
    confirm_key(connection, &key).await.unwrap();
    endpoint_secret(connection, &key, id).await.unwrap().unwrap();

    let serve = site.serve().await;
    assert_arrives_signed_with(&site, &site.secret("secret", "acme").await).await;
    site.webhooks(&["reseal", "--webhook-key", &site.key]).await.failed(2, &[&sealed, "no webhook key opens"]);
    serve.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_rotation_that_the_last_release_made_keeps_every_secret() {
    let (site, old) = with_another_key().await;
    let shown = site.webhooks(&["secret", "acme", "--webhook-key", &old]).await.ok();
    let settings: String = site.database.scalar("select last_settings::text from postrider.compatibility").await;
    site.webhooks(&["reseal", "--webhook-key", &site.key, "--webhook-key", &old]).await.ok();

    // The reseal of 0.11.0 confirms no key.
    let forget = format!("update postrider.compatibility set last_settings = '{settings}'");
    site.database.execute(&forget).await;
    let serve = site.serve().await;
    assert_arrives_signed_with(&site, &shown).await;
    serve.terminate().await;

    // Nothing shows from which key a later endpoint got its secret, so the operator confirms it.
    site.database.execute(&forget).await;
    site.add("globex", &[]).await;
    assert!(site.serve().await.terminate().await.contains(REFUSED));
    assert_eq!(site.webhooks(&["secret", "acme", "--webhook-key", &site.key, "--new-key"]).await.ok(), shown);
    assert!(!site.serve().await.terminate().await.contains(REFUSED));
}

#[tokio::test]
async fn a_rotation_that_the_last_release_began_is_resealed_only_with_both_keys() {
    let (site, old) = with_another_key().await;
    site.serve_with("webhook=100ms..1s", &["--webhook-key", &old]).await.terminate().await;
    site.database
        .execute("update postrider.compatibility set last_settings = last_settings - 'known webhook keys'")
        .await;

    let reseal = async |more: &[&str]| site.webhooks(&[&["reseal", "--webhook-key", &site.key], more].concat()).await;
    reseal(&[]).await.failed(2, &["a further webhook key"]);
    reseal(&["--webhook-key", &secret(&site.scratch, "other.key")]).await.failed(2, &["a further webhook key"]);
    reseal(&["--webhook-key", &old]).await.ok();
}
