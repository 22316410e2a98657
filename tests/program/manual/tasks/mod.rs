//! Runs the examples that docs/rust-tasks.md links to, in a host that embeds Postrider.

#[rustfmt::skip]
mod blocks;
mod further;

use std::collections::BTreeMap;
use std::fs;

use axum::http::StatusCode;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use mail_parser::MessageParser;
use postrider::channels::{Announcement, Email, owners_meant, webhook};
use postrider::host::testing::{Expected, all_mail_sent};
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use postrider::local::ca::Ca;
use postrider::local::https::{Answer, Receiver, Request};
use postrider::local::mailbox::{Mailbox, Received};
use postrider::queue::{self, Operator};
use postrider::receivers;
use postrider::{Key, Mail, Postrider, Settings};
use serde_json::{Value, json};
use sqlx::PgConnection;
use tempfile::TempDir;

use self::blocks::deliveries_of::{deliveries_of, resend};
use self::blocks::list_endpoints::{Session, routes};
use self::blocks::mail_of::mail_of;
use self::blocks::send_code::send_code;
use self::blocks::send_paid::send_paid;
use self::blocks::status_of::{cancel, retry, status_of};
use self::blocks::welcome::welcome;
use support::http::Response;
use support::outbound::dns::{Dns, Found};
use support::program::{TIMEOUT, secret};
use support::{TempDirExt, TestDatabase, eventually, sized, temp_dir};

type Done = Result<(), Box<dyn std::error::Error>>;

const ADA: &str = "ada@rcpt.example";
const BOB: &str = "bob@rcpt.example";

/// Settings for sealed mail and webhooks, and the servers that they name.
struct Host {
    settings: Settings,
    database: TestDatabase,
    scratch: TempDir,
    relay: Mailbox,
    receiver: Receiver,
    _ca: Ca,
    _names: Dns,
}

impl Host {
    async fn new() -> Self {
        let database = support::database().await;
        let scratch = temp_dir();
        let ca = Ca::new();
        let names = Dns::saying(Found::at(&[])).await;
        let relay = Mailbox::start(None).await.unwrap();
        let receiver =
            Receiver::start(ca.certify(&["127.0.0.1"]), |_, _| Answer::with(StatusCode::ACCEPTED)).await.unwrap();
        let mut settings = Settings::default();
        settings.database_url = Some(database.url());
        settings.name_server = Some(names.address());
        settings.extra_roots = Some(ca.path().into());
        settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.0/8".parse().unwrap()];
        settings.smtp_urls = vec![format!("smtp+plain://{}", relay.address())];
        settings.mail_from = Some("no-reply@idp.example".into());
        settings.seal_keys = vec![Key::file(secret(&scratch, "seal.key"))];
        settings.webhook_key = vec![Key::file(secret(&scratch, "webhook.key"))];
        Self { settings, database, scratch, relay, receiver, _ca: ca, _names: names }
    }

    async fn start(&self) -> (Postrider, PgConnection) {
        (Postrider::builder(self.settings.clone()).start().await.unwrap(), self.database.connect().await)
    }

    async fn mail_to(&self, address: &str) -> Received {
        eventually(TIMEOUT, address, async || !self.relay.received_by(address).is_empty()).await;
        self.relay.received_by(address).remove(0)
    }

    async fn request_to(&self, path: &str) -> Request {
        let find = || self.receiver.requests().into_iter().find(|request| request.uri.path() == path);
        eventually(TIMEOUT, path, async || find().is_some()).await;
        find().unwrap()
    }

    async fn claims_sent_to(&self, path: &str) -> Value {
        let body = self.request_to(path).await.body;
        let claims = body.split(|byte| *byte == b'.').nth(1).unwrap();
        serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(claims).unwrap()).unwrap()
    }
}

fn operator() -> Operator {
    Operator::new("support").unwrap()
}

/// Sends a request to the manual's routes for endpoints, in a session of `customer`.
async fn ask_as(post: &Postrider, customer: &str, request: &str, body: Value) -> Response {
    let session = Session { customer: customer.into(), user: operator() };
    let routes = routes(post.clone()).layer(axum::Extension(session));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let request = support::http::Request::new(listener.local_addr().unwrap(), request);
    tokio::select! {
        _ = axum::serve(listener, routes).into_future() => panic!("the server has ended"),
        response = request.header("Content-Type", "application/json").body(&body.to_string()).send() => response,
    }
}

/// Returns the secret of the new endpoint.
async fn add_endpoint(post: &Postrider, customer: &str, url: &str) -> String {
    let added = ask_as(post, customer, "POST /endpoints", json!({ "url": url })).await;
    assert_eq!(added.status, 200, "{}", added.body);
    let secret = ask_as(post, customer, &format!("GET /endpoints/{}/secret", added.body), Value::Null).await;
    assert_eq!(secret.status, 200, "{}", secret.body);
    secret.body
}

#[test]
fn the_examples_are_exactly_those_of_the_manual() {
    let modules = Vec::from_iter(include_str!("blocks.rs").split("\n// docs/").skip(1));
    assert!(!modules.is_empty());
    for module in modules {
        let [page, name, code] = Vec::from_iter(module.splitn(3, '\n'))[..] else { panic!("{module}") };
        let text = fs::read_to_string(support::repository("docs").join(page)).unwrap();
        let block = format!("```rust\n{}```", code.strip_suffix("}\n").unwrap());
        assert!(text.contains(&block), "docs/{page} differs from `{name}`: run scripts/manual/copy-examples.py");
    }
}

#[tokio::test]
async fn a_template_is_filled_from_a_struct_in_its_language_or_from_json() -> Done {
    let mut host = Host::new().await;
    let page = fs::read_to_string(support::repository("docs/templates.md"))?;
    let block_after = |line: &str| {
        let block = page.split_once(line).unwrap().1.split("```").nth(1).unwrap();
        block.split_once('\n').unwrap().1
    };
    fs::create_dir_all(host.scratch.join("templates/de"))?;
    for file in ["templates/invitation.json", "templates/invitation.txt.hbs", "templates/de/invitation.txt.hbs"] {
        fs::write(host.scratch.join(file), block_after(&format!("`{file}`:")))?;
    }
    host.settings.mail_templates = Some(host.scratch.join("templates"));
    let (post, tx) = &mut host.start().await;

    blocks::invite::invite(post, tx, "uli@rcpt.example", "Zq71").await?;
    let mail = host.mail_to("uli@rcpt.example").await;
    let shown = format!("Subject: {}\n\n{}", mail.subject().unwrap(), mail.plain_text().unwrap());
    assert_eq!(shown.replace('\r', "").trim(), block_after("Uli gets:").trim());

    blocks::notify_of_sign_in::notify_of_sign_in(post, tx, ADA).await?;
    assert!(host.mail_to(ADA).await.plain_text().unwrap().contains("Firefox"));
    Ok(())
}

#[test]
fn fields_that_are_no_struct_or_map_are_refused_without_their_values() {
    struct Failing;
    impl serde::Serialize for Failing {
        fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
            Err(serde::ser::Error::custom("cannot write 493817"))
        }
    }
    for (result, advice) in [
        (Mail::template_from("code", &"493817"), "pass a struct"),
        (Mail::template_from("code", &493_817), "pass a struct"),
        (Mail::template_from("code", &[("code", "493817")]), "pass a struct"),
        (Mail::template_from("code", &()), "pass a struct"),
        (Mail::template_from("code", &BTreeMap::from([(["493817"], 1)])), "keys of maps"),
        (Mail::template_from("code", &Failing), "Serialize"),
    ] {
        let refusal = result.unwrap_err();
        let text = format!("{refusal} {refusal:?}");
        assert!(refusal.is_about_message() && text.contains(advice) && !text.contains("493817"), "{text}");
    }
    assert!(Mail::template_from("code", &BTreeMap::from([("code", "493817")])).is_ok());
}

#[tokio::test]
async fn an_attachment_arrives_and_a_recipients_name_does_not() -> Done {
    let host = Host::new().await;
    let (post, tx) = &mut host.start().await;
    let refusal = welcome(post, tx, 42, "ada@home <ada@rcpt.example>").await.unwrap_err();
    assert!(refusal.to_string().contains("Quote a name"), "{refusal}");

    blocks::send_invoice::send_invoice(post, tx, r#""ada@home" <ada@rcpt.example>"#, b"%PDF\0\xff").await?;
    let mail = host.mail_to(ADA).await;
    assert_eq!(mail.field("To").unwrap(), "<ada@rcpt.example>");
    let parsed = MessageParser::default().parse(&mail.bytes).unwrap();
    let file = parsed.attachments().next().unwrap();
    assert_eq!(file.attachment_name(), Some("invoice-7.pdf"));
    assert_eq!(&*file.decoded(), b"%PDF\0\xff");
    Ok(())
}

#[tokio::test]
async fn a_reminder_is_cancelled_once_and_retried() -> Done {
    let host = Host::new().await;
    let (post, tx) = &mut host.start().await;
    let id = blocks::remind::remind(post, tx, ADA).await?;
    assert_eq!(status_of(tx, id).await?.unwrap(), "pending");
    assert!(cancel(tx, id, &operator()).await?);
    assert!(!cancel(tx, id, &operator()).await?);
    retry(tx, id, &operator()).await?;
    assert_eq!(host.mail_to(ADA).await.subject().unwrap(), "Finish signing up");
    Ok(())
}

#[tokio::test]
async fn the_secret_of_a_new_endpoint_verifies_its_webhook_also_after_a_reload() -> Done {
    let mut host = Host::new().await;
    let (post, tx) = &mut host.start().await;
    for customer in ["acme", "mill"] {
        // A rotation puts a new key before the old ones. It counts only from the next reload on.
        let old_key = host.scratch.join(&format!("before-{customer}.key"));
        fs::rename(host.scratch.join("webhook.key"), &old_key)?;
        host.settings.webhook_key.insert(1, Key::file(old_key));
        secret(&host.scratch, "webhook.key");
        let path = format!("/{customer}");
        let shown = add_endpoint(post, customer, &host.receiver.url(&path)).await;
        send_paid(post, tx, customer).await?;
        let request = host.request_to(&path).await;
        standardwebhooks::Webhook::new(&shown)?.verify(&request.body, &request.headers)?;
        assert_eq!(serde_json::from_slice::<Value>(&request.body)?["data"], json!({ "invoice": 7 }));

        let old_actors = post.subsystem();
        post.reload(host.settings.clone()).await?;
        tokio::time::timeout(TIMEOUT, old_actors.ended()).await?;
        let id = webhook::endpoints(tx, Some(customer)).await?[0].id;
        assert_ne!(webhook::endpoint_secret(tx, &post.webhook_key().unwrap(), id).await?.unwrap().to_text(), shown);
        assert_ne!(post.customer(customer, &operator())?.secret(id).await?.to_text(), shown);
    }
    Ok(())
}

#[tokio::test]
async fn a_reload_takes_away_a_network_and_the_webhook_key() -> Done {
    let mut host = Host::new().await;
    let (post, tx) = &mut host.start().await;
    let url = host.receiver.url("/in");
    add_endpoint(post, "acme", &url).await;
    let mut settings = webhook::EndpointSettings::default();
    settings.customer = Some("mill".into());
    let mut add_as_operator = async || {
        receivers::add(&webhook::Endpoints, tx, Some(&url), &settings, &post.address_policy(), &operator()).await
    };
    add_as_operator().await?;

    host.settings.networks.allow_network_for_tests_and_demos.clear();
    post.reload(host.settings.clone()).await?;
    let refusal = add_as_operator().await.unwrap_err();
    assert!(refusal.to_string().contains("not public"), "{refusal}");
    let refused = ask_as(post, "mill", "POST /endpoints", json!({ "url": url })).await;
    assert!(refused.status == 422 && refused.body.contains("not public"), "{}", refused.body);

    host.settings.webhook_key.clear();
    post.reload(host.settings.clone()).await?;
    assert!(post.webhook_key().is_none());
    Ok(())
}

#[tokio::test]
async fn a_customers_webhooks_are_found_behind_newer_ones_and_its_endpoint_is_managed() -> Done {
    let mut host = Host::new().await;
    host.settings.send = false;
    let (post, tx) = &mut host.start().await;
    let old_secret = add_endpoint(post, "acme", &host.receiver.url("/acme")).await;
    add_endpoint(post, "mill", &host.receiver.url("/mill")).await;
    let listed = ask_as(post, "acme", "GET /endpoints", Value::Null).await.is(200);
    let id = webhook::endpoints(tx, Some("acme")).await?[0].id;
    assert_eq!(listed, json!([{ "id": id, "url": host.receiver.url("/acme"), "hold": null }]));
    let acme = post.customer("acme", &operator())?;
    send_paid(post, tx, "acme").await?;
    let newer = sqlx::query("select postrider.send_webhook('mill', 'invoice.paid', '{}') from generate_series(1, $1)");
    newer.bind(sized(100, 25_000)).execute(&mut *tx).await?;
    let rows = deliveries_of(&acme, id).await?;
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.reference())), [Some("invoice 7")]);

    assert_eq!(owners_meant(tx, &"webhook".parse()?, "acme").await?, [id.to_string()]);
    let new_url = host.receiver.url("/new");
    assert_ne!(blocks::manage_endpoint::manage_endpoint(&acme, id, &new_url).await?, old_secret);
    host.database.execute("update postrider.deliveries set last_error = '503' where subject = 'acme'").await;
    assert_eq!(resend(&acme, rows[0].id).await?.as_uuid(), rows[0].id);
    let removal = format!("DELETE /endpoints/{id}");
    assert_eq!(ask_as(post, "mill", &removal, Value::Null).await.status, 404);
    assert_eq!(ask_as(post, "acme", &removal, Value::Null).await.status, 200);
    let row = queue::get(tx, postrider::send::DeliveryId::from_uuid(rows[0].id)).await?.unwrap();
    assert_eq!([row.status, row.destination], ["cancelled", &new_url]);
    Ok(())
}

#[tokio::test]
async fn a_suspended_customers_later_endpoint_gets_its_webhooks_after_the_reinstatement() -> Done {
    let host = Host::new().await;
    let (post, tx) = &mut host.start().await;
    assert!(blocks::suspend::suspend(tx, "acme", &operator()).await?);

    for customer in ["acme", "mill"] {
        add_endpoint(post, customer, &host.receiver.url(&format!("/{customer}"))).await;
        send_paid(post, tx, customer).await?;
    }
    host.request_to("/mill").await;
    let of_acme = "select attempt::text from postrider.deliveries where subject = 'acme'";
    assert_eq!(host.database.scalar::<String>(of_acme).await, "0");

    assert!(blocks::suspend::reinstate(tx, "acme", &operator()).await?);
    host.request_to("/acme").await;
    Ok(())
}

#[tokio::test]
async fn a_hold_keeps_all_mail_of_one_person_until_its_release() -> Done {
    let host = Host::new().await;
    let (post, tx) = &mut host.start().await;
    blocks::hold_mail::hold_mail(tx, "42", ADA, &operator()).await?;
    for (user, address) in [(42, ADA), (43, BOB)] {
        welcome(post, tx, user, address).await?;
        send_code(post, tx, address, "493 817").await?;
        blocks::send_news::send_news(post, tx, address, "Zq71").await?;
    }
    eventually(TIMEOUT, "Bob's later mail", async || host.relay.received_by(BOB).len() == 3).await;
    assert_eq!(Vec::from_iter(mail_of(tx, ADA).await?.iter().map(|row| row.attempts)), [0, 0]);
    assert!(host.relay.received_by(ADA).is_empty());

    for channel in [Announcement::channel_name(), Email::channel_name()] {
        for owner in owners_meant(tx, &channel, ADA).await? {
            assert!(queue::release(tx, &channel, &owner, &operator()).await?);
        }
    }
    eventually(TIMEOUT, "Ada's mail", async || host.relay.received_by(ADA).len() == 3).await;
    Ok(())
}

#[tokio::test]
async fn an_erasure_takes_one_persons_mail_and_leaves_her_logout() -> Done {
    let host = Host::new().await;
    let (post, tx) = &mut host.start().await;
    welcome(post, tx, 42, ADA).await?;
    send_code(post, tx, ADA, "493 817").await?;
    welcome(post, tx, 43, BOB).await?;
    all_mail_sent(&post.subsystem()).await?;
    blocks::add_client::add_client(post, tx, &host.receiver.url("/logout"), &operator()).await?;
    post.send(tx, postrider::Logout::registered_clients().subject(42)).await?;
    assert_eq!(Expected::in_channel("email").count(tx).await?, 3);
    assert_eq!(Expected::in_channel("email").about("42").count(tx).await?, 1);

    assert_eq!(blocks::erase::erase(tx, 42, ADA).await?, 1);
    assert_eq!(Expected::in_channel("email").about("42").count(tx).await?, 0);
    assert!(mail_of(tx, ADA).await?.is_empty());
    assert_eq!(mail_of(tx, "43").await?.len(), 1);
    blocks::erase::erase(tx, 43, "bob@rcpt.example").await?;
    Ok(blocks::assert_no_mail::assert_no_mail(tx).await?)
}

#[tokio::test]
async fn a_logout_and_a_security_event_name_a_user_by_the_same_id() -> Done {
    let mut host = Host::new().await;
    host.settings.issuer = "https://idp.example".into();
    for algorithm in [SigningAlgorithm::Es256, SigningAlgorithm::Rs256] {
        host.settings.signing_keys.push(Key::text(SigningKey::generate(algorithm)?.to_pkcs8_pem()?));
    }
    host.settings.ssf = true;
    fs::create_dir(host.scratch.join("secrets"))?;
    fs::write(host.scratch.join("secrets/wiki"), "Bearer abc")?;
    host.settings.secrets = Some(host.scratch.join("secrets"));
    let (post, tx) = &mut host.start().await;
    blocks::add_client::add_client(post, tx, &host.receiver.url("/logout"), &operator()).await?;
    blocks::add_stream::add_stream(post, tx, &host.receiver.url("/events"), &operator()).await?;

    blocks::add_client::log_out(post, tx, 42, "s1").await?;
    blocks::add_stream::password_changed(tx, 42).await?;
    assert_eq!(host.claims_sent_to("/logout").await["sub"], "42");
    let subject = host.claims_sent_to("/events").await["sub_id"].to_string();
    assert!(subject.contains(r#""sub":"42""#), "{subject}");
    assert_eq!(further::events_of(tx, "42").await?.len(), 2);
    Ok(())
}

#[tokio::test]
async fn a_copied_user_is_provisioned_and_gets_an_announcement() -> Done {
    let mut host = Host::new().await;
    host.settings.pages = Some("https://idp.example".into());
    host.settings.link_keys = vec![Key::file(secret(&host.scratch, "link.key"))];
    let (post, tx) = &mut host.start().await;
    blocks::add_destination::add_destination(tx, &post.address_policy(), &operator()).await?;
    blocks::put_user::put_user(tx, 42, "ada", ADA, true).await?;
    assert_eq!(Expected::in_channel("scim").count(tx).await?, 1);
    assert_eq!(further::events_of(tx, "42").await?.len(), 1);

    let mut transaction = host.database.pool().begin().await?;
    assert_eq!(blocks::announce::announce(post, &mut transaction).await?, 1);
    transaction.commit().await?;
    assert!(host.mail_to(ADA).await.plain_text().unwrap().contains("We have moved."));

    blocks::off_board::off_board(tx, "42", "ada", ADA).await?;
    assert_eq!(Expected::in_channel("scim").count(tx).await?, 2);
    host.database.execute("create table users (id integer, active boolean)").await;
    for block in include_str!("../../../../docs/off-boarding.md").split("```sql\n").skip(1) {
        host.database.execute(block.split("```").next().unwrap()).await;
    }
    Ok(())
}

#[tokio::test]
async fn the_mock_of_a_mail_api_accepts_a_mail() -> Done {
    let mut host = Host::new().await;
    host.settings.networks.allow_network_for_tests_and_demos.clear();
    let (api, _ca) = further::mock_resend(&mut host.settings).await?;
    let (post, tx) = &mut host.start().await;
    welcome(post, tx, 42, ADA).await?;
    all_mail_sent(&post.subsystem()).await?;
    assert!(api.requests().iter().any(|request| String::from_utf8_lossy(&request.body).contains("help@idp.example")));
    Ok(())
}

// It would use the machine's name server, so tests/database/host/testing.rs runs its calls with another.
const _: fn(sqlx::PgPool) = |pool| drop(blocks::the_link_arrives::the_link_arrives(pool));
