//! Rust and SQL accept the same deliveries and write the same rows.

use std::time::Duration;

use postrider::channels::webhook::WebhookEvent;
use postrider::metadata::Metadata;
use postrider::send::Outbox;
use postrider::{InvalidDelivery, NewDelivery, RecordError};
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::queue::by_hand::{Asked, delivery, name, recorder};
use support::{Cases, TestDatabase, sized};

const TRACE: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

/// The arguments of `enqueue`, except for the channel and the trace.
#[derive(Debug, Clone)]
struct Arguments {
    owner: String,
    destination: String,
    payload: Value,
    subject: Option<String>,
    ordering_key: Option<String>,
    dedup_key: Option<String>,
    delay: Duration,
    max_age: Option<Duration>,
    metadata: Option<Value>,
}

/// Mostly one of a few texts, so that keys repeat. Otherwise an empty one, or one at or just over the limit in bytes.
fn text(limit: usize) -> impl Strategy<Value = String> {
    let edges = vec![String::new(), "é".repeat(limit / 2), "é".repeat(limit / 2) + "x"];
    prop_oneof![12 => select(vec!["a", "b ' \\ \"", "ü/😀"]).prop_map(str::to_owned), 1 => select(edges)]
}

fn small_json() -> impl Strategy<Value = Value> {
    let words = r#"[a ,:"\\\n\x01é😀]{0,6}"#;
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        (-999..999).prop_map(|quarters| Value::from(f64::from(quarters) / 4.0)),
        words.prop_map(Value::from),
    ];
    leaf.prop_recursive(3, 12, 4, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map(words, inner, 0..4).prop_map(|members| members.into_iter().collect()),
        ]
    })
}

/// Mostly a small object. Otherwise any value, an object at or just over the limit in bytes, or a deep one.
fn object(limit: usize) -> impl Strategy<Value = Value> {
    let filled = (small_json(), 0..2_usize).prop_map(move |(value, over)| {
        let used = json!({ "value": value, "fill": "" }).to_string().len();
        json!({ "value": value, "fill": " ".repeat(limit + over - used) })
    });
    let deep = (127..129).prop_map(|levels| (1..levels).fold(json!({}), |inner, _| json!({ "a": inner })));
    let any = small_json().prop_filter("SQL takes null for no metadata", |value| !value.is_null());
    prop_oneof![12 => small_json().prop_map(|value| json!({ "value": value })), 1 => any, 2 => filled, 1 => deep]
}

fn duration() -> impl Strategy<Value = Duration> {
    select(vec![0, 0, 1, 60_000_000, 3_600_000_000, 7_200_000_000, 200 * 365 * 86_400_000_000])
        .prop_map(Duration::from_micros)
}

fn traceparent() -> impl Strategy<Value = Option<String>> {
    let like_one =
        "(00|00|01|ff)-(0{32}|[0-9a-f]{32}|[0-9a-f]{32})-(0{16}|[0-9a-fA]{16}|[0-9a-f]{16})-[0-9a-f]{2}(|||-x|x)";
    weighted(0.7, prop_oneof![4 => like_one, 1 => Just(TRACE.to_owned()), 1 => "[ -~]{0,60}"])
}

prop_compose! {
    fn arguments()(
        owner in text(500), destination in text(8192), payload in object(256 * 1024), subject in weighted(0.5, text(500)),
        ordering_key in weighted(0.4, text(500)), dedup_key in weighted(0.25, text(500)), delay in duration(),
        max_age in weighted(0.3, duration()), metadata in weighted(0.4, object(4096)),
    ) -> Arguments {
        // Only the recorder can refuse a delay, which has a test of its own.
        let oldest = max_age.unwrap_or(Duration::MAX).min(Duration::from_secs(3600));
        let delay = if (oldest..Duration::from_secs(86_400)).contains(&delay) { Duration::ZERO } else { delay };
        Arguments { owner, destination, payload, subject, ordering_key, dedup_key, delay, max_age, metadata }
    }
}

impl Arguments {
    fn in_rust(&self) -> Result<NewDelivery, InvalidDelivery> {
        let mut delivery = NewDelivery::new(&self.owner, &self.destination, &self.payload)?.after(self.delay);
        if let Some(subject) = &self.subject {
            delivery = delivery.about(subject)?;
        }
        if let Some(key) = &self.ordering_key {
            delivery = delivery.ordered_by(key)?;
        }
        if let Some(key) = &self.dedup_key {
            delivery = delivery.deduplicated_by(key)?;
        }
        if let Some(max_age) = self.max_age {
            delivery = delivery.with_max_age(max_age)?;
        }
        if let Some(metadata) = &self.metadata {
            delivery = delivery.with_metadata(Metadata::new(metadata)?);
        }
        Ok(delivery)
    }

    /// A refusal leaves the caller's transaction usable.
    async fn in_sql(&self, connection: &mut PgConnection, trace: Option<&str>) -> Result<Uuid, sqlx::Error> {
        let mut savepoint = connection.begin().await?;
        let id = sqlx::query_scalar("select postrider.enqueue('other', $1, $2, $3, $4, $5, $6, $7, $8, $9, $10)")
            .bind(&self.owner)
            .bind(&self.destination)
            .bind(&self.payload)
            .bind(&self.subject)
            .bind(&self.ordering_key)
            .bind(&self.dedup_key)
            .bind(self.delay)
            .bind(self.max_age)
            .bind(&self.metadata)
            .bind(trace)
            .fetch_one(&mut *savepoint)
            .await?;
        savepoint.commit().await?;
        Ok(id)
    }
}

/// Rust records in the channel `laws`, and SQL in `other`.
async fn declared() -> TestDatabase {
    let database = support::database().await;
    let declare =
        "insert into postrider.channels (name, max_age, errors, declared_at) values ('other', '1 h', '{}', now())";
    sqlx::query(declare).execute(database.pool()).await.unwrap();
    database
}

/// Every column of each delivery but its ids and channel. Times count from its creation. A delivery that waits behind
/// others may take the start of its age from an earlier call, so that time is left out.
async fn rows(connection: &mut PgConnection, ids: &[Uuid]) -> Vec<String> {
    let rows = "select (to_jsonb(d) - '{id,event_id,channel,created_at}'::text[] || jsonb_build_object(
                            'due_at', d.due_at - d.created_at, 'ready_at', d.ready_at - d.due_at between '0' and '1 min',
                            'expires_at', d.expires_at - d.created_at,
                            'status_since', case when d.claimable then d.status_since - d.created_at end))::text
                  from unnest($1) with ordinality as i (id, nth) join postrider.deliveries d using (id)
                 order by i.nth";
    sqlx::query_scalar(rows).bind(ids).fetch_all(connection).await.unwrap()
}

#[tokio::test]
async fn rust_and_sql_accept_the_same_deliveries_and_write_the_same_rows() {
    let database = declared().await;
    let (mut cases, mut connection) = (Cases::new(), database.connect().await);
    let (mut accepted, mut refused) = (0, 0);
    for _ in 0..sized(12, 60) {
        // Rust inserts up to eight deliveries in another way than more.
        let (all, trace) = cases.next((prop::collection::vec(arguments(), 1..30), traceparent()));
        let mut transaction = connection.begin().await.unwrap();
        let (mut asked, mut of_sql) = (Vec::new(), Vec::new());
        for one in all {
            match (one.in_rust(), one.in_sql(&mut transaction, trace.as_deref()).await) {
                (Ok(delivery), Ok(id)) => {
                    asked.push((name("laws"), delivery));
                    of_sql.push(id);
                }
                (Err(_), Err(error)) if error.to_string().contains("postrider: ") => refused += 1,
                (rust, sql) => panic!("Rust: {:?}, SQL: {sql:?}, for {:.3000}", rust.map(drop), format!("{one:?}")),
            }
        }
        accepted += asked.len();
        let recorder = recorder().within(trace.and_then(|text| text.parse().ok()));
        let recorded = recorder.record(&mut transaction, &Asked(asked)).await.unwrap();
        transaction.commit().await.unwrap();
        let of_rust: Vec<Uuid> = recorded.deliveries.iter().map(|id| id.as_uuid()).collect();
        let (in_rust, in_sql) = (rows(&mut connection, &of_rust).await, rows(&mut connection, &of_sql).await);
        assert_eq!((in_rust.len(), in_sql.len()), (of_sql.len(), of_sql.len()));
        for (rust, sql) in in_rust.iter().zip(&in_sql) {
            assert!(rust == sql, "Rust: {rust:.3000}\nSQL:  {sql:.3000}");
        }
    }
    assert!(accepted > sized(40, 200) && refused > sized(20, 100), "{accepted} accepted, {refused} refused");
    let differ = "select exists (select from postrider.deliveries group by owner, dedup_key, ordering_key
                                 having count(*) filter (where channel = 'laws') * 2 <> count(*))
                      or exists (select from postrider.delivery_orderings group by ordering_key, last_ordinal, unfinished
                                 having count(*) <> 2)";
    assert!(!sqlx::query_scalar::<_, bool>(differ).fetch_one(&mut connection).await.unwrap());
}

/// `send_webhook` has an insert of its own.
#[tokio::test]
async fn a_webhook_has_the_rows_that_a_recorder_would_write() {
    let database = support::database().await;
    let (mut cases, connection) = (Cases::new(), &mut database.connect().await);
    let set_up = "insert into postrider.channels (name, max_age, errors, declared_at) values ('webhook', '1 h', '{}', now());
                  insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
                  select gen_random_uuid(), 'acme', 'https://127.0.0.1/' || n, '{*}', n > 1 from generate_series(1, 3) n";
    sqlx::raw_sql(set_up).execute(&mut *connection).await.unwrap();
    for nth in 0..sized(10, 40) {
        let (data, delay, trace) = cases.next((small_json(), duration(), traceparent()));
        let delay = delay.min(Duration::from_secs(3599));
        let (kind, parsed) = (format!("case.{nth}"), trace.as_deref().and_then(|text| text.parse().ok()));
        if nth % 2 == 0 {
            Outbox::new()
                .send(connection, WebhookEvent::new("acme", &kind, &data).after(delay).within(parsed))
                .await
                .unwrap();
        } else {
            let send = sqlx::query("select postrider.send_webhook('acme', $1, $2, $3, $4)");
            send.bind(&kind).bind(&data).bind(delay).bind(&trace).execute(&mut *connection).await.unwrap();
        }
        let sent = "select d.id, e.id::text, e.url, e.is_ordered, d.payload -> 'timestamp'
                      from postrider.deliveries d join postrider.webhook_endpoints e on e.id::text = d.owner
                     where d.channel = 'webhook' and d.payload ->> 'type' = $1";
        let sent: Vec<(Uuid, String, String, bool, Value)> =
            sqlx::query_as(sent).bind(&kind).fetch_all(&mut *connection).await.unwrap();
        assert_eq!(sent.len(), 3);
        for (id, endpoint, url, is_ordered, at) in sent {
            let message = json!({ "type": kind, "timestamp": at, "data": data });
            let alike = NewDelivery::new(&endpoint, url, &message).unwrap().about("acme").unwrap().after(delay);
            let alike = if is_ordered { alike.ordered_by(endpoint).unwrap() } else { alike };
            let recorded =
                recorder().within(parsed).record(connection, &Asked(vec![(name("laws"), alike)])).await.unwrap();
            assert_eq!(rows(connection, &[id]).await, rows(connection, &[recorded.deliveries[0].as_uuid()]).await);
        }
    }
}

#[tokio::test]
async fn every_call_refuses_a_delay_that_reaches_its_own_maximum_age() {
    let database = declared().await;
    let connection = &mut database.connect().await;
    let minutes = |count: u64| Duration::from_secs(count * 60);
    let says_why = |error: String| error.contains("would never be sent");
    for (delay, max_age, is_refused) in
        [(59, 999, false), (60, 999, false), (9, 10, false), (10, 10, true), (3650 * 24 * 60, 10, false)]
    {
        let late = delivery("owner", "subject").after(minutes(delay)).with_max_age(minutes(max_age)).unwrap();
        let rust = recorder().record(connection, &Asked(vec![(name("laws"), late)])).await;
        let is_too_long = matches!(rust, Err(RecordError::InvalidDelivery(InvalidDelivery::DelayTooLong { .. })));
        assert_eq!(is_too_long, is_refused, "{delay} of {max_age}");
        let enqueue =
            sqlx::query("select postrider.enqueue('other', 'owner', 'there', '1', delay => $1, max_age => $2)");
        let sql = enqueue.bind(minutes(delay)).bind(minutes(max_age)).execute(&mut *connection).await;
        for error in [rust.err().map(|error| error.to_string()), sql.err().map(|error| error.to_string())] {
            assert_eq!(error.map(says_why), is_refused.then_some(true), "{delay} of {max_age}");
        }
    }
    let endpoint = "insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
                    values (gen_random_uuid(), 'acme', 'https://127.0.0.1/', '{*}', false)";
    sqlx::query(endpoint).execute(&mut *connection).await.unwrap();
    let served = "insert into postrider.channels (name, max_age, errors, declared_at)
                  select name, postrider.built_in_max_age(name), '{}', now() from unnest(postrider.built_in_channels()) name";
    sqlx::query(served).execute(&mut *connection).await.unwrap();
    for call in [
        "select postrider.send_mail('{ada@rcpt.example}', 's', 't', delay => $1)",
        "select postrider.send_mail('{ada@rcpt.example}', 's', 't', delay => $1, bulk => true)",
        "select postrider.send_webhook('acme', 'a.b', '1', delay => $1)",
        r#"select postrider.send_email('ada@rcpt.example', 'address_added', '{"handle": "ada", "page": "https://id.example"}', delay => $1)"#,
    ] {
        sqlx::query(call).bind(minutes(30 * 24 * 60)).execute(&mut *connection).await.expect(call);
        let refused = sqlx::query(call).bind(minutes(5000 * 24 * 60)).execute(&mut *connection).await.unwrap_err();
        assert!(refused.to_string().contains("the delay is too long"), "{call}: {refused}");
    }
}
