//! Dedup keys: one delivery of a key waits at a time, and each recorded change is still delivered.

use std::time::Duration;

use postrider::queue;
use postrider::{InvalidDelivery, NewDelivery};
use postrider_actors::laws::Harness;
use postrider_actors::{DeliveryId, Reason, Settled, Status, Verdict};
use sqlx::Connection;

use crate::queue::by_hand::{DOWN, delivery, record_in};
use crate::queue::harness::{Postgres, operator, postgres};
use support::{eventually, sized};

const SOON: Duration = Duration::from_secs(60);

fn sync(key: &str) -> NewDelivery {
    delivery("owner", "subject").deduplicated_by(key).unwrap()
}

async fn rows(postgres: &Postgres) -> i64 {
    let count = sqlx::query_scalar("select count(*) from postrider.deliveries");
    count.fetch_one(postgres.database.pool()).await.unwrap()
}

#[tokio::test]
async fn a_second_record_finds_the_one_that_waits_and_returns_its_id() {
    let postgres = postgres().await;
    let plain = || delivery("owner", "subject");
    let first = postgres.ask("laws", vec![plain(), sync("alice"), plain(), sync("bob"), sync("alice")]).await;
    assert_eq!(first[4], first[1], "the first of an event stands for those that follow");
    let second = postgres.ask("laws", vec![sync("alice"), plain(), sync("carol")]).await;
    assert_eq!(second[0], first[1]);
    assert!(!first.contains(&second[1]) && !first.contains(&second[2]));
    let other = postgres.ask("other", vec![sync("alice")]).await;
    assert!(!first.contains(&other[0]), "each channel has its own");
    assert_eq!(rows(&postgres).await, 4 + 2 + 1);
    assert_eq!(postgres.row(first[1]).await.dedup_key.as_deref(), Some("alice"));
}

/// So the delivery reads the changes of that transaction when it is sent.
#[tokio::test]
async fn a_dedup_match_is_not_claimed_until_the_transaction_ends() {
    let postgres = postgres().await;
    let first = postgres.ask("laws", vec![sync("alice")]).await;
    let mut host = postgres.database.pool().begin().await.unwrap();
    assert_eq!(record_in(&mut host, "laws", vec![sync("alice")]).await, first);
    assert_eq!(postgres.claimed("laws").await, []);
    host.commit().await.unwrap();
    assert_eq!(postgres.claimed("laws").await, first);
}

/// The attempt may have read its content before the change that is recorded now.
#[tokio::test]
async fn an_in_flight_delivery_does_not_deduplicate_new_ones() {
    let postgres = postgres().await;
    let first = postgres.ask("laws", vec![sync("alice")]).await;
    let attempt = postgres.claim("laws").await.remove(0);
    let second = postgres.ask("laws", vec![sync("alice")]).await;
    assert_ne!(second, first);
    assert_eq!(postgres.ask("laws", vec![sync("alice")]).await, second);
    let other_attempt = postgres.claim("laws").await.remove(0);
    let third = postgres.ask("laws", vec![sync("alice")]).await;
    assert!(third != first && third != second, "both are being attempted");

    // The first one is retried later and waits beside the third. From then on no more are added.
    let later = Verdict::Retry { reason: Reason::Connection, wait: Duration::from_secs(600), owner_waits: None };
    assert_eq!(postgres.end(&attempt, later).await, Settled::Recorded(Status::Pending));
    assert_eq!(postgres.end(&other_attempt, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    assert_eq!(postgres.claimed("laws").await, third);
    assert_eq!(postgres.ask("laws", vec![sync("alice")]).await, first);
    assert_eq!(rows(&postgres).await, 3);
}

/// Whether the first commits or rolls back, the second's delivery is neither refused nor lost, and its transaction
/// stays usable.
#[tokio::test]
async fn two_hosts_that_record_one_key_at_once_leave_one_delivery_and_good_transactions() {
    for commits in [true, false] {
        let postgres = postgres().await;
        let mut first = postgres.database.pool().begin().await.unwrap();
        let one = record_in(&mut first, "laws", vec![sync("alice")]).await;
        let mut second = postgres.connect().await;
        let other = tokio::spawn(async move {
            let mut transaction = second.begin().await.unwrap();
            let id = record_in(&mut transaction, "laws", vec![sync("alice")]).await;
            sqlx::query("create table still_good ()").execute(&mut *transaction).await.unwrap();
            transaction.commit().await.unwrap();
            id
        });
        eventually(SOON, "the second waits for the first", async || postgres.somebody_waits().await).await;
        if commits {
            first.commit().await.unwrap()
        } else {
            first.rollback().await.unwrap()
        };
        assert_eq!(other.await.unwrap() == one, commits);
        assert_eq!(rows(&postgres).await, 1);
    }
}

/// The second host waits for the first one's "alice". It must find and keep that delivery before it goes on to "bob".
/// Otherwise a worker could claim it, and a third host could insert a new "alice" and wait for the second one's "bob".
#[tokio::test]
async fn dedup_keys_are_locked_in_order_to_avoid_deadlock() {
    let postgres = postgres().await;
    let gate = "create function public.gate() returns trigger language plpgsql as
                    'begin perform pg_advisory_lock(1), pg_advisory_unlock(1); return new; end';
                create trigger gate before insert on postrider.deliveries
                    for each row when (new.dedup_key = 'bob') execute function public.gate()";
    sqlx::raw_sql(gate).execute(postgres.database.pool()).await.unwrap();
    let mut keeper = postgres.connect().await;
    sqlx::query("select pg_advisory_lock(1)").execute(&mut keeper).await.unwrap();
    let at_the_gate = async |hosts: i64| {
        eventually(SOON, "hosts wait at the gate", async || {
            let waiting = "select count(*) = $1 from pg_locks l join pg_database d on d.oid = l.database
                            where d.datname = current_database() and l.locktype = 'advisory' and not l.granted";
            sqlx::query_scalar::<_, bool>(waiting).bind(hosts).fetch_one(postgres.database.pool()).await.unwrap()
        })
        .await;
    };
    let both = || postgres.ask("laws", vec![sync("alice"), sync("bob")]);
    let events = async {
        let mut first = postgres.database.pool().begin().await.unwrap();
        record_in(&mut first, "laws", vec![sync("alice")]).await;
        let second = async {
            eventually(SOON, "the second waits for the first", async || postgres.somebody_waits().await).await;
            first.commit().await.unwrap();
            at_the_gate(1).await;
            assert_eq!(postgres.claim("laws").await, []);
            let open = async {
                at_the_gate(2).await;
                sqlx::query("select pg_advisory_unlock(1)").execute(&mut keeper).await.unwrap();
            };
            tokio::join!(both(), open).0
        };
        tokio::join!(both(), second)
    };
    let (second, third) = events.await;
    assert_eq!(second, third, "one delivery of each key waits");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_hosts_and_a_worker_at_once_lose_nothing_and_add_none_while_one_waits() {
    let postgres = std::sync::Arc::new(postgres().await);
    let hosts: Vec<_> = (0..4)
        .map(|host| {
            let postgres = std::sync::Arc::clone(&postgres);
            tokio::spawn(async move {
                let mut told = Vec::new();
                for round in 0..sized(8, 25) {
                    let keys = if (host + round) % 2 == 0 { ["alice", "bob"] } else { ["bob", "alice"] };
                    told.extend(postgres.ask("laws", keys.map(sync).into()).await);
                }
                told
            })
        })
        .collect();
    let mut sent: Vec<DeliveryId> = Vec::new();
    while !hosts.iter().all(tokio::task::JoinHandle::is_finished) {
        for lease in postgres.claim("laws").await {
            sent.push(lease.delivery.id);
            assert_eq!(postgres.end(&lease, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
        }
    }
    sent.extend(postgres.claimed("laws").await);
    for host in hosts {
        assert!(host.await.unwrap().iter().all(|id| sent.contains(id)), "each id that was returned was sent");
    }
    let waiting = "select count(*) from postrider.deliveries where status = 'pending' and claim_token is null";
    assert_eq!(sqlx::query_scalar::<_, i64>(waiting).fetch_one(postgres.database.pool()).await.unwrap(), 0);
}

#[tokio::test]
async fn a_manual_retry_drops_a_dedup_key_that_is_in_use() {
    let postgres = postgres().await;
    let first = postgres.ask("laws", vec![sync("alice")]).await[0];
    postgres.end_all("laws", DOWN).await;
    let second = postgres.ask("laws", vec![sync("alice")]).await[0];
    assert_ne!(first, second);
    queue::retry(&mut postgres.connect().await, first, &operator()).await.unwrap();
    assert_eq!(postgres.row(first).await.dedup_key, None);
    assert_eq!(postgres.ask("laws", vec![sync("alice")]).await, [second]);
}

#[test]
fn ordering_and_dedup_keys_are_mutually_exclusive() {
    let both = delivery("owner", "subject").ordered_by("key").unwrap().deduplicated_by("alice");
    assert_eq!(both.unwrap_err(), InvalidDelivery::OrderedAndDeduplicated);
    assert_eq!(sync("alice").ordered_by("key").unwrap_err(), InvalidDelivery::OrderedAndDeduplicated);
}

#[tokio::test]
async fn hosts_that_overlap_on_a_late_delivery_add_no_second_one() {
    let postgres = postgres().await;
    let host = async || {
        let mut host = postgres.database.pool().begin().await.unwrap();
        let found = record_in(&mut host, "laws", vec![sync("alice")]).await;
        (host, found)
    };
    let first = postgres.ask("laws", vec![sync("alice")]).await;
    postgres.let_pass(SOON).await;
    for (host, found) in [host().await, host().await] {
        assert_eq!(found, first);
        host.commit().await.unwrap();
    }
    eventually(SOON, "the first one is free", async || postgres.claimed("laws").await == first).await;
}
