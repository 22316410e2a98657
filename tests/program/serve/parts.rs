//! A host that uses only a part of Postrider needs only that part's schema and settings.

use postrider::local::mailbox::Mailbox;

use crate::fixtures::Receiving;
use support::outbound::dns::{Dns, Found};
use support::program::{Serve, TIMEOUT, run};
use support::{TempDirExt, eventually, temp_dir};

const LOOPBACK: [&str; 2] = ["--allow-network-for-tests-and-demos", "127.0.0.0/8"];
const ON_THIS_MACHINE: [&str; 2] = ["--name-server", "127.0.0.1:9"];

#[tokio::test]
async fn webhooks_need_no_identity_schema_and_it_can_be_added_later() {
    let (scratch, database) = (temp_dir(), support::empty_granted_database().await);
    let (url, key, receiving) = (database.url(), scratch.arg("webhook.key"), Receiving::content(&scratch).await);
    let postrider = async |words: &[&str]| run(&[words, &["--database-url", &url]].concat()).await;
    run(&["keys", "generate-secret", &key]).await.ok();
    let migrated = postrider(&["migrate", "--without-identity"]).await.ok();
    assert!(migrated.contains("no identity schema"), "{migrated}");
    let uri = receiving.uri();
    let endpoint =
        postrider(&[&["webhooks", "add", "--customer", "acme", "--url", &uri][..], &LOOPBACK].concat()).await.ok();

    let settings = ["--webhook-key", &key, "--extra-roots", receiving.roots(), "--migrate", "--without-identity"];
    let serve =
        Serve::start(&scratch, &[&settings[..], &["--database-url", &url], &LOOPBACK, &ON_THIS_MACHINE].concat()).await;
    sqlx::query("select postrider.send_webhook('acme', 'invoice.paid', '1')").execute(database.pool()).await.unwrap();
    eventually(TIMEOUT, "the webhook arrives", async || receiving.receiver.seen().len() == 1).await;
    let endpoint = endpoint.trim();
    let id = postrider(&["deliveries", "list", "--json"]).await.json()[0]["id"].as_str().unwrap().to_owned();
    for command in [
        &["test", "webhook", endpoint][..],
        &["deliveries", "hold", "--channel", "webhook", "--owner", endpoint],
        &["deliveries", "summary"],
        &["deliveries", "explain", &id],
        &["webhooks", "list"],
        &["audit"],
    ] {
        postrider(command).await.ok();
    }
    for page in
        ["", "/deliveries", &format!("/deliveries/{id}"), "/receivers", "/holds", "/history", "/channels/webhook"]
    {
        let (status, _, body) = serve.get(&format!("/admin{page}")).await;
        assert_eq!(status, 200, "{page}: {body}");
    }
    assert_eq!(serve.get("/admin/").await.0, 303);
    let names = Dns::saying(Found::at(&["127.0.0.1"])).await;
    let checked =
        postrider(&[&["doctor", "--name-server", &names.address().to_string()][..], &settings].concat()).await;
    for line in ["pass  migrations", "pass  rights", "pass  functions"] {
        assert!(checked.stdout.contains(line), "{checked:?}");
    }
    assert!(["signing keys", "mail relay", "secrets"].iter().all(|name| !checked.stdout.contains(name)), "{checked:?}");
    let signing = ["--issuer", "https://127.0.0.1:1", "--signing-key", &support::program::key(&scratch).await];
    let checked = postrider(&[&["doctor", "--name-server", &names.address().to_string()][..], &signing].concat()).await;
    assert!(checked.stdout.contains("pass  signing keys") && !checked.stdout.contains("algorithms"), "{checked:?}");

    let with_scim = [&["serve", "--listen", "127.0.0.1:0", "--scim"][..], &ON_THIS_MACHINE].concat();
    for command in [
        &["clients", "list"][..],
        &["streams", "list"],
        &["scim", "list"],
        &["test", "email", "--to", "ada@rcpt.example"],
        &with_scim,
    ] {
        postrider(command).await.failed(2, &["needs the identity schema", "postrider migrate"]);
    }
    postrider(&[&with_scim[..], &["--without-identity"]].concat()).await.failed(2, &["--scim", "--without-identity"]);

    postrider(&["migrate"]).await.ok();
    postrider(&["clients", "list"]).await.ok();
    serve.terminate().await;
}

#[tokio::test]
async fn mail_and_provisioning_need_no_issuer_and_no_signing_key() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (url, key, mailbox) = (database.url(), scratch.arg("link.key"), Mailbox::start(None).await.unwrap());
    run(&["keys", "generate-secret", &key]).await.ok();
    let relay = format!("smtp+plain://{}", mailbox.address());
    let usual = [&["--database-url", &url][..], &ON_THIS_MACHINE].concat();
    let mail = [&usual[..], &["--smtp-url", &relay, "--link-key", &key]].concat();
    run(&[&["serve"], &usual[..]].concat()).await.failed(2, &["no channel", "--issuer", "--smtp-url", "--webhook-key"]);
    run(&[&["serve"], &mail[..]].concat()).await.failed(2, &["e-mail needs --pages"]);
    run(&[&["serve", "--ssf"], &usual[..]].concat()).await.failed(2, &["security events need --issuer"]);

    let send = r#"select postrider.send_email('Ada <ada@rcpt.example>', 'address_added', '{"handle": "ada", "page": "https://shop.example"}')"#;
    sqlx::query(send).execute(database.pool()).await.unwrap();
    let own = ["--pages", "https://shop.example", "--mail-from", "Old Mill <post@shop.example>"];
    let serve = Serve::start(&scratch, &[&mail[..], &own].concat()).await;
    eventually(TIMEOUT, "the e-mail arrives", async || mailbox.received().len() == 1).await;
    let from = mailbox.received_by("ada@rcpt.example")[0].field("From").unwrap();
    assert!(from.contains("Old Mill") && from.contains("<post@shop.example>"), "{from}");
    let said = serve.terminate().await;
    assert!(said.contains("channels: email, announcement\n"), "{said}");

    let said = Serve::start(&scratch, &[&usual[..], &["--scim"]].concat()).await.terminate().await;
    assert!(said.contains("channels: scim\n"), "{said}");
}
