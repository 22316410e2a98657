//! An effect that fails, in whatever way, does not affect the other outcomes of its batch.

use std::time::Duration;

use postrider::queue::Effect;
use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::{Ended, Queue, RecordOptions, Search, Settled, Status, Verdict};

use crate::queue::harness::{Postgres, postgres};
use support::program::run;
use support::{eventually, sized};

fn running(statement: &'static str) -> Effect {
    Effect::new(move |connection| {
        Box::pin(async move {
            sqlx::query(statement).execute(connection).await?;
            Ok(())
        })
    })
}

/// Claims three deliveries and records them together, the middle one with `effect`.
async fn record_around(postgres: &Postgres, effect: Effect) -> Vec<Settled> {
    postgres.record(wishes(3, None)).await;
    let slots = 3.try_into().unwrap();
    let leases = postgres.queue.claim(&channel().name, slots, Duration::from_secs(60), Search::All).await.unwrap();
    let mut ended: Vec<Ended<Effect>> = leases.iter().map(|lease| lease.ended(Verdict::Succeeded)).collect();
    ended[1].effect = Some(effect);
    let channel = channel();
    let recording = postgres.queue.record(&channel, &ended, RecordOptions::default());
    let recorded =
        tokio::time::timeout(Duration::from_secs(sized(50, 4)), recording).await.expect("is recorded in time");
    recorded.unwrap().settled
}

const ALONE: [Settled; 3] =
    [Settled::Recorded(Status::Succeeded), Settled::EffectFailed, Settled::Recorded(Status::Succeeded)];

#[tokio::test]
async fn an_effect_that_is_refused_at_the_commit_fails_alone() {
    let postgres = postgres().await;
    let deferred =
        "create table once (n integer, unique (n) deferrable initially deferred); insert into once values (1)";
    sqlx::raw_sql(deferred).execute(postgres.database.pool()).await.unwrap();
    assert_eq!(record_around(&postgres, running("insert into once values (1)")).await, ALONE);
}

/// The effect is applied once the lock is released. The delivery is not sent again.
#[tokio::test]
async fn an_effect_that_waits_for_a_hosts_lock_waits_alone_and_is_applied_once() {
    let postgres = postgres().await;
    let table = "create table held (n integer); insert into held values (1)";
    sqlx::raw_sql(table).execute(postgres.database.pool()).await.unwrap();
    let mut host = postgres.database.pool().begin().await.unwrap();
    sqlx::query("update held set n = 2").execute(&mut *host).await.unwrap();
    let waits = [ALONE[0], Settled::Unrecorded, ALONE[2]];
    assert_eq!(record_around(&postgres, running("update held set n = n + 10")).await, waits);
    host.rollback().await.unwrap();
    eventually(Duration::from_secs(60), "it is applied", async || {
        let done =
            "select (select n from held), (select count(*) from postrider.deliveries where status = 'succeeded')";
        sqlx::query_as::<_, (i32, i64)>(done).fetch_one(postgres.database.pool()).await.unwrap() == (11, 3)
    })
    .await;
}

/// If a statement of a transaction has failed, PostgreSQL answers its COMMIT with a rollback and no error.
#[tokio::test]
async fn an_effect_that_swallows_the_error_of_a_statement_has_failed() {
    let postgres = postgres().await;
    let swallowing = Effect::new(|connection| {
        Box::pin(async move {
            sqlx::query("insert into marks default values").execute(&mut *connection).await?;
            let _ = sqlx::query("select from nowhere").execute(connection).await;
            Ok(())
        })
    });
    assert_eq!(record_around(&postgres, swallowing).await, ALONE);
    assert_eq!(postgres.marks().await, 0);
}

/// The effect sends plain SQL, so sqlx cannot know that it ends a transaction.
#[tokio::test]
async fn an_effect_that_ends_the_transaction_it_runs_in_has_failed_and_stored_nothing() {
    let postgres = postgres().await;
    for end in ["commit", "rollback"] {
        let ending = Effect::new(move |connection| {
            Box::pin(async move {
                sqlx::query("insert into marks default values").execute(&mut *connection).await?;
                sqlx::raw_sql(end).execute(connection).await?;
                Ok(())
            })
        });
        assert_eq!(record_around(&postgres, ending).await, ALONE, "{end}");
    }
    assert_eq!(postgres.marks().await, 0);
}

/// Health needs the error. But it would hide the recorded outcomes, which the caller would then count as lost leases.
#[tokio::test]
async fn an_effect_that_loses_its_connection_fails_the_call_only_if_nothing_was_recorded() {
    let postgres = postgres().await;
    let effect = running("select pg_terminate_backend(pg_backend_pid())");
    assert_eq!(record_around(&postgres, effect.clone()).await, [ALONE[0], Settled::Unrecorded, ALONE[2]]);

    postgres.record(wishes(1, None)).await;
    let slots = 1.try_into().unwrap();
    let leases = postgres.queue.claim(&channel().name, slots, Duration::from_secs(60), Search::All).await.unwrap();
    let mut ended = leases[0].ended(Verdict::Succeeded);
    ended.effect = Some(effect);
    assert!(postgres.queue.record(&channel(), &[ended], RecordOptions::default()).await.is_err());
}

#[tokio::test]
async fn an_effect_that_takes_too_long_fails_alone_and_in_time() {
    let postgres = postgres().await;
    assert_eq!(record_around(&postgres, running("select pg_sleep(3600)")).await, ALONE);
}

#[tokio::test]
async fn the_summary_and_the_explanation_name_an_effect_that_fails() {
    let postgres = postgres().await;
    assert_eq!(record_around(&postgres, running("select from nowhere")).await, ALONE);
    let pending = "update postrider.deliveries set due_at = now() + interval '1 hour' where status = 'pending' returning id::text";
    let id: String = sqlx::query_scalar(pending).fetch_one(postgres.database.pool()).await.unwrap();
    let url = postgres.database.url();
    let ask = async |words: &[&str]| run(&[&["deliveries"], words, &["--database-url", &url]].concat()).await.stdout;
    let summary = ask(&["summary"]).await;
    assert!(summary.contains("fix the effect") && !summary.contains("make-due"), "{summary}");
    let explanation = ask(&["explain", &id]).await;
    assert!(explanation.contains("effect fails") && explanation.contains("The next attempt is"), "{explanation}");
    assert!(ask(&["list", "--error", "effect_failed"]).await.contains(&id));
}
