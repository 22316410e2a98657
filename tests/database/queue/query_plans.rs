//! Checks the plans of the product's own statements on a large table: no scan, no sort, and no rows read in vain.
//!
//! PostgreSQL's auto_explain sends the plan of each statement as it ran.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use postrider::queue::{self, Cursor, Filter, Listing, PgQueue};
use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::{AuditPolicy, Queue, RecordOptions, Retention, Search, Status, Verdict};
use serde_json::Value;
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, PgConnection};
use tracing::field::{Field, Visit};
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::Registry;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::queue::by_hand::delivery;
use crate::queue::harness::{Postgres, operator, pool, postgres};
use support::sized;

/// Gives `layer` the events of this thread.
pub fn subscribe(layer: impl Layer<Registry> + Send + Sync) -> DefaultGuard {
    support::outbound::capture_with(tracing_subscriber::registry().with(layer))
}

/// Plans as the server sent them.
#[derive(Clone, Default)]
pub struct Plans(Arc<Mutex<Vec<Value>>>);

impl<S: tracing::Subscriber> Layer<S> for Plans {
    fn on_event(&self, event: &tracing::Event<'_>, _context: Context<'_, S>) {
        struct Message(String);
        impl Visit for Message {
            fn record_str(&mut self, field: &Field, value: &str) {
                if field.name() == "message" {
                    self.0 = value.to_owned();
                }
            }

            fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
                if field.name() == "message" {
                    self.0 = format!("{value:?}");
                }
            }
        }
        if event.metadata().target().starts_with("sqlx::postgres::notice") {
            let mut message = Message(String::new());
            event.record(&mut message);
            if let Some(start) = message.0.find('{') {
                self.0.lock().unwrap().push(serde_json::from_str(&message.0[start..]).unwrap());
            }
        }
    }
}

impl Plans {
    pub fn take(&self) -> Vec<Value> {
        let mut plans = std::mem::take(&mut *self.0.lock().unwrap());
        // A new connection also runs statements that only set it up.
        plans.retain(|plan| plan["Query Text"].as_str().is_some_and(|text| text.contains("postrider.")));
        assert!(!plans.is_empty(), "auto_explain sent no plan");
        plans
    }
}

/// Every node of a plan.
pub fn nodes(plan: &Value) -> Vec<&Value> {
    let mut found = vec![plan];
    for child in plan["Plans"].as_array().into_iter().flatten() {
        found.extend(nodes(child));
    }
    found
}

/// Checks that the plans neither scan the table of deliveries nor sort, and that no scan of it throws rows away.
pub fn walks_only_what_it_needs(plans: &[Value]) {
    walks_in_vain_at_most(0, plans);
}

fn walks_in_vain_at_most(allowed: u64, plans: &[Value]) {
    for plan in plans {
        for node in nodes(&plan["Plan"]) {
            let kind = node["Node Type"].as_str().unwrap();
            let of_deliveries = node["Relation Name"] == "deliveries";
            assert!(!(of_deliveries && kind == "Seq Scan"), "scans the table: {plan:#}");
            assert!(!kind.contains("Sort"), "sorts: {plan:#}");
            let thrown_away = node["Rows Removed by Filter"].as_u64().unwrap_or(0);
            assert!(!of_deliveries || thrown_away <= allowed, "walks {thrown_away} rows in vain: {plan:#}");
        }
    }
}

/// A queue that keeps the plans of its statements.
pub struct Explained {
    pub postgres: Postgres,
    explained: PgConnectOptions,
    pub queue: PgQueue,
    pub plans: Plans,
    _subscriber: DefaultGuard,
}

/// The table has 20,000 deliveries succeeded, 2,000 failed or cancelled, 20,000 behind one key, 20,000 not yet due,
/// 2,000 leased and 500 due.
async fn large() -> Explained {
    // The rows grow old in the template, so each day has its own.
    let today = format!("select '{}'", chrono::Utc::now().date_naive());
    // VACUUM marks a page as visible to all only after its commits are flushed.
    let database = support::prepared_database(&[&today, FILL, "checkpoint", "vacuum analyze"]).await;
    explained(Postgres { queue: Arc::new(PgQueue::new(pool(database.options()))), database })
}

/// Adds the deliveries of [`large`]. The small size has a fifth of them, but as many that are due.
pub async fn fill(postgres: &Postgres) {
    let fill = FILL.replace("2000", sized("400", "2000"));
    sqlx::raw_sql(sqlx::AssertSqlSafe(fill)).execute(postgres.database.pool()).await.unwrap();
}

const FILL: &str = "
        insert into postrider.delivery_orderings (channel, ordering_key, last_ordinal, unfinished) values ('laws', 'long', 20000, 20000);
        insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status, status_since, claimable, due_at, ready_at, claim_token, attempt, ordering_key, ordinal)
        select gen_random_uuid(), gen_random_uuid(), case n % 4 when 0 then 'other' else 'laws' end, 'owner', 'destination', jsonb_build_object('body', repeat(md5(n::text), 10)), status,
               now() - n * interval '1 second', not waits, now() + due, now() + case when leased then '-1 minute' else due end, case when leased then gen_random_uuid() end, 1,
               case when waits then 'long' end, case when waits then n end
          from (select n, 'succeeded' as status, false as waits, false as leased, interval '0' as due from generate_series(1, 20000) n
                union all select n, case n % 2 when 0 then 'failed' else 'cancelled' end, false, false, '0' from generate_series(1, 2000) n
                union all select n * 4 + 1, 'pending', true, false, '0' from generate_series(1, 20000) n
                union all select n, 'pending', false, false, '3 days' from generate_series(1, 20000) n
                union all select n, 'pending', false, true, '2 days' from generate_series(1, 2000) n
                union all select n, 'pending', false, false, n * interval '-1 second' from generate_series(1, 500) n) rows;";

pub fn explained(postgres: Postgres) -> Explained {
    let explained = postgres.database.options().options([
        ("session_preload_libraries", "auto_explain"),
        ("auto_explain.log_min_duration", "0"),
        ("auto_explain.log_analyze", "on"),
        ("auto_explain.log_buffers", "on"),
        ("auto_explain.log_format", "json"),
        ("auto_explain.log_level", "notice"),
        ("client_min_messages", "notice"),
    ]);
    let plans = Plans::default();
    let subscriber = subscribe(plans.clone());
    Explained { queue: PgQueue::new(pool(explained.clone())), explained, postgres, plans, _subscriber: subscriber }
}

impl Explained {
    pub async fn connect(&self) -> PgConnection {
        self.explained.connect().await.unwrap()
    }
}

#[tokio::test]
async fn a_claim_walks_and_locks_only_the_rows_that_it_returns() {
    let large = large().await;
    for round in 0..3 {
        let slots = 100.try_into().unwrap();
        // A search of all also walks the deliveries that are leased. A search ahead begins at the last one claimed.
        let search = if round == 0 { Search::All } else { Search::Ahead };
        let leases = large.queue.claim(&channel().name, slots, Duration::from_secs(60), search).await.unwrap();
        assert_eq!(leases.len(), 100);
        let mut plans = large.plans.take();
        // The others are of statements that do not claim.
        plans.retain(|plan| plan.to_string().contains("deliveries_due"));
        walks_in_vain_at_most(u64::from(round > 0), &plans);
        let nodes: Vec<&Value> = plans.iter().flat_map(|plan| nodes(&plan["Plan"])).collect();
        let locks = |node: &&&Value| node["Node Type"] == "LockRows" && node["Actual Loops"] != 0;
        let locked: Vec<_> = nodes.iter().filter(locks).collect();
        assert_eq!(locked.len(), 1);
        assert_eq!(locked[0]["Actual Rows"].as_f64(), Some(100.0), "no row is locked but those returned");
        let index = nodes.iter().find(|node| node["Index Name"] == "deliveries_due").expect("by the due index");
        let walked = index["Actual Rows"].as_f64().unwrap();
        // The last round's claims left dead entries in front, which are no rows.
        assert!(walked <= 100.0 + 2.0, "round {round}: walked {walked}");
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_claim_that_finds_nothing_walks_nothing() {
    let large = large().await;
    let quiet = postrider_actors::laws::channel_named("quiet").name;
    let slots = 100.try_into().unwrap();
    assert!(large.queue.claim(&quiet, slots, Duration::from_secs(60), Search::All).await.unwrap().is_empty());
    walks_only_what_it_needs(&large.plans.take());
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_recording_looks_up_each_row_by_its_key() {
    let large = large().await;
    large.postgres.record(wishes(50, None)).await;
    for ordered in [false, true] {
        if ordered {
            sqlx::query("update postrider.deliveries set due_at = now() + interval '1 hour', ready_at = now() + interval '1 hour' where due_at < now() and claim_token is null and ordering_key is null")
                .execute(large.postgres.database.pool())
                .await
                .unwrap();
            large.postgres.record(wishes(3, Some("short"))).await;
        }
        let slots = 50.try_into().unwrap();
        let leases = large.queue.claim(&channel().name, slots, Duration::from_secs(60), Search::All).await.unwrap();
        assert!(leases.iter().all(|lease| lease.delivery.ordering_key.is_some() == ordered));
        large.plans.take();
        let ended: Vec<_> = leases.iter().map(|lease| lease.ended(Verdict::Succeeded)).collect();
        let recorded = large.queue.record(&channel(), &ended, RecordOptions::default()).await.unwrap();
        assert_eq!(recorded.settled.len(), leases.len());
        assert_eq!(recorded.released, usize::from(ordered));
        let plans = large.plans.take();
        assert_eq!(plans.len(), 1, "statements of one recording");
        walks_only_what_it_needs(&plans);
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_listing_reads_a_bounded_part_of_the_table() {
    let large = large().await;
    let mut connection = large.connect().await;
    let is_bounded = |plans: Vec<Value>| {
        for plan in plans {
            let scans = nodes(&plan["Plan"]).into_iter().filter(|node| node["Relation Name"] == "deliveries");
            let read = scans.map(|node| {
                let thrown_away = node["Rows Removed by Filter"].as_f64().unwrap_or(0.0);
                (node["Actual Rows"].as_f64().unwrap() + thrown_away) * node["Actual Loops"].as_f64().unwrap()
            });
            // A step reads 10,000 deliveries of each status that has so many.
            assert!(read.sum::<f64>() < 24_000.0, "{plan:#}");
        }
    };
    for status in [None, Some(Status::Failed), Some(Status::Pending), Some(Status::Succeeded)] {
        for channel in [None, Some(channel().name)] {
            let listing = Listing { status, channel: channel.clone(), limit: 20 };
            let rows = queue::list(&mut connection, &listing).await.unwrap();
            assert_eq!(rows.len(), 20);
            assert!(rows.is_sorted_by(|one, next| one.id > next.id), "newest first");
            assert!(status.is_none_or(|status| rows.iter().all(|row| row.status == status.as_str())));
            assert!(channel.as_ref().is_none_or(|channel| rows.iter().all(|row| row.channel == channel.as_str())));
            is_bounded(large.plans.take());

            let last = rows.last().unwrap();
            let after = Some(Cursor { status_since: last.status_since, id: last.id });
            let filter = Filter { status, channel, ..Filter::default() };
            let next = queue::page(&mut connection, &filter, after, 20).await.unwrap().rows;
            assert_eq!(next.len(), 20);
            assert!(next.iter().all(|row| row.id < last.id), "after the previous page");
            is_bounded(large.plans.take());
        }
    }
}

/// The table has 64,500 deliveries of another owner.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn what_is_done_for_one_owner_reads_no_others_deliveries() {
    let large = large().await;
    let ids =
        large.postgres.ask("laws", vec![delivery("ann", "one"), delivery("ann", "one"), delivery("ann", "two")]).await;
    sqlx::raw_sql("vacuum analyze postrider.deliveries").execute(large.postgres.database.pool()).await.unwrap();
    let mut connection = large.connect().await;
    let unfinished = [Status::Pending, Status::Failed];
    let ann = Filter { owner: Some("ann".into()), status: Some(Status::Pending), ..Filter::default() };
    let channel = channel().name;
    let few = async |what: &str| {
        for plan in large.plans.take() {
            let of_deliveries = nodes(&plan["Plan"]).into_iter().filter(|node| node["Relation Name"] == "deliveries");
            let read = of_deliveries.map(|node| {
                let thrown_away = node["Rows Removed by Filter"].as_f64().unwrap_or(0.0);
                (node["Actual Rows"].as_f64().unwrap() + thrown_away) * node["Actual Loops"].as_f64().unwrap()
            });
            assert!(read.sum::<f64>() <= 20.0, "{what}: {plan:#}");
        }
    };
    assert_eq!(queue::search(&mut connection, &ann, 10).await.unwrap().rows.len(), 3);
    few("a listing").await;
    assert_eq!(queue::select(&mut connection, &ann, &unfinished, 10).await.unwrap().ids.len(), 3);
    few("a selection").await;
    assert_eq!(queue::owners(&mut connection, &channel, None, 10).await.unwrap(), ["ann", "owner"]);
    few("the owners").await;
    assert_eq!(queue::supersede(&mut connection, ids[1]).await.unwrap(), 1);
    few("superseding").await;
    assert_eq!(
        queue::make_all_due(&mut connection, &channel, Some("ann"), queue::Waiting::All, &operator()).await.unwrap(),
        0
    );
    few("making due").await;
    // An owner with 20,000 waiting deliveries needs the index that the documentation of `supersede` names.
    let index = "create index on postrider.deliveries (owner, subject) where channel = 'laws' and status = 'pending'";
    sqlx::raw_sql(index).execute(large.postgres.database.pool()).await.unwrap();
    let ids = large.postgres.ask("laws", vec![delivery("owner", "one"), delivery("owner", "one")]).await;
    sqlx::raw_sql("vacuum analyze postrider.deliveries").execute(large.postgres.database.pool()).await.unwrap();
    assert_eq!(queue::supersede(&mut connection, ids[1]).await.unwrap(), 1);
    few("superseding with an index").await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn counting_and_cleanup_go_through_an_index() {
    let large = large().await;
    let channels = [channel().name, postrider_actors::laws::channel_named("other").name];
    let counts = large.queue.count_pending(&channels).await.unwrap();
    assert_eq!(counts.iter().map(|count| count.pending).sum::<u64>(), 42_500);
    const SAMPLES: [&str; 3] = ["with alike", "as last_of_owner", "as has_rate"];
    let has = |plan: &Value, text: &str| plan["Query Text"].as_str().unwrap().contains(text);
    let of_deliveries = large.plans.take().into_iter().filter(|plan| has(plan, "postrider.deliveries"));
    let (late, others): (Vec<_>, Vec<_>) = of_deliveries.partition(|plan| SAMPLES.iter().any(|part| has(plan, part)));
    walks_only_what_it_needs(&others);
    // The look for problems may sort its samples.
    assert!(
        ["order by d.last_error, d.owner", "order by d.ready_at"]
            .iter()
            .all(|part| late.iter().any(|plan| has(plan, part)))
    );
    for node in late.iter().flat_map(|plan| nodes(&plan["Plan"])).filter(|node| node["Relation Name"] == "deliveries") {
        let read = node["Actual Rows"].as_f64().unwrap() + node["Rows Removed by Filter"].as_f64().unwrap_or(0.0);
        assert!(read <= 10_001.0 && node["Node Type"] != "Seq Scan", "{node:#}");
    }
    let counts_of_errors = late.iter().filter(|plan| has(plan, "d.status = $11")).flat_map(|plan| nodes(&plan["Plan"]));
    for node in counts_of_errors.filter(|node| node["Relation Name"] == "deliveries") {
        assert_eq!(node["Rows Removed by Filter"].as_f64().unwrap_or(0.0), 0.0, "{node:#}");
    }
    let cleaned = large.queue.clean_up(&Retention::default()).await.unwrap();
    assert_eq!(cleaned.deleted, 0);
    // A sort is allowed here, because no delivery is old enough to be sorted.
    for plan in large.plans.take() {
        for node in nodes(&plan["Plan"]) {
            assert!(!(node["Relation Name"] == "deliveries" && node["Node Type"] == "Seq Scan"), "scans: {plan:#}");
        }
    }
}

/// Thousands of deliveries wait for twenty owners, and as many were fetched.
#[tokio::test]
async fn fetching_and_settling_for_an_owner_need_no_table_scan() {
    use postrider::channels::SsfPoll;
    use postrider::queue::fetch::{Which, settle, waiting};

    let postgres = postgres().await;
    let fill = "insert into postrider.deliveries (id, event_id, channel, owner, subject, destination, payload, status, due_at, ready_at)
                select postrider.new_id(), gen_random_uuid(), 'ssf_poll', 'owner' || n % 20,
                       case when n % ($1 / 5) < 20 then 'owner' || n % 20 else 'somebody' end, 'destination', '{}',
                       case when n < $1 then 'succeeded' else 'pending' end, now() + interval '1 day', now() + interval '1 day'
                  from generate_series(0, 2 * $1 - 1) n";
    sqlx::query(fill).bind(sized(6_000, 20_000)).execute(postgres.database.pool()).await.unwrap();
    sqlx::raw_sql("vacuum analyze").execute(postgres.database.pool()).await.unwrap();
    let large = explained(postgres);
    let (mut connection, channel) = (large.connect().await, SsfPoll::channel_name());
    let first = waiting(&mut connection, &channel, "owner7", Which::All, 100).await.unwrap();
    assert!(first.len() == 100 && first.is_sorted_by_key(|one| one.id));
    walks_only_what_it_needs(&large.plans.take());
    // These are few enough to be sorted. An index of their own finds them among hundreds.
    assert_eq!(waiting(&mut connection, &channel, "owner7", Which::AboutOwner, 100).await.unwrap().len(), 5);
    for plan in large.plans.take() {
        let mut scans =
            nodes(&plan["Plan"]).into_iter().filter(|node| node["Index Name"].to_string().contains("deliveries"));
        assert!(scans.all(|node| node["Actual Rows"].as_f64() == Some(5.0)), "{plan:#}");
    }
    let said: Vec<_> = first.iter().map(|one| (one.id, None)).collect();
    settle(&mut connection, &channel, "owner7", &said).await.unwrap();
    let scans = |plan: &Value| nodes(&plan["Plan"]).iter().any(|node| node["Node Type"] == "Seq Scan");
    assert!(large.plans.take().iter().all(|plan| !scans(plan)));
    assert_ne!(waiting(&mut connection, &channel, "owner7", Which::All, 1).await.unwrap()[0].id, first[0].id);
}

/// The audit may read ten deliveries for each check, however many more there are.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn an_audit_walks_indexes_and_no_more_of_them_than_it_was_allowed() {
    let large = large().await;
    let mut connection = large.connect().await;
    let (channels, older_than, rows) = (vec![channel()], Duration::from_secs(60), 10.try_into().unwrap());
    let policy = AuditPolicy { channels, older_than, rows };
    let audit = queue::audit::audit(&mut connection, &policy, Duration::from_secs(60)).await.unwrap();
    assert!(audit.looked.iter().any(|looked| looked.count == 10 && looked.part), "{audit:#?}");
    for plan in large.plans.take() {
        let mut walked = 0.0;
        for node in nodes(&plan["Plan"]) {
            let kind = node["Node Type"].as_str().unwrap();
            assert!(!(node["Relation Name"] == "deliveries" && kind == "Seq Scan"), "scans the table: {plan:#}");
            if node["Relation Name"] == "deliveries" {
                let rows =
                    node["Actual Rows"].as_f64().unwrap() + node["Rows Removed by Filter"].as_f64().unwrap_or(0.0);
                walked += rows * node["Actual Loops"].as_f64().unwrap();
            }
        }
        // There are two channels, and the audit counts up to a hundred deliveries of the one key.
        assert!(walked <= 150.0, "walked {walked}: {plan:#}");
    }
}

/// Sessions keep plans. A plan that was made for the empty table must not be used once the table is full.
#[tokio::test]
async fn a_session_that_knew_the_table_empty_claims_by_the_index_when_it_is_full() {
    let postgres = postgres().await;
    sqlx::raw_sql("vacuum analyze").execute(postgres.database.pool()).await.unwrap();
    let large = explained(postgres);
    let claim = async || {
        let slots = 100.try_into().unwrap();
        large.queue.claim(&channel().name, slots, Duration::from_secs(60), Search::All).await.unwrap()
    };
    for _ in 0..12 {
        assert!(claim().await.is_empty());
    }
    fill(&large.postgres).await;
    large.plans.take();
    assert_eq!(claim().await.len(), 100);
    walks_only_what_it_needs(&large.plans.take());
}
