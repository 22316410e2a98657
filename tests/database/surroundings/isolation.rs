//! Hosts whose transactions are stricter than READ COMMITTED.

use postrider::{Recorded, Recorder, Subsystem, SubsystemConfig};
use sqlx::{AssertSqlSafe, Connection, PgConnection};

use crate::surroundings::job::{Letter, Letters, TIMEOUT, Written, greetings, status};
use support::eventually;

/// Records an event with the retry that docs/sql.md describes.
async fn record(
    host: &mut PgConnection,
    begin: &str,
    recorder: &Recorder,
    letter: &Letter,
) -> Result<Recorded, postrider::RecordError> {
    loop {
        let mut transaction = host.begin_with(AssertSqlSafe(begin.to_owned())).await?;
        let recorded = async {
            let recorded = recorder.record(&mut transaction, &Written(vec![letter.clone()])).await?;
            transaction.commit().await?;
            Ok(recorded)
        };
        match recorded.await {
            Err(error) if must_be_tried_again(&error) => continue,
            done => return done,
        }
    }
}

fn must_be_tried_again(error: &postrider::RecordError) -> bool {
    let postrider::RecordError::Database(error) = error else { return false };
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == "40001")
}

async fn a_key_that_is_delivered_meanwhile(level: &str) {
    let database = support::database().await;
    greetings(&mut database.connect().await).await;
    let letters = Letters::default();
    let (mut host, begin) = (database.connect().await, format!("begin isolation level {level}"));

    // The snapshot must be older than the first delivery's success. Actors find a committed delivery without a wake-up, so
    // they start after the snapshot.
    let without_actors = Recorder::new(letters.channels());
    let first = record(&mut host, &begin, &without_actors, &Letter::ordered("first", "key")).await.unwrap();
    let (id, mut other) = (first.deliveries[0], database.connect().await);
    let mut transaction = host.begin_with(AssertSqlSafe(begin.clone())).await.unwrap();
    sqlx::query("select 1 from greetings").execute(&mut *transaction).await.unwrap();
    let subsystem = Subsystem::spawn(database.options(), letters.channels(), SubsystemConfig::default()).await.unwrap();
    let recorder = subsystem.recorder();
    eventually(TIMEOUT, "it is delivered", async || status(&mut other, id).await == "succeeded").await;
    let conflict = recorder.record(&mut transaction, &Written(vec![Letter::ordered("lost", "key")])).await.unwrap_err();
    assert!(must_be_tried_again(&conflict), "{conflict:?}");
    transaction.rollback().await.unwrap();

    let mut expected = vec!["dear first".to_owned()];
    for number in 0..50 {
        let letter = Letter::ordered(&number.to_string(), "key");
        record(&mut host, &begin, &recorder, &letter).await.unwrap().committed();
        expected.push(format!("dear {number}"));
    }
    eventually(TIMEOUT, "all arrive", async || letters.arrived().len() == expected.len()).await;
    assert_eq!(letters.arrived(), expected);
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_host_at_repeatable_read_records_to_a_busy_key_when_it_tries_again() {
    a_key_that_is_delivered_meanwhile("repeatable read").await;
}

#[tokio::test]
async fn a_host_at_serializable_records_to_a_busy_key_when_it_tries_again() {
    a_key_that_is_delivered_meanwhile("serializable").await;
}
