//! Operations on the deliveries of one owner, and counts by owner.

use std::time::Duration;

use postrider::queue::{self, Filter, OwnerCount};
use postrider_actors::laws::Harness;
use postrider_actors::{Reason, Settled, Status, Verdict};

use crate::queue::by_hand::{DOWN, delivery, name};
use crate::queue::harness::{Postgres, operator, postgres};

const HOUR: Duration = Duration::from_secs(3600);

async fn make_due(postgres: &Postgres, owner: Option<&str>) -> u64 {
    let connection = &mut postgres.connect().await;
    queue::make_all_due(connection, &name("laws"), owner, queue::Waiting::All, &operator()).await.unwrap()
}

/// The host delays the delivery when it records it, and an operator sees when it becomes due.
#[tokio::test]
async fn a_delayed_delivery_waits_its_time_and_says_so() {
    let postgres = postgres().await;
    let id = postgres.ask("laws", vec![delivery("ann", "one").after(HOUR / 2)]).await[0];
    let row = postgres.row(id).await;
    assert_eq!((row.due_at.unwrap() - row.created_at).num_minutes(), 30);
    assert_eq!(postgres.claimed("laws").await, []);
    postgres.let_pass(HOUR / 2).await;
    assert_eq!(postgres.claimed("laws").await, [id]);
}

#[tokio::test]
async fn make_due_ends_only_the_given_owners_backoffs_and_send_now_ends_a_delay() {
    let postgres = postgres().await;
    let later = |owner: &str| delivery(owner, "one").after(HOUR / 2);
    let ordered = || delivery("ann", "one").ordered_by("key").unwrap();
    let retried = postgres.ask("laws", vec![delivery("ann", "one"), delivery("bob", "one")]).await;
    let key = postgres.ask("laws", vec![ordered(), ordered()]).await;
    for attempt in postgres.claim("laws").await {
        let wait = Verdict::Retry { reason: Reason::Timeout, wait: HOUR / 2, owner_waits: None };
        assert_eq!(postgres.end(&attempt, wait).await, Settled::Recorded(Status::Pending));
    }
    let delayed = postgres.ask("laws", vec![later("ann"), later("bob")]).await;
    assert_eq!(postgres.claimed("laws").await, []);

    assert_eq!(make_due(&postgres, Some("ann")).await, 2);
    assert_eq!(make_due(&postgres, Some("ann")).await, 0);
    let leases = postgres.claim("laws").await;
    let mut claimed: Vec<_> = leases.iter().map(|lease| lease.delivery.id).collect();
    claimed.sort();
    assert_eq!(claimed, [retried[0], key[0]], "one delivery of a key at a time");
    let head = leases.iter().find(|lease| lease.delivery.id == key[0]).unwrap();
    assert_eq!(postgres.end(head, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    assert_eq!(postgres.claimed("laws").await, [key[1]]);

    let connection = &mut postgres.connect().await;
    assert_eq!(
        queue::make_all_due(connection, &name("laws"), None, queue::Waiting::All, &operator()).await.unwrap(),
        1
    );
    assert_eq!(postgres.claimed("laws").await, [retried[1]]);
    assert!(queue::send_now(connection, delayed[1], &operator()).await.unwrap());
    assert_eq!(postgres.claimed("laws").await, [delayed[1]]);
}

/// The message of a head that was cancelled during an attempt may still arrive, so the next delivery waits until that
/// lease ends.
#[tokio::test]
async fn make_due_skips_a_delivery_that_its_ordering_key_blocks() {
    let postgres = postgres().await;
    let key = || delivery("ann", "one").ordered_by("key").unwrap();
    let ids = postgres.ask("laws", vec![key(), key()]).await;
    assert_eq!(postgres.claimed("laws").await, ids[..1]);
    queue::cancel(&mut postgres.connect().await, ids[0], &operator()).await.unwrap();
    assert_eq!(make_due(&postgres, Some("ann")).await, 0);
    assert_eq!(postgres.claimed("laws").await, []);
}

#[tokio::test]
async fn owners_are_listed_once_each_with_counts_by_status() {
    let postgres = postgres().await;
    let mut failed = vec![delivery("ann", "one"), delivery("ann", "one"), delivery("ann", "two")];
    failed.push(delivery("dan", "one"));
    postgres.ask("laws", failed).await;
    postgres.end_all("laws", DOWN).await;
    postgres.ask("laws", vec![delivery("ann", "one"), delivery("cat", "one")]).await;
    postgres.end_all("laws", Verdict::Succeeded).await;
    postgres.ask("laws", vec![delivery("ann", "one"), delivery("bob", "one"), delivery("bob", "two")]).await;
    postgres.ask("other", vec![delivery("eve", "one")]).await;

    let mut connection = postgres.connect().await;
    let channel = name("laws");
    let owners = queue::owners(&mut connection, &channel, None, 10).await.unwrap();
    assert_eq!(owners, ["ann", "bob", "dan"], "an owner whose deliveries all succeeded is not listed");
    assert_eq!(queue::owners(&mut connection, &channel, Some("ann"), 1).await.unwrap(), ["bob"]);

    let mut counts = queue::count_by_owner(&mut connection, &channel, &owners, 2).await.unwrap();
    counts.sort_by_key(|count| (count.owner.clone(), count.status));
    let count = |owner: &str, status, deliveries, subjects, capped| OwnerCount {
        owner: owner.into(),
        status,
        deliveries,
        subjects,
        capped,
    };
    let expected = [
        count("ann", Status::Pending, 1, 1, false),
        count("ann", Status::Succeeded, 1, 1, false),
        count("ann", Status::Failed, 2, 2, true),
        count("bob", Status::Pending, 2, 2, false),
        count("dan", Status::Failed, 1, 1, false),
    ];
    assert_eq!(counts, expected);
}

#[tokio::test]
async fn what_succeeded_for_an_owner_is_found_at_any_age() {
    let postgres = postgres().await;
    let old = postgres.ask("laws", vec![delivery("ann", "one")]).await[0];
    postgres.end_all("laws", Verdict::Succeeded).await;
    postgres.let_pass(HOUR).await;
    let fill = "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status)
                select gen_random_uuid(), gen_random_uuid(), 'laws', 'bob', 'destination', '{}', 'succeeded'
                  from generate_series(1, 20000)";
    sqlx::query(fill).execute(postgres.database.pool()).await.unwrap();
    let mut connection = postgres.connect().await;
    let ann = Filter { owner: Some("ann".into()), ..Filter::default() };
    let found = queue::search(&mut connection, &ann, 10).await.unwrap();
    assert_eq!((found.rows.iter().map(|row| row.id).collect::<Vec<_>>(), found.back_to), (vec![old.as_uuid()], None));
}
