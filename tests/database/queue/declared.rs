//! Error kinds and maximum ages that a channel declares, as operators' tools read them without the channel's code.

use std::time::Duration;

use postrider::internal::inspect::Counted;
use postrider::internal::{declared, inspect};
use postrider::queue::{self, Why};
use postrider::{Subsystem, SubsystemConfig};
use postrider_actors::laws::{Harness, wishes};
use postrider_actors::{ChannelPolicy, DeliveryId, ErrorKind, Outcome, Reason, Status};

use crate::queue::by_hand::name;
use crate::queue::harness::{Postgres, operator, postgres};
use crate::queue::scripted::{Script, channels};
use support::eventually;

const SOON: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

const DECLINED: ErrorKind = ErrorKind::new("card_declined", "the bank declined the card");
const CLOSED: ErrorKind = ErrorKind::new("account_closed", "the customer closed the account");
const IN_WORDS: &str = "the bank declined the card (card_declined)";

/// Attempts one delivery in a channel that declares both kinds, until it has `status`.
async fn attempted(postgres: &Postgres, outcome: Outcome, status: Status) -> DeliveryId {
    let script = Script::new(move |_| async move { outcome });
    let channels = channels(&script).with_policies(|policy| policy.with_max_age(HOUR).with_errors(&[DECLINED, CLOSED]));
    let id = postgres.record(wishes(1, None)).await[0];
    let subsystem = Subsystem::spawn(postgres.database.options(), channels, SubsystemConfig::default()).await.unwrap();
    eventually(SOON, "the outcome is recorded", async || {
        queue::get(&mut postgres.connect().await, id).await.unwrap().is_some_and(|row| row.status == status.as_str())
    })
    .await;
    subsystem.shut_down().await;
    id
}

async fn why(postgres: &Postgres, id: DeliveryId) -> Vec<Why> {
    queue::explain(&mut postgres.connect().await, id, &[]).await.unwrap().unwrap().1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_error_that_the_channel_declared_is_explained_in_its_words() {
    let postgres = postgres().await;
    let id = attempted(&postgres, Outcome::failed(Reason::declared(&DECLINED)), Status::Failed).await;
    let connection = &mut postgres.connect().await;
    assert_eq!(queue::get(connection, id).await.unwrap().unwrap().last_error.as_deref(), Some("card_declined"));
    let told = why(&postgres, id).await;
    assert!(matches!(&told[..], [Why::Failed(_, Some(error))] if error == IN_WORDS), "{told:?}");

    let filter = queue::Filter { error: Some(Reason::stored("card_declined").unwrap()), ..queue::Filter::default() };
    assert_eq!(inspect::count(connection, &filter).await.unwrap(), Counted { least: 1, more: false });
    assert_eq!(declared::error_kinds(connection).await.unwrap(), ["account_closed", "card_declined"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_channel_that_cancels_for_a_reason_of_its_own_is_not_taken_for_an_operator() {
    let postgres = postgres().await;
    let outcome = Outcome::Cancelled { reason: Reason::declared(&CLOSED) };
    let id = attempted(&postgres, outcome, Status::Cancelled).await;
    let told = why(&postgres, id).await;
    assert!(matches!(&told[..], [Why::Cancelled(_, Some(error))] if error.contains(CLOSED.meaning())), "{told:?}");

    let connection = &mut postgres.connect().await;
    let by = operator();
    queue::retry(connection, id, &by).await.unwrap();
    queue::cancel(connection, id, &by).await.unwrap();
    assert!(matches!(why(&postgres, id).await[..], [Why::Cancelled(_, None)]), "this time an operator cancelled it");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tools_without_the_program_go_by_the_maximum_age_that_it_declared() {
    let postgres = postgres().await;
    attempted(&postgres, Outcome::Succeeded, Status::Succeeded).await;
    let connection = &mut postgres.connect().await;
    let known = ["laws", "elsewhere"].map(|channel| ChannelPolicy::new(name(channel), 7 * HOUR));
    let policies = declared::policies(connection, &known).await.unwrap();
    let ages: Vec<_> = policies.iter().map(|policy| (policy.name.as_str(), policy.max_age)).collect();
    assert_eq!(ages, [("laws", HOUR), ("other", HOUR), ("elsewhere", 7 * HOUR)]);

    let waiting = postgres.record(wishes(1, None)).await[0];
    let told = why(&postgres, waiting).await;
    let row = queue::get(connection, waiting).await.unwrap().unwrap();
    assert!(told.contains(&Why::Expires(row.status_since + HOUR)), "{told:?}");
}
