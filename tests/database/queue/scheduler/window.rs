//! Tests the default limits of the built-in channels with the whole actor tree.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use postrider::{Subsystem, SubsystemConfig};
use postrider_actors::{Backoff, ChildId, EngineConfig, Outcome, Reason, SenderIndex};
use tokio::sync::Semaphore;

use crate::queue::by_hand::{delivery, name, ordered};
use crate::queue::harness::{Postgres, postgres};
use crate::queue::scripted::{Script, channels, patient};
use support::eventually;

const SOON: Duration = Duration::from_secs(60);

/// The owner `healthy` answers at once. All others answer only when the test lets them.
struct WindowFixture {
    postgres: Postgres,
    script: Script,
    answers: Arc<Semaphore>,
    subsystem: Subsystem,
}

impl WindowFixture {
    async fn start(slots_per_sender: usize, owners: usize, each: usize, answer: Outcome) -> Self {
        let (postgres, answers) = (postgres().await, Arc::new(Semaphore::new(0)));
        postgres
            .ask("laws", (0..owners * each).map(|n| delivery(&format!("{}", n % owners), "subject")).collect())
            .await;
        let gate = Arc::clone(&answers);
        let script = Script::new(move |lease| {
            let gate = Arc::clone(&gate);
            async move {
                if lease.delivery.owner == "healthy" {
                    return Outcome::Succeeded;
                }
                let _ = gate.acquire().await.map(|permit| permit.forget());
                answer
            }
        });
        let (slots, long) = (slots_per_sender.try_into().unwrap(), Duration::from_secs(45));
        let channels = channels(&script)
            .with_policies(|policy| policy.with_adaptive_limits(true).with_default_slots_per_sender(slots));
        let backoff = Backoff { first: long, cap: long };
        let engine = EngineConfig { backoff, ..patient().engine };
        let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
        let subsystem = Subsystem::spawn(postgres.database.options(), channels, config).await.unwrap();
        Self { postgres, script, answers, subsystem }
    }

    /// Lets `answers` attempts end, and checks that `expected` are under way after a healthy owner was served beside them.
    async fn has_under_way(&self, answers: usize, expected: i64) {
        self.answers.add_permits(answers);
        let count = "select count(*) from postrider.deliveries where claim_token is not null and owner <> 'healthy'";
        let count =
            async || sqlx::query_scalar::<_, i64>(count).fetch_one(self.postgres.database.pool()).await.unwrap();
        let is_reached = async || self.answers.available_permits() == 0 && count().await == expected;
        eventually(SOON, &format!("{expected} under way"), is_reached).await;
        let healthy = self.postgres.ask("laws", vec![delivery("healthy", "subject")]).await[0];
        eventually(SOON, "the healthy owner is served", async || self.script.sent(healthy) == 1).await;
        eventually(SOON, &format!("still {expected} under way"), is_reached).await;
    }

    async fn kill_the_senders_after(&self, attempts: usize) {
        eventually(SOON, "the attempts have begun", async || self.script.log().len() == attempts).await;
        for index in SenderIndex::BOTH {
            self.subsystem.kill(&ChildId::Sender(name("laws"), index));
        }
    }

    async fn end(self) {
        self.answers.close();
        self.subsystem.shut_down().await;
    }
}

#[tokio::test]
async fn a_receiver_starts_with_four_attempts_and_gets_up_to_64_while_it_answers_well() {
    // These slots leave no room for an extension, which would depend on the time that each answer takes.
    let site = WindowFixture::start(64, 1, 600, Outcome::Succeeded).await;
    for (answers, under_way) in [(0, 4), (4, 8), (400, 64)] {
        site.has_under_way(answers, under_way).await;
    }
    site.end().await;
}

#[tokio::test]
async fn a_receiver_whose_latency_stays_flat_gets_more_than_64_attempts_and_loses_none_that_it_refuses_there() {
    let postgres = postgres().await;
    let in_flight = Arc::new(AtomicUsize::new(0));
    let peak = Arc::new(AtomicUsize::new(0));
    let seen_peak = Arc::clone(&peak);
    let script = Script::new(move |_| {
        let in_flight = Arc::clone(&in_flight);
        let at_once = in_flight.fetch_add(1, Ordering::Relaxed) + 1;
        seen_peak.fetch_max(at_once, Ordering::Relaxed);
        async move {
            tokio::time::sleep(Duration::from_millis(150)).await;
            in_flight.fetch_sub(1, Ordering::Relaxed);
            if at_once > 64 { postrider::host::testing::answer(403) } else { Outcome::Succeeded }
        }
    });

    let slots = 384.try_into().unwrap();
    let channels = channels(&script)
        .with_policies(|policy| policy.with_adaptive_limits(true).with_default_slots_per_sender(slots));
    let config = SubsystemConfig { engine: patient().engine, ..SubsystemConfig::default() };
    let subsystem = Subsystem::spawn(postgres.database.options(), channels, config).await.unwrap();

    // The backlog never ends, so a busy machine only takes longer until one round is as quick as the best before it.
    let mut asked = 0;
    eventually(SOON, "over 64 attempts are in flight", async || {
        if asked < script.log().len() + 300 {
            asked += postgres.ask("laws", vec![delivery("roomy", "subject"); 300]).await.len();
        }
        peak.load(Ordering::Relaxed) > 64
    })
    .await;
    subsystem.shut_down().await;

    let refused = "select distinct status from postrider.deliveries where history::text like '%403%'";
    let statuses: Vec<String> = sqlx::query_scalar(refused).fetch_all(postgres.database.pool()).await.unwrap();
    assert!(!statuses.is_empty() && !statuses.contains(&"failed".to_owned()), "{statuses:?}");
}

#[tokio::test]
async fn refusals_beside_the_load_of_another_replica_are_retried_also_after_a_restart_until_a_message_is_accepted() {
    let postgres = postgres().await;
    let pool = postgres.database.pool();
    let is_banned = Arc::new(AtomicBool::new(true));
    let ban = Arc::clone(&is_banned);
    let script = Script::new(move |lease| {
        let is_refused = lease.delivery.owner != "roomy" || ban.load(Ordering::Relaxed);
        async move { if is_refused { postrider::host::testing::answer(403) } else { Outcome::Succeeded } }
    });
    let start = async || {
        let channels = channels(&script).with_policies(|policy| policy.with_adaptive_limits(true));
        let config = SubsystemConfig { engine: patient().engine, ..SubsystemConfig::default() };
        Subsystem::spawn(postgres.database.options(), channels, config).await.unwrap()
    };
    let status_after_an_attempt = async |owner| {
        let id = postgres.ask("laws", vec![delivery(owner, "subject")]).await[0].as_uuid();
        let read =
            "select status from postrider.deliveries where id = $1 and (last_error is not null or status <> 'pending')";
        let status = async || sqlx::query_scalar::<_, String>(read).bind(id).fetch_optional(pool).await.unwrap();
        eventually(SOON, "the attempt has ended", async || status().await.is_some()).await;
        status().await.unwrap()
    };

    // Another replica has a full window in flight.
    postgres.ask("laws", vec![delivery("roomy", "subject"); 64]).await;
    let lease = "update postrider.deliveries set claim_token = gen_random_uuid(), due_at = now() + interval '1 h'";
    sqlx::query(lease).execute(pool).await.unwrap();
    let subsystem = start().await;
    assert_eq!(status_after_an_attempt("roomy").await, "pending");
    assert_eq!(status_after_an_attempt("another").await, "failed");
    subsystem.shut_down().await;

    // Only the retried delivery still shows the ban.
    sqlx::query("delete from postrider.deliveries where attempt = 0").execute(pool).await.unwrap();
    let subsystem = start().await;
    assert_eq!(status_after_an_attempt("roomy").await, "pending");

    is_banned.store(false, Ordering::Relaxed);
    assert_eq!(status_after_an_attempt("roomy").await, "succeeded");
    is_banned.store(true, Ordering::Relaxed);
    assert_eq!(status_after_an_attempt("roomy").await, "failed");
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_receiver_that_is_overloaded_falls_back_to_one_attempt() {
    let site = WindowFixture::start(96, 1, 20, postrider::host::testing::answer(503)).await;
    for (answers, under_way) in [(0, 4), (4, 2), (2, 1)] {
        site.has_under_way(answers, under_way).await;
    }
    site.end().await;
}

#[tokio::test]
async fn receivers_that_timed_out_once_share_a_quarter_of_the_slots() {
    let site = WindowFixture::start(8, 40, 10, Outcome::retry(Reason::Timeout)).await;
    site.has_under_way(150, 4).await;
    site.end().await;
}

#[tokio::test]
async fn slow_receivers_with_backlogs_leave_slots_free() {
    let site = WindowFixture::start(8, 5, 10, Outcome::Succeeded).await;
    site.has_under_way(0, 14).await;
    site.end().await;
}

#[tokio::test]
async fn a_dead_senders_deliveries_go_before_the_backlog_and_in_a_window_of_the_same_size() {
    let site = WindowFixture::start(96, 1, 4, Outcome::Succeeded).await;
    site.postgres.ask("laws", (0..300).map(|_| delivery("0", "subject")).collect()).await;
    site.kill_the_senders_after(4).await;
    eventually(SOON, "the window is full again", async || site.script.log().len() == 8).await;
    assert!(site.script.log()[4..].iter().all(|(_, attempt)| *attempt == 2), "{:?}", site.script.log());
    site.end().await;
}

#[tokio::test]
async fn keys_that_wait_after_a_senders_death_leave_the_window_to_other_keys() {
    let site = WindowFixture::start(96, 0, 0, Outcome::Succeeded).await;
    let ids = site.postgres.ask("laws", (0..8).map(|key| ordered(&key.to_string())).collect()).await;
    site.kill_the_senders_after(4).await;
    eventually(SOON, "the other keys are sent", async || ids.iter().all(|id| site.script.sent(*id) == 1)).await;
}

#[tokio::test]
async fn successes_free_their_slots_before_one_statement_records_them_and_a_shutdown_loses_none() {
    let site = WindowFixture::start(1, 0, 0, Outcome::Succeeded).await;
    let number =
        async |query| sqlx::query_scalar::<_, i64>(query).fetch_one(site.postgres.database.pool()).await.unwrap();
    let largest = "select coalesce(max(n), 0)
                     from (select count(*) from postrider.deliveries where status = 'succeeded' group by status_since) s (n)";
    let mut asked = 0;
    eventually(SOON, "one statement records more outcomes than there are slots", async || {
        asked += site.postgres.ask("laws", vec![delivery("healthy", "subject"); 10]).await.len();
        number(largest).await > 2
    })
    .await;
    eventually(SOON, "all are sent", async || site.script.log().len() == asked).await;
    site.subsystem.shut_down().await;
    assert_eq!(number("select count(*) from postrider.deliveries where status <> 'succeeded'").await, 0);
}
