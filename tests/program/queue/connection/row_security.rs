//! A row that row security hides does not count as gone.

use std::time::Duration;

use hickory_resolver::proto::op::ResponseCode;
use postrider::channels::mail::Mail;
use postrider::local::mailbox::Mailbox;
use postrider::queue::PgQueue;
use postrider::send::Outbox;
use postrider_actors::{Queue, Retention};
use sqlx::{AssertSqlSafe, PgPool};

use crate::channels::mail::email::{account_at, announce};
use crate::fixtures::Receiving;
use support::outbound::dns::{Dns, Found};
use support::program::{TIMEOUT, run};
use support::{TempDirExt, eventually, temp_dir};

#[tokio::test]
async fn no_delivery_ends_and_no_body_is_deleted_because_a_row_is_hidden() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let execute = async |statements: String| {
        sqlx::raw_sql(AssertSqlSafe(statements)).execute(database.pool()).await.unwrap();
    };
    let hide =
        |table| format!("alter table {table} enable row level security; create policy own on {table} using (false)");
    let (receiving, mailbox) = (Receiving::content(&scratch).await, Mailbox::start(None).await.unwrap());
    let (url, relay, link_key) =
        (database.url(), format!("smtp+plain://{}", mailbox.address()), scratch.arg("link.key"));
    run(&["keys", "generate-secret", &link_key]).await.ok();
    let flags = ["--database-url", &url, "--smtp-url", &relay, "--link-key", &link_key, "--ssf"];

    let mail = Mail::mime(format!("Subject: s\r\n\r\n{}", "long\r\n".repeat(1000))).to("bob@rcpt.example");
    Outbox::new().send(&mut database.connect().await, mail).await.unwrap();
    account_at(&database, "ada@rcpt.example").await;
    announce(&database).await;
    execute(format!(
        "insert into postrider_identity.event_streams (id, receiver, audience, method, endpoint, events, algorithm)
         values (gen_random_uuid(), 'r', 'a', 'push', '{}', '{{account-disabled}}', 'ES256');
         select postrider.tell_streams('account-disabled', 'ada')",
        receiving.uri()
    ))
    .await;
    let cases = [
        ("postrider.bodies", "email"),
        ("postrider_identity.email_addresses", "announcement"),
        ("postrider_identity.event_streams", "ssf_push"),
    ];
    execute(cases.map(|(table, _)| hide(table)).join(";")).await;
    let serve = receiving.serve(&scratch, &flags).await;
    for (table, channel) in cases {
        let state =
            format!("select concat_ws(' ', status, last_error) from postrider.deliveries where channel = '{channel}'");
        eventually(TIMEOUT, channel, async || database.scalar::<String>(&state).await != "pending").await;
        assert_eq!(database.scalar::<String>(&state).await, "pending database", "{table}");
    }
    serve.terminate().await;

    execute(format!("alter table postrider.bodies disable row level security; {}", hide("postrider.deliveries"))).await;
    let at_once = Retention { succeeded: Duration::ZERO, failed: Duration::ZERO };
    PgQueue::new(PgPool::connect(&url).await.unwrap()).clean_up(&at_once).await.unwrap();
    assert_eq!(database.scalar::<String>("select count(*)::text from postrider.bodies").await, "1");
}

#[tokio::test]
async fn doctor_reports_hidden_rows_only_if_a_policy_hides_one() {
    let database = support::granted_database().await;
    Outbox::new().send(&mut database.connect().await, Mail::new("Hi", "Hello").to("ada@rcpt.example")).await.unwrap();
    // A silent name server would make each run wait.
    let dns = Dns::saying(Found::Code(ResponseCode::Refused)).await;
    let names = dns.address().to_string();
    for (policy, is_named) in [
        ("for insert with check (true)", true),
        ("for update using (true)", true),
        ("using (channel <> 'email')", true),
        ("using (channel <> 'sms')", false),
    ] {
        let create = format!(
            "alter table postrider.deliveries enable row level security;
             drop policy if exists reads on postrider.deliveries; drop policy if exists other on postrider.deliveries;
             create policy reads on postrider.deliveries for select using (true);
             create policy other on postrider.deliveries {policy}"
        );
        sqlx::raw_sql(AssertSqlSafe(create)).execute(database.pool()).await.unwrap();
        let doctor = run(&["doctor", "--database-url", &database.url(), "--name-server", &names]).await;
        assert_eq!(doctor.stdout.contains("changing rows of postrider.deliveries"), is_named, "{policy}: {doctor:?}");
    }
}

#[tokio::test]
async fn the_start_and_doctor_warn_of_a_condition_that_hides_no_row_yet() {
    const WARNING: &str = "on postrider.deliveries, so Postrider must scan for hidden rows";
    let scratch = temp_dir();
    let database = support::granted_database().await;
    let url = database.url();
    let receiving = Receiving::content(&scratch).await;
    let of_host = "alter table postrider.deliveries enable row level security;
                   create policy own on postrider.deliveries using (owner = current_setting('app.user', true))";
    let of_manual = "create policy postrider on postrider.deliveries using (true)";
    for (policy, warns) in [(of_host, true), (of_manual, false)] {
        sqlx::raw_sql(policy).execute(database.pool()).await.unwrap();
        let log = receiving.serve(&scratch, &["--database-url", &url]).await.terminate().await;
        assert_eq!(log.contains(WARNING), warns, "{log}");
        let doctor = run(&["doctor", "--database-url", &url, "--name-server", crate::fixtures::name_server()]).await;
        assert_eq!(doctor.stdout.contains(WARNING), warns, "{doctor:?}");
    }
}
