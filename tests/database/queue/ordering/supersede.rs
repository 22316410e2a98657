//! A delivery replaces older ones about the same subject.

use std::time::Duration;

use postrider::{NewDelivery, queue};
use postrider_actors::laws::Harness;
use postrider_actors::{DeliveryId, Settled, Status, Verdict};

use crate::queue::by_hand::{delivery, record_in};
use crate::queue::harness::{Postgres, postgres};
use crate::queue::upkeep::audit::nothing_is_found;

fn ordered(subject: &str) -> NewDelivery {
    delivery("owner", subject).ordered_by("key").unwrap()
}

async fn supersede(postgres: &Postgres, newer: DeliveryId) -> u64 {
    queue::supersede(&mut postgres.connect().await, newer).await.unwrap()
}

#[tokio::test]
async fn a_delivery_supersedes_older_waiting_ones_of_its_subject() {
    let postgres = postgres().await;
    let under_way = postgres.ask("laws", vec![delivery("owner", "alice")]).await[0];
    let attempt = postgres.claim("laws").await.remove(0);
    let waiting = postgres.ask("laws", vec![delivery("owner", "alice"), delivery("owner", "alice")]).await;
    let others = [
        delivery("owner", "bob"),
        delivery("another", "alice"),
        NewDelivery::new("owner", "destination", &()).unwrap(),
    ];
    let others = postgres.ask("laws", others.into()).await;
    let elsewhere = postgres.ask("other", vec![delivery("owner", "alice")]).await[0];
    let newer = postgres.ask("laws", vec![delivery("owner", "alice")]).await[0];
    let newest = postgres.ask("laws", vec![delivery("owner", "alice")]).await[0];

    assert_eq!(supersede(&postgres, newer).await, 2);
    for id in waiting {
        assert_eq!(postgres.stands(id).await, ("cancelled".into(), Some("superseded".into())));
    }
    for id in others.into_iter().chain([under_way, elsewhere, newer, newest]) {
        assert_eq!(postgres.stands(id).await.0, "pending");
    }
    assert_eq!(postgres.end(&attempt, Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    assert_eq!(supersede(&postgres, newer).await, 0);
    assert_eq!(supersede(&postgres, DeliveryId::generate()).await, 0);
}

/// The host records and supersedes in one transaction.
#[tokio::test]
async fn a_key_whose_head_is_superseded_goes_on_with_the_next() {
    let postgres = postgres().await;
    let ids = postgres.ask("laws", vec![ordered("alice"), ordered("bob"), ordered("alice")]).await;
    let mut host = postgres.database.pool().begin().await.unwrap();
    let newer = record_in(&mut host, "laws", vec![ordered("alice")]).await[0];
    assert_eq!(queue::supersede(&mut host, newer).await.unwrap(), 2);
    assert_eq!(postgres.claimed("laws").await, [], "not before the commit");
    host.commit().await.unwrap();
    for expected in [ids[1], newer] {
        let head = postgres.claim("laws").await;
        assert_eq!(head.iter().map(|lease| lease.delivery.id).collect::<Vec<_>>(), [expected]);
        assert_eq!(postgres.end(&head[0], Verdict::Succeeded).await, Settled::Recorded(Status::Succeeded));
    }
    nothing_is_found(&postgres, "after superseding in a key").await;
}

#[tokio::test]
async fn what_was_recorded_later_is_never_superseded_by_what_came_before() {
    let postgres = postgres().await;
    let older = postgres.ask("laws", vec![delivery("owner", "alice")]).await[0];
    postgres.let_pass(Duration::from_secs(1)).await;
    let newer = postgres.ask("laws", vec![delivery("owner", "alice")]).await[0];
    assert_eq!(supersede(&postgres, older).await, 0);
    assert_eq!(postgres.stands(newer).await.0, "pending");
}
