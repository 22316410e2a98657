//! C39: claims cost the same beside a backlog and under an old snapshot, and no transaction is open during a send.

use std::sync::Arc;
use std::time::Duration;

use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::{Lease, Outcome, Queue, Reason, RecordOptions, Search, Settled, Status, Verdict};
use serde_json::Value;
use tokio::sync::Semaphore;

use crate::queue::harness::postgres;
use crate::queue::query_plans::{Explained, explained, walks_only_what_it_needs};
use crate::queue::scripted::{Script, patient, subsystem};
use support::{eventually, sized};

const SOON: Duration = Duration::from_secs(60);

async fn claim(explained: &Explained, slots: usize) -> Vec<Lease> {
    explained
        .queue
        .claim(&channel().name, slots.try_into().unwrap(), Duration::from_secs(60), Search::All)
        .await
        .unwrap()
}

async fn record(explained: &Explained, leases: &[Lease], verdict: Verdict) {
    let ended: Vec<_> = leases.iter().map(|lease| lease.ended(verdict)).collect();
    let recorded = explained.queue.record(&channel(), &ended, RecordOptions::default()).await.unwrap();
    assert!(recorded.settled.iter().all(|settled| matches!(settled, Settled::Recorded(_))));
}

/// Puts `waiting` deliveries behind a failure and records ten with other keys. Returns the pages that a claim of the
/// ten touches.
async fn pages_of_a_claim_beside(waiting: i64) -> u64 {
    let explained = explained(postgres().await);
    let pool = explained.postgres.database.pool();
    explained.postgres.record(wishes(1, Some("long"))).await;
    let head = claim(&explained, 1).await;
    record(&explained, &head, Verdict::Failed { reason: Reason::Connection }).await;
    sqlx::query(
        "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status, claimable, ordering_key, ordinal)
         select gen_random_uuid(), gen_random_uuid(), 'laws', 'owner', 'destination', '{}', 'pending', false, 'long', n + 1
           from generate_series(1, $1) n",
    )
    .bind(waiting)
    .execute(pool)
    .await
    .unwrap();
    sqlx::query("update postrider.delivery_orderings set last_ordinal = $1 + 1, unfinished = $1 + 1")
        .bind(waiting)
        .execute(pool)
        .await
        .unwrap();
    for key in 0..10 {
        explained.postgres.record(wishes(1, Some(&format!("key-{key}")))).await;
    }
    sqlx::raw_sql("vacuum analyze postrider.deliveries, postrider.delivery_orderings").execute(pool).await.unwrap();
    // The first claim of a connection also reads the catalogue. Those pages must not count.
    let nothing = postrider_actors::laws::channel_named("quiet").name;
    assert!(explained.queue.claim(&nothing, 10.try_into().unwrap(), SOON, Search::All).await.unwrap().is_empty());
    explained.plans.take();
    let leases = claim(&explained, 20).await;
    assert_eq!(leases.len(), 10, "everything that is not behind the failure");
    assert!(leases.iter().all(|lease| lease.delivery.ordering_key.as_deref() != Some("long")));
    let plans = explained.plans.take();
    walks_only_what_it_needs(&plans);
    pages_of(&plans)
}

pub fn pages_of(plans: &[Value]) -> u64 {
    let pages = |kind: &str| plans.iter().map(|plan| plan["Plan"][kind].as_u64().unwrap()).sum::<u64>();
    pages("Shared Hit Blocks") + pages("Shared Read Blocks")
}

#[tokio::test]
async fn c39_ten_of_other_keys_go_at_once_beside_a_backlog_behind_a_failure_and_their_claim_costs_the_same() {
    let few = pages_of_a_claim_beside(1_000).await;
    let many = pages_of_a_claim_beside(sized(8_000, 100_000)).await;
    // The indexes that the ten rows are written to may be a level or two deeper.
    assert!(many <= few + 100, "{few} pages beside 1,000, {many} beside a backlog");
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn c39_under_a_snapshot_that_somebody_holds_the_last_claims_cost_what_the_first_did() {
    let explained = explained(postgres().await);
    let mut holder = explained.postgres.database.pool().begin().await.unwrap();
    sqlx::raw_sql("set transaction isolation level repeatable read; select 1").execute(&mut *holder).await.unwrap();
    // One statement records all of them.
    explained.postgres.record(wishes(3000, None)).await;
    // Every search reads the last seconds again, so let these deliveries become older.
    explained.postgres.let_pass(SOON).await;
    let slots = 50.try_into().unwrap();
    let mut pages = Vec::new();
    for round in 0..60 {
        let search = if round == 0 { Search::All } else { Search::Ahead };
        let leases = explained.queue.claim(&channel().name, slots, Duration::from_secs(60), search).await.unwrap();
        assert_eq!(leases.len(), 50);
        pages.push(pages_of(&explained.plans.take()));
        record(&explained, &leases, Verdict::Succeeded).await;
    }
    let (first, last) = (pages[1..11].iter().sum::<u64>(), pages[50..].iter().sum::<u64>());
    assert!(last * 10 <= first * 13, "pages of ten claims: {first} at first, {last} at last");
    explained.plans.take();
    assert_eq!(claim(&explained, 100).await, []);
    walks_only_what_it_needs(&explained.plans.take());
    holder.rollback().await.unwrap();
}

#[tokio::test]
async fn a_claim_does_not_read_the_postponed_ends_of_another_channel() {
    let explained = explained(postgres().await);
    let pages = async || {
        explained.postgres.record(wishes(1, None)).await;
        assert_eq!(claim(&explained, 10).await.len(), 1);
        pages_of(&explained.plans.take())
    };
    let (_, alone) = (pages().await, pages().await);
    let ends = "insert into postrider.delivery_releases (channel, ordering_key) select 'other', n from generate_series(1, 1500) n";
    sqlx::raw_sql(ends).execute(explained.postgres.database.pool()).await.unwrap();
    let (_, beside) = (pages().await, pages().await);
    assert!(beside <= alone + 30, "{alone} pages alone, {beside} beside them");
}

/// An earlier release has recorded the backlog in one statement, so all its deliveries are ready at the same instant.
#[tokio::test]
async fn a_claim_does_not_read_the_finished_deliveries_of_a_backlog_again() {
    let explained = explained(postgres().await);
    let pool = explained.postgres.database.pool();
    // The hold makes the other owners take turns.
    let rows = sized(4_000, 12_000);
    let fill = format!(
"alter table postrider.deliveries set (autovacuum_enabled = false);
                insert into postrider.delivery_holds (channel, owner, held_by) values ('laws', 'held', 'kim');
                insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status)
                select gen_random_uuid(), gen_random_uuid(), 'laws', 'owner-' || n % 40, 'destination', '{{}}', 'pending'
           from generate_series(1, {rows}) n");
    sqlx::raw_sql(sqlx::AssertSqlSafe(fill)).execute(pool).await.unwrap();
    let pages_of_a_round = async |slots| {
        let leases = claim(&explained, slots).await;
        let mut plans = explained.plans.take();
        let takes_shares = |node: &&serde_json::Value| node["Alias"] == "s" && node["Actual Rows"].as_f64() > Some(0.0);
        plans.retain(|plan| crate::queue::query_plans::nodes(&plan["Plan"]).iter().any(takes_shares));
        assert_eq!((leases.len(), plans.len()), (slots, 1));
        record(&explained, &leases, Verdict::Succeeded).await;
        pages_of(&plans)
    };
    let first = pages_of_a_round(40).await;
    pages_of_a_round(3000).await;

    // A claim marks index entries as dead, but only after the older transactions of other tests have ended.
    let last: String = sqlx::query_scalar("select pg_current_xact_id()::text").fetch_one(pool).await.unwrap();
    let quiet = postrider_actors::laws::channel_named("quiet").name;
    eventually(2 * SOON, "no older transaction runs", async || {
        // Keep the queue's session open. A new one would also have to wait for the snapshots of other databases.
        explained.queue.claim(&quiet, 1.try_into().unwrap(), SOON, Search::All).await.unwrap();
        let is_past = sqlx::query_scalar("select pg_snapshot_xmin(pg_current_snapshot()) > $1::xid8").bind(&last);
        is_past.fetch_one(pool).await.unwrap()
    })
    .await;
    sqlx::raw_sql("checkpoint").execute(pool).await.unwrap(); // their commits must be on the disk too
    explained.plans.take();

    pages_of_a_round(40).await;
    let later = pages_of_a_round(40).await;
    assert!(later <= 2 * first, "pages of a claim: {first} at first, {later} later");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn c39_while_a_send_is_under_way_no_session_of_ours_is_in_a_transaction() {
    let postgres = postgres().await;
    let gate = Arc::new(Semaphore::new(0));
    let script = Script::new({
        let gate = Arc::clone(&gate);
        move |_| {
            let gate = Arc::clone(&gate);
            async move {
                gate.acquire().await.unwrap().forget();
                Outcome::Succeeded
            }
        }
    });
    let subsystem = subsystem(&postgres, &script, patient()).await;
    let mut ids = postgres.record(wishes(1, Some("key"))).await;
    ids.extend(postgres.record(wishes(1, None)).await);
    eventually(SOON, "both are under way", async || script.log().len() == 2).await;
    let mut connection = postgres.database.connect().await;
    // A transaction around a send would stay open for as long as the gate is closed.
    eventually(SOON, "no session is in a transaction", async || {
        let open = "select from pg_stat_activity
                     where application_name = 'postrider' and datname = current_database() and xact_start is not null";
        sqlx::query(open).fetch_all(&mut connection).await.unwrap().is_empty()
    })
    .await;
    // Only the full size bounds the time of the other transactions.
    for _ in 0..sized(0, 200) {
        // A recording or a pass of cleanup is idle in its transaction for a moment between two statements.
        let idle = "select count(*) from pg_stat_activity where application_name = 'postrider'
                       and datname = current_database() and state like 'idle in transaction%'
                       and clock_timestamp() - xact_start > interval '200 ms'";
        let sessions: i64 = sqlx::query_scalar(idle).fetch_one(&mut connection).await.unwrap();
        assert_eq!(sessions, 0);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(script.log().len(), 2, "still under way");
    gate.add_permits(2);
    for id in ids {
        eventually(SOON, "it is delivered", async || {
            postgres.look(id).await.is_some_and(|look| look.status == Status::Succeeded)
        })
        .await;
    }
    subsystem.shut_down().await;
}
