//! A host lets deliveries fail unsent.

use postrider::{NewDelivery, queue};
use postrider_actors::laws::Harness;
use postrider_actors::{Reason, Settled, Verdict};

use crate::queue::by_hand::{LEASE, delivery};
use crate::queue::harness::{operator, postgres};
use crate::queue::upkeep::audit::nothing_is_found;

fn ordered(subject: &str) -> NewDelivery {
    delivery("owner", subject).ordered_by("key").unwrap()
}

#[tokio::test]
async fn each_expired_delivery_fails_unsent_with_a_reason_of_its_own() {
    let postgres = postgres().await;
    let free = postgres.ask("laws", vec![delivery("owner", "alice"), delivery("owner", "bob")]).await;
    let attempts = postgres.claim("laws").await;
    let waits = postgres.ask("laws", vec![delivery("owner", "carol")]).await[0];
    let key = postgres.ask("laws", vec![ordered("alice"), ordered("bob")]).await;
    let done = postgres.ask("other", vec![delivery("owner", "alice")]).await[0];
    postgres.end_all("other", Verdict::Succeeded).await;

    let wishes = [
        (key[1], Reason::Expired),
        (waits, Reason::InvalidAddress),
        (free[0], Reason::Expired),
        (key[0], Reason::RefusedDestination),
        (done, Reason::Expired),
    ];
    let mut expired = queue::expire(&mut postgres.connect().await, &wishes).await.unwrap();
    expired.sort();
    assert_eq!(expired, [free[0], waits, key[0]]);
    assert_eq!(postgres.stands(waits).await, ("failed".into(), Some("invalid_address".into())));
    assert_eq!(postgres.stands(key[0]).await, ("failed".into(), Some("refused_destination".into())));
    let of = |id| attempts.iter().find(|lease| lease.delivery.id == id).unwrap();
    assert_eq!(postgres.end(of(free[0]), Verdict::Succeeded).await, Settled::LeaseLost);
    assert_eq!(postgres.claimed("laws").await, [], "a failure holds back its key");
    queue::cancel(&mut postgres.connect().await, key[0], &operator()).await.unwrap();
    let next = postgres.claimed("laws").await;
    assert_eq!(next, [key[1]]);
    let under_way = queue::expire(&mut postgres.connect().await, &[(key[1], Reason::Expired)]).await.unwrap();
    assert_eq!(under_way, [], "the next delivery of its key could overtake it");
    postgres.let_pass(LEASE).await;
    let lapsed = queue::expire(&mut postgres.connect().await, &[(key[1], Reason::Expired)]).await.unwrap();
    assert_eq!(lapsed, [key[1]]);
    nothing_is_found(&postgres, "after an expiry").await;
}
