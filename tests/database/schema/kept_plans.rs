//! The common calls go through functions that keep their plans. A schema without them needs a migration.

use postrider::send::Outbox;
use postrider::{Logout, Mail, SendError, WebhookEvent};
use serde_json::json;
use support::sql::{execute, scalar};

use crate::schema::fixture::{SchemaFixture, Way};

const ADVICE: &str = "too old for this library: run `postrider migrate`";
const RECEIVERS: &str = "
    insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri)
    values ('kept', 'kept', 'https://127.0.0.1');
    insert into postrider.webhook_endpoints (id, owner, url, event_types)
    values (gen_random_uuid(), 'kept', 'https://127.0.0.1', '{*}')";

/// Makes a refused call and each common call in one transaction. Returns how many of them kept their plan.
async fn record_each_kind(site: &mut SchemaFixture) -> i64 {
    site.run("none", "set track_functions = 'pl'; begin").await;
    let outbox = Outbox::new();
    let host = &mut site.connection;
    let mail = Mail::new("Hello", "Hi");

    let refused = outbox.send(host, mail.clone().to("bob@rcpt,example")).await;
    assert!(matches!(&refused, Err(SendError::Refused(refusal)) if refusal.code() == "22023"), "{refused:?}");

    let recorded = [
        outbox.send(host, mail.to("ada@rcpt.example")).await,
        outbox.send(host, WebhookEvent::new("kept", "user.created", &json!({}))).await,
        outbox.send(host, Logout::client("shop", "https://127.0.0.1").subject(7)).await,
        outbox.send(host, Logout::registered_client("kept").subject(7)).await,
    ];
    let ids = Vec::from_iter(recorded.into_iter().flat_map(Result::unwrap).map(|id| id.as_uuid()));
    let calls =
        "select coalesce(sum(calls), 0)::int8 from pg_stat_xact_user_functions where funcname = 'call_with_json'";
    let kept = scalar(host, calls).await;
    execute(host, "commit").await;

    let channels = "select channel from postrider.deliveries where id = any ($1) order by array_position($1, id)";
    let channels: Vec<String> = sqlx::query_scalar(channels).bind(ids).fetch_all(host).await.unwrap();
    assert_eq!(channels, ["email", "webhook", "backchannel_logout", "backchannel_logout"]);
    kept
}

#[tokio::test]
async fn a_host_that_upgrades_before_its_database_is_told_to_migrate_and_then_keeps_its_plans() {
    let mut site = SchemaFixture::restored("0.10.0").await;
    site.run(":owner", RECEIVERS).await;

    execute(&mut site.connection, "begin").await;
    let sent = Outbox::new().send(&mut site.connection, Mail::new("Hello", "Hi").to("ada@rcpt.example")).await;
    let Err(SendError::Refused(refusal)) = sent else { panic!("{sent:?}") };
    assert!(refusal.to_string().contains(ADVICE) && !refusal.is_about_message(), "{refusal}");
    execute(&mut site.connection, "select; commit").await;

    site.migrate(":owner", Way::Migrate).await.unwrap();
    assert_eq!(record_each_kind(&mut site).await, 4);
    site.close().await;
}

#[tokio::test]
async fn a_host_whose_database_has_no_schema_is_told_to_migrate() {
    let database = support::database().await;
    let mut connection = database.connect().await;
    execute(&mut connection, "drop schema postrider, postrider_identity cascade").await;

    let sent = Outbox::new().send(&mut connection, Mail::new("Hello", "Hi").to("ada@rcpt.example")).await;
    let Err(SendError::Database(error)) = sent else { panic!("{sent:?}") };
    assert!(error.to_string().contains(ADVICE), "{error}");
    assert_eq!(error.as_database_error().unwrap().code().unwrap(), "3F000");
}

#[tokio::test]
async fn a_role_keeps_exactly_the_calls_that_it_was_granted() {
    let mut site = SchemaFixture::restored("0.10.0").await;
    site.run(":owner", "alter default privileges revoke execute on functions from public").await;
    site.migrate(":owner", Way::Migrate).await.unwrap();
    let grants = "grant usage on schema postrider to :app; grant execute on function postrider.send_mail to :app";
    site.run(":owner", grants).await;
    site.run(":app", "").await;

    let outbox = Outbox::new();
    outbox.send(&mut site.connection, Mail::new("Hello", "Hi").to("ada@rcpt.example")).await.unwrap();
    let refused = outbox.send(&mut site.connection, Logout::client("shop", "https://127.0.0.1").subject(7)).await;
    assert!(matches!(&refused, Err(SendError::Refused(refusal)) if refusal.code() == "42501"), "{refused:?}");

    site.run(":app", "select postrider.call_with_texts('mail', array['{ada@rcpt.example}', 'Hello', 'Hi'])").await;
    let logout = "select postrider.call_with_texts('client logout', '{shop,https://127.0.0.1,7}')";
    let refused = site.try_run(":app", logout).await.unwrap_err();
    assert!(refused.contains("permission denied for function log_out_client"), "{refused}");

    // A call by another role in the same transaction lends nothing.
    site.run(":owner", &format!("begin; {logout}")).await;
    let refused = site.try_run(":app", logout).await.unwrap_err();
    assert!(refused.contains("permission denied for function log_out_client"), "{refused}");
    execute(&mut site.connection, "rollback").await;
    site.close().await;
}
