//! A later release can add a field to deliveries while hosts record. The steps are those of "Add a column" in
//! src/queue/README.md.

use std::time::Duration;

use async_trait::async_trait;
use sqlx::PgConnection;

use crate::queue::by_hand::{Asked, delivery, name, ordered, recorder};
use crate::schema::migrations::sources;
use support::logins::{Failure, Logins, Records, Rule, Settings};
use support::sql::execute;
use support::{eventually, role};

const COLUMN: &str = "alter table postrider.deliveries add column colour text";
const FIELD: &str = "alter type postrider.new_delivery add attribute colour text";
const RECEIVERS: &str = "
    insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
    select gen_random_uuid(), 'acme', 'https://hooks.example/' || n, '{*}', n = 1 from generate_series(1, 2) n;
    insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri)
    values ('shop', 'Shop', 'https://shop.example/'), ('wiki', 'Wiki', 'https://wiki.example/')";
/// Together they take every way through `record_deliveries`.
const CALLS: [&str; 4] = [
    "select postrider.send_webhook('acme', 'user.login', to_jsonb($1))",
    "select postrider.log_out($1::text)",
    "select postrider.send_mail('{ida@rcpt.example,jon@rcpt.example}', 'Hi', 'Hello', dedup_key => $1::text)",
    "select postrider.send_mail(array[$1 || '@rcpt.example'], 'Code', '1', dedup_key => 'code', replace => true)",
];

/// Records by one of the [`CALLS`], or after the last of them from Rust.
async fn record(way: usize, connection: &mut PgConnection, number: i64) -> Result<(), Failure> {
    if let Some(call) = CALLS.get(way) {
        return call.record(connection, number).await;
    }
    let deliveries = [ordered(&number.to_string()), delivery("owner", "subject")].map(|one| (name("laws"), one));
    let _ = recorder().record(connection, &Asked(deliveries.into())).await?;
    Ok(())
}

struct EveryWay;

#[async_trait]
impl Records for EveryWay {
    async fn record(&self, connection: &mut PgConnection, number: i64) -> Result<(), Failure> {
        for way in 0..=CALLS.len() {
            record(way, connection, number).await?;
        }
        Ok(())
    }
}

/// The functions of the later release. Only the constructor and the insert know of the field.
fn later_functions() -> String {
    let edit = |(path, text): (String, String)| match path.rsplit('/').next() {
        Some("make_delivery.sql") => text.replace(")::postrider.new_delivery", ", 'red')::postrider.new_delivery"),
        Some("record_deliveries.sql") => text
            .replace("(id, event_id,", "(id, colour, event_id,")
            .replace("one.id, event,", "one.id, one.colour, event,")
            .replace("w.id, event,", "w.id, w.colour, event,"),
        _ => text,
    };
    sources("migrations/functions").into_iter().map(edit).collect()
}

#[tokio::test]
async fn no_login_fails_while_deliveries_gain_a_field() {
    let database = support::granted_database().await;
    let migration = &mut database.connect().await;
    execute(migration, RECEIVERS).await;
    let logins = Logins::start(Settings::new(database.options(), role::NAME), EveryWay).await;
    for step in [COLUMN, FIELD, &later_functions()] {
        execute(migration, step).await;
        logins.until_all_sessions_work().await;
        // A new session has no plans from before the step.
        EveryWay.record(&mut database.connect().await, -1).await.unwrap();
    }
    let verdict = logins.stop().await;
    assert_eq!(verdict.broken(Rule::TransactionFailed), 0, "{verdict}");
    let coloured = "select count(distinct channel) from postrider.deliveries where colour = 'red'";
    assert_eq!(database.scalar::<i64>(coloured).await, 3);
}

/// Each call has built its values, and waits for the table while their type changes.
#[tokio::test]
async fn a_call_goes_on_if_the_field_is_added_in_the_middle_of_it() {
    for functions in [String::new(), later_functions()] {
        let database = support::database().await;
        let migration = &mut database.connect().await;
        execute(migration, RECEIVERS).await;
        let mut hosts = Vec::new();
        for way in 0..=CALLS.len() {
            let mut host = database.connect().await;
            // After five calls, PostgreSQL keeps the plans.
            for number in 0..7 {
                record(way, &mut host, number).await.unwrap();
            }
            hosts.push(host);
        }
        execute(migration, &format!("begin; {COLUMN}; lock postrider.delivery_orderings; {FIELD}; {functions}")).await;
        let logins = Vec::from_iter(hosts.into_iter().enumerate().map(|(way, mut host)| {
            tokio::spawn(async move {
                sqlx::query("begin").execute(&mut host).await?;
                record(way, &mut host, 10).await?;
                record(way, &mut host, 11).await?;
                sqlx::query("commit").execute(&mut host).await?;
                record(way, &mut host, 12).await
            })
        }));
        let waiting =
            "select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
        let all_wait = async || usize::try_from(database.scalar::<i64>(waiting).await) == Ok(logins.len());
        eventually(Duration::from_secs(60), "all logins wait", all_wait).await;
        execute(migration, "commit").await;
        for login in logins {
            login.await.unwrap().unwrap();
        }
    }
}
