//! Operators select, retry and cancel many deliveries at once.

use std::time::Duration;

use postrider::internal::inspect;
use postrider::queue::{self, Filter, Selected};
use postrider_actors::laws::Harness;
use postrider_actors::{DeliveryId, Reason, Settled, Status, Verdict};
use serde_json::{Value, json};

use crate::queue::by_hand::{DOWN, LEASE, delivery, name, ordered};
use crate::queue::harness::{Postgres, operator, postgres};
use crate::queue::query_plans::{explained, nodes};
use crate::queue::upkeep::audit::nothing_is_found;

const FINISHED: [Status; 2] = [Status::Failed, Status::Cancelled];
const UNFINISHED: [Status; 2] = [Status::Pending, Status::Failed];

async fn select(postgres: &Postgres, filter: &Filter, statuses: &[Status]) -> Selected {
    queue::select(&mut postgres.connect().await, filter, statuses, 1000).await.unwrap()
}

async fn events(postgres: &Postgres, kind: &str) -> Vec<Value> {
    let events = sqlx::query_scalar("select payload from postrider.events where kind = $1 order by id").bind(kind);
    events.fetch_all(postgres.database.pool()).await.unwrap()
}

#[tokio::test]
async fn filters_select_list_and_count_the_same_deliveries() {
    let postgres = postgres().await;
    let failed = postgres.ask("laws", vec![delivery("ann", "one"), delivery("ann", "two"), ordered("key")]).await;
    postgres.end_all("laws", DOWN).await;
    postgres.let_pass(Duration::from_secs(3600)).await;
    let waiting = postgres.ask("laws", vec![delivery("ann", "one"), delivery("bob", "one"), ordered("key")]).await;
    let elsewhere = postgres.ask("other", vec![delivery("ann", "one")]).await;

    let all = Filter::default();
    let ann = Filter { owner: Some("ann".into()), ..all.clone() };
    for (filter, expected) in [
        (all.clone(), vec![failed[0], failed[1], failed[2], waiting[0], waiting[1], waiting[2], elsewhere[0]]),
        (Filter { channel: Some(name("other")), ..all.clone() }, elsewhere.clone()),
        (ann.clone(), vec![failed[0], failed[1], waiting[0], elsewhere[0]]),
        (Filter { subject: Some("one".into()), status: Some(Status::Pending), ..ann }, vec![waiting[0], elsewhere[0]]),
        (Filter { ordering_key: Some("key".into()), ..all.clone() }, vec![failed[2], waiting[2]]),
        (Filter { error: Some(Reason::Connection), ..all.clone() }, failed.clone()),
        (Filter { error: Some(Reason::Timeout), ..all.clone() }, Vec::new()),
        (Filter { older_than: Some(Duration::from_secs(1800)), ..all.clone() }, failed.clone()),
    ] {
        let mut selected = select(&postgres, &filter, &UNFINISHED).await.ids;
        selected.sort();
        let mut expected: Vec<DeliveryId> = expected;
        expected.sort();
        assert_eq!(selected, expected, "{filter:?}");
        let mut connection = postgres.connect().await;
        let found = queue::search(&mut connection, &filter, 100).await.unwrap();
        let mut listed: Vec<_> = found.rows.iter().map(|row| DeliveryId::from_uuid(row.id)).collect();
        listed.sort();
        let count = inspect::count(&mut connection, &filter).await.unwrap();
        assert_eq!((count.least, count.more), (expected.len() as u64, false), "counted by {filter:?}");
        assert_eq!((listed, found.back_to), (expected, None), "listed by {filter:?}");
    }
    let first = queue::select(&mut postgres.connect().await, &all, &UNFINISHED, 2).await.unwrap();
    assert_eq!((first.ids.len(), first.more), (2, true));
}

#[tokio::test]
async fn a_bulk_retry_records_one_event_with_its_operator() {
    let postgres = postgres().await;
    let unordered = postgres.ask("laws", vec![delivery("ann", "one"), delivery("ann", "two")]).await;
    let key = postgres.ask("laws", vec![ordered("key"), ordered("key"), ordered("gone")]).await;
    postgres.end_all("laws", DOWN).await;
    let mut connection = postgres.connect().await;
    for id in [unordered[1], key[2]] {
        queue::cancel(&mut connection, id, &operator()).await.unwrap();
    }
    let selected = select(&postgres, &Filter::default(), &FINISHED).await;
    assert!(!selected.ids.contains(&key[2]), "a cancelled delivery with an ordering key cannot be retried");
    let done = queue::retry_all(&mut connection, &selected.ids, selected.at, &operator()).await.unwrap().done;
    assert_eq!(done.len(), 3);
    let again = queue::retry_all(&mut connection, &selected.ids, selected.at, &operator()).await.unwrap();
    assert_eq!(again.done, [], "no delivery is retried twice");

    let mut claimed = postgres.claimed("laws").await;
    claimed.sort();
    assert_eq!(claimed, [unordered[0], unordered[1], key[0]]);
    let recorded = events(&postgres, "deliveries_retried").await;
    let ids: Vec<String> = done.iter().map(ToString::to_string).collect();
    assert_eq!(recorded, [json!({ "deliveries": ids, "count": 3, "under_way": 0, "by": "a test" })]);
    nothing_is_found(&postgres, "after a retry of many").await;
}

#[tokio::test]
async fn a_bulk_cancel_unblocks_later_deliveries_of_each_key() {
    let postgres = postgres().await;
    let free = postgres.ask("laws", vec![delivery("ann", "one")]).await[0];
    let one = postgres.ask("laws", vec![ordered("one"), ordered("one"), ordered("one")]).await;
    let under_way = postgres.claim("laws").await;
    assert_eq!(under_way.len(), 2);
    let other = postgres.ask("laws", vec![ordered("other"), ordered("other")]).await;
    let mut connection = postgres.connect().await;
    let at = select(&postgres, &Filter::default(), &UNFINISHED).await.at;
    let which = [one[1], free, one[0], other[0]];
    let cancelled = queue::cancel_all(&mut connection, &which, at, &operator()).await.unwrap();
    assert_eq!((cancelled.done.len(), cancelled.under_way), (4, 2));
    assert_eq!(postgres.end(&under_way[0], Verdict::Succeeded).await, Settled::LeaseLost);
    assert_eq!(postgres.claimed("laws").await, [other[1]], "the first key waits, because its head was being attempted");
    postgres.let_pass(LEASE).await;
    assert!(postgres.claimed("laws").await.contains(&one[2]));
    assert_eq!(events(&postgres, "deliveries_cancelled").await.len(), 1);
    nothing_is_found(&postgres, "after a cancel of many").await;
}

/// The planner expects few keys, and so may choose nested loops. The settings make it do so on a small table too.
#[tokio::test]
async fn a_bulk_cancel_unblocks_many_keys_without_comparing_each_with_all_others() {
    const KEYS: usize = 200;
    let postgres = postgres().await;
    let one_of_each_key = || (0..KEYS).map(|n| ordered(&format!("key {n}"))).collect();
    let heads = postgres.ask("laws", one_of_each_key()).await;
    postgres.ask("laws", one_of_each_key()).await;
    let at = select(&postgres, &Filter::default(), &UNFINISHED).await.at;

    let explained = explained(postgres);
    let mut connection = explained.connect().await;
    let loops_only = "set enable_hashjoin = off; set enable_mergejoin = off; set enable_seqscan = off";
    sqlx::raw_sql(loops_only).execute(&mut connection).await.unwrap();
    queue::cancel_all(&mut connection, &heads, at, &operator()).await.unwrap();

    let plans = explained.plans.take();
    for start in ["with ended as", "with heads as"] {
        let plan = plans.iter().find(|plan| plan["Query Text"].as_str().unwrap().starts_with(start)).unwrap();
        let count = |node: &Value, name: &str| node[name].as_f64().unwrap_or_default();
        let in_vain = |node: &Value| count(node, "Rows Removed by Join Filter") * count(node, "Actual Loops");
        assert_eq!(nodes(&plan["Plan"]).into_iter().map(in_vain).sum::<f64>(), 0.0, "{plan:#}");
    }
    let claimable =
        sqlx::query_scalar("select count(*) from postrider.deliveries where status = 'pending' and claimable");
    let claimable: i64 = claimable.fetch_one(&mut connection).await.unwrap();
    assert_eq!(claimable, KEYS as i64);
}

/// A bulk retry skips deliveries that changed after they were selected or that another session has locked. It waits for
/// neither.
#[tokio::test]
async fn a_bulk_retry_skips_changed_and_locked_deliveries() {
    let postgres = postgres().await;
    let ids =
        postgres.ask("laws", vec![delivery("ann", "one"), delivery("ann", "two"), delivery("ann", "three")]).await;
    postgres.end_all("laws", DOWN).await;
    let selected = select(&postgres, &Filter::default(), &FINISHED).await;
    // The first delivery is retried and fails again. Another session has locked the second.
    let mut connection = postgres.connect().await;
    queue::retry(&mut connection, ids[0], &operator()).await.unwrap();
    postgres.end_all("laws", DOWN).await;
    let mut holder = postgres.database.pool().begin().await.unwrap();
    let hold = sqlx::query("select from postrider.deliveries where id = $1 for update").bind(ids[1].as_uuid());
    hold.execute(&mut *holder).await.unwrap();
    let by = operator();
    let retrying = queue::retry_all(&mut connection, &selected.ids, selected.at, &by);
    let retried = tokio::time::timeout(Duration::from_secs(60), retrying).await.expect("does not wait").unwrap();
    assert_eq!(retried.done, [ids[2]]);
    holder.rollback().await.unwrap();
    assert_eq!(postgres.stands(ids[0]).await.0, "failed");
}
