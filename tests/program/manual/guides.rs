//! The code in the pages of the manual: it compiles here, and the parts that need no receiver run.

use std::sync::Arc;

use axum::Router;
use axum::http::HeaderMap;
use postrider::channels::webhook::{self, WebhookKey};
use postrider::channels::{BackchannelLogout, Webhook};
use postrider::identity::{
    NewClient, ReferenceDirectory, RevokedBy, SessionId, Sessions, create_account, create_session, issue_code,
    redeem_code, register_client, revoke_sessions,
};
use postrider::keys::link_key::LinkKey;
use postrider::keys::signing::{SigningAlgorithm, SigningKey, SigningKeys};
use postrider::outbound::{AddressPolicy, HttpsClient, HttpsConfig};
use postrider::queue::Operator;
use postrider::web::admin::{Role, Visitor};
use postrider::{Channels, Postrider, Recorder, Subsystem};
use serde_json::json;
use sqlx::postgres::PgConnectOptions;
use sqlx::{PgConnection, PgPool};

use support::{TempDirExt, temp_dir};

type Anything<T> = Result<T, Box<dyn std::error::Error>>;

fn channels() -> Anything<Channels> {
    let keys = SigningKeys::new(vec![SigningKey::generate(SigningAlgorithm::Es256)?])?;
    let client = HttpsClient::new(HttpsConfig { name_server: Some("127.0.0.1:9".parse()?), ..HttpsConfig::default() })?;
    let issuer = "https://idp.example".to_owned();
    Ok(Channels::new(vec![Arc::new(BackchannelLogout::new(Arc::new(ReferenceDirectory), client, issuer, keys))])?)
}

/// Creates a session and gives the client `shop` tokens from it.
async fn session_with_the_shop(connection: &mut PgConnection) -> Anything<SessionId> {
    let shop = NewClient {
        id: "shop",
        name: "The shop",
        backchannel_logout_uri: Some("https://shop.example/logout"),
        session_required: true,
        algorithm: SigningAlgorithm::Es256,
    };
    register_client(connection, &shop, &AddressPolicy::default()).await?;
    let account = create_account(connection, "alice").await?;
    let session = create_session(connection, account).await?;
    issue_code(connection, b"code", "shop", session).await?;
    assert!(redeem_code(connection, b"code").await?);
    Ok(session)
}

async fn sign_out(connection: &mut PgConnection, recorder: &Recorder, session: SessionId) -> Anything<()> {
    let _ = revoke_sessions(connection, recorder, Sessions::One(session), RevokedBy::SignOut).await?;
    Ok(())
}

#[tokio::test]
async fn a_sign_out_is_found_as_the_guide_says() -> Anything<()> {
    let database = support::granted_database().await;
    let pool = database.pool();
    let session = session_with_the_shop(&mut database.connect().await).await?;
    let channels = channels()?;

    use postrider::host::testing::Expected;

    let recorder = Recorder::new(channels); // the channels that your service registers
    let mut transaction = pool.begin().await?;

    sign_out(&mut transaction, &recorder, session).await?; // your function, which calls revoke_sessions

    let logout = Expected::in_channel("backchannel_logout").to("shop").with(json!({ "client_id": "shop" }));
    assert_eq!(logout.recorded(&mut transaction).await?.len(), 1);
    transaction.rollback().await?;
    let missing = logout.recorded(&mut database.connect().await).await.unwrap_err().to_string();
    assert!(missing.ends_with("about any: {\"client_id\":\"shop\"}\nrecorded: nothing"), "{missing}");

    let mut transaction = pool.begin().await?;
    let which = Sessions::One(session); // or OfAccount, or OfAccountExcept
    let revoked = revoke_sessions(&mut transaction, &recorder, which, RevokedBy::SignOut).await?;
    transaction.commit().await?;
    revoked.committed();
    assert_eq!(logout.recorded(&mut database.connect().await).await?.len(), 1);
    let other = Expected::in_channel("backchannel_logout").to("wiki");
    let missing = other.recorded(&mut database.connect().await).await.unwrap_err().to_string();
    assert!(
        missing.contains("expected: backchannel_logout to wiki")
            && missing.contains("\nrecorded: backchannel_logout to shop"),
        "{missing}"
    );
    Ok(())
}

#[tokio::test]
async fn the_test_with_a_receiver_that_is_down_makes_the_attempts_that_the_guide_counts() -> Anything<()> {
    let database = support::granted_database().await;
    let (pool, channels) = (database.pool().clone(), channels()?);
    let mut connection = database.connect().await;
    let session = session_with_the_shop(&mut connection).await?;
    sign_out(&mut connection, &Recorder::new(channels.clone()), session).await?;

    use postrider::host::testing::{answer, deliver_all};

    let attempts =
        deliver_all(&pool, &channels, |_delivery, attempt| answer(if attempt < 3 { 503 } else { 200 })).await?;
    assert_eq!(attempts.len(), 3);
    Ok(())
}

#[allow(dead_code)] // needs a certificate and receivers
fn with_a_local_receiver(settings: &mut postrider::Settings) -> Anything<()> {
    settings.extra_roots = Some("tests/receiver-ca.pem".into());
    settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.0/8".parse()?];
    Ok(())
}

#[allow(dead_code)] // changes the whole process; tests/database/queue/pooler/statement.rs does the same behind PgBouncer
async fn through_a_transaction_pool(options: PgConnectOptions) -> Anything<()> {
    use sqlx::{ConnectOptions, Connection};

    postrider::queue::pooler::record_through_transaction_pool();
    let mut connection = options.extra_float_digits(None).connect().await?;

    let mut transaction = connection.begin().await?;
    let data = json!({ "invoice": 7 });
    let event = postrider::WebhookEvent::new("acme", "invoice.paid", &data);
    postrider::send::Outbox::new().send(&mut transaction, event).await?;
    transaction.commit().await?;
    Ok(())
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_host_of_the_guide_about_webhooks_records_what_its_endpoint_wants() -> Anything<()> {
    let (scratch, database) = (temp_dir(), support::empty_granted_database().await);
    let (pool, key) = (database.pool(), scratch.join("webhook.key"));
    LinkKey::generate()?.write_file(&key)?;
    let config = HttpsConfig { name_server: Some("127.0.0.1:9".parse()?), ..HttpsConfig::default() };

    let client = HttpsClient::new(config)?;
    let webhook = Webhook::new(client, WebhookKey::from_file(&key)?);
    postrider::migrate(&mut *pool.acquire().await?).await?;
    let channels = Channels::new(vec![Arc::new(webhook)])?;
    let postrider = Subsystem::spawn((*pool.connect_options()).clone(), channels, Default::default()).await?;

    let url = "https://hooks.acme.example/in";
    support::receivers::add_endpoint(&mut database.connect().await, "acme", url, false).await;

    let mut transaction = pool.begin().await?;
    let sent = webhook::send(&mut transaction, "acme", "invoice.paid", &json!({ "invoice": 7 })).await?;
    transaction.commit().await?;

    assert_eq!(sent, 1);
    postrider.shut_down().await;
    Ok(())
}

#[derive(Clone)]
struct Colleague {
    name: String,
}

#[allow(dead_code)]
fn the_admin_page(post: Postrider, site: Router) -> Anything<Router> {
    let admin = post.admin_routes_for(|request| {
        let colleague = request.extensions.get::<Colleague>()?; // left there by your authentication
        Some(Visitor { operator: Operator::new(&colleague.name)?, role: Role::Operator })
    });
    let site = site.merge(admin);
    Ok(site)
}

#[allow(dead_code)]
async fn within_a_trace(
    headers: HeaderMap,
    subsystem: Subsystem,
    transaction: &mut PgConnection,
    which: Sessions,
) -> Anything<()> {
    let traceparent = headers.get("traceparent").and_then(|value| value.to_str().ok()?.parse().ok());
    let recorder = subsystem.recorder().within(traceparent);
    let _ = revoke_sessions(transaction, &recorder, which, RevokedBy::SignOut).await?;
    Ok(())
}

#[allow(dead_code)]
async fn following_the_primary(database_url: &str, settings: postrider::Settings) -> Anything<(PgPool, Postrider)> {
    use sqlx::postgres::PgPoolOptions;
    use std::time::Duration;

    use postrider::primary::Primary;

    let primary = Primary::find(database_url.parse()?, Duration::from_secs(5)).await?;
    let pool = primary.pool(PgPoolOptions::new().max_connections(20));
    let post = Postrider::builder(settings).install_metrics().following(&primary).start().await?;
    Ok((pool, post))
}

/// Removes the layout, because a page and rustfmt may break lines differently.
fn bare(code: &str) -> String {
    code.chars().filter(|c| !c.is_whitespace() && !",;{}".contains(*c)).collect()
}

#[test]
fn the_code_of_each_page_is_compiled() {
    let read = |path: &str| std::fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    // The code of pages with `rust,no_run` is compiled as documentation tests.
    let tests = ["guides", "embedding", "channels", "chaos", "tasks/blocks"]
        .map(|name| read(&format!("tests/program/manual/{name}.rs")));
    let examples = ["audit_witness", "first_mail", "reset_mail"];
    let tests = tests.concat() + &read("tests/database/service/linked.rs") + &read("tests/database/host/testing.rs");
    let tests = tests + &read("tests/database/telemetry/traces_of_the_manual.rs");
    let service = ["accounts", "directory", "local", "main", "routes", "sms", "start", "tests"];
    let tests = tests + &service.map(|name| read(&format!("examples/auth_service/{name}.rs"))).concat();
    let sources = bare(&(tests + &examples.map(|name| read(&format!("examples/{name}.rs"))).concat()));
    let mut snippets = 0;
    for page in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/docs")).unwrap() {
        let name = page.unwrap().file_name().into_string().unwrap();
        if !name.ends_with(".md") {
            continue;
        }
        let text = read(&format!("docs/{name}"));
        // tests/drivers compiles these sections, and the routes of other frameworks.
        let of_drivers = ["Messages\n", "Refusals\n", "The lines for your driver\n", "Move from lettre\n"];
        let is_of_drivers = |section: &str| of_drivers.iter().any(|heading| section.starts_with(heading));
        let sections = text.split("\n## ").filter(|section| name != "rust-tasks.md" || !is_of_drivers(section));
        let text = String::from_iter(sections);
        for snippet in text.split("```rust\n").skip(1).map(|rest| rest.split("```").next().unwrap()) {
            let is_route = snippet.starts_with("#[actix_web::") || snippet.starts_with("#[rocket::");
            assert!(
                is_route || sources.contains(&bare(snippet)),
                "docs/{name} has code that nothing compiles:\n{snippet}"
            );
            snippets += 1;
        }
    }
    assert!(snippets >= 12, "only {snippets} found");
}
