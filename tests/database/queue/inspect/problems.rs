//! Tests the list of problems, held channels, and the attempts of the last week.

use std::time::Duration;

use postrider::identity::{NewClient, register_client};
use postrider::internal::diagnosis::read_status;
use postrider::internal::name_receivers;
use postrider::keys::signing::SigningAlgorithm;
use postrider::outbound::AddressPolicy;
use postrider::queue::{self, Operator, Problem, ProblemState, Waiting};
use postrider_actors::laws::{Harness, channel, wishes};
use postrider_actors::{ActorState, ChildId, Outcome, Queue, Reason, RecordOptions, ReplyCode, Search, Verdict};
use sqlx::PgConnection;

use crate::queue::by_hand::{LEASE, name};
use crate::queue::harness::{Postgres, postgres};
use crate::queue::scripted::{Script, patient, subsystem};

const MINUTE: Duration = Duration::from_secs(60);

async fn record(connection: &mut PgConnection, owner: &str, key: Option<&str>) {
    let insert = "select postrider.enqueue('laws', $1, 'https://a.example', '{}', ordering_key => $2)";
    sqlx::query(insert).bind(owner).bind(key).execute(connection).await.unwrap();
}

/// Ends every attempt that can be made now in this way.
async fn end_all(postgres: &Postgres, verdict: Verdict) {
    let leases = postgres.queue.claim(&name("laws"), 500.try_into().unwrap(), LEASE, Search::All).await.unwrap();
    let ended: Vec<_> = leases.iter().map(|lease| lease.ended(verdict)).collect();
    postgres.queue.record(&channel(), &ended, RecordOptions::default()).await.unwrap();
}

fn retry(reason: Reason) -> Verdict {
    Verdict::Retry { reason, wait: MINUTE, owner_waits: None }
}

async fn problems(postgres: &Postgres) -> Vec<Problem> {
    queue::problems(&mut postgres.connect().await).await.unwrap()
}

async fn declared() -> Postgres {
    let postgres = postgres().await;
    let declare =
        "insert into postrider.channels (name, max_age, errors, declared_at) values ('laws', '1 hour', '{}', now())";
    let serve = r#"insert into postrider.replicas values ('a', '1', '{"laws": {}}', now(), 'infinity')"#;
    for statement in [declare, serve] {
        sqlx::query(statement).execute(&mut postgres.connect().await).await.unwrap();
    }
    postgres
}

#[tokio::test]
async fn each_receiver_that_accepts_nothing_is_a_problem_until_it_accepts() {
    let postgres = declared().await;
    let mut connection = postgres.connect().await;
    assert_eq!(problems(&postgres).await, []);
    for (owner, key) in
        [("shop", None), ("shop", None), ("wiki", Some("key")), ("wiki", Some("key")), ("wiki", Some("key"))]
    {
        record(&mut connection, owner, key).await;
    }
    assert_eq!(problems(&postgres).await, [], "waiting alone is no problem");
    end_all(&postgres, retry(Reason::Connection)).await;
    postgres.let_pass(2 * MINUTE).await;
    let found = problems(&postgres).await;
    let told: Vec<_> = found
        .iter()
        .map(|one| {
            (one.state, one.owner.as_deref().unwrap(), one.error.as_deref().unwrap(), one.deliveries, one.blocked)
        })
        .collect();
    assert_eq!(
        told,
        [(ProblemState::Retrying, "wiki", "connection", 1, 2), (ProblemState::Retrying, "shop", "connection", 2, 0)]
    );
    assert!(found[0].cause.contains("could not be reached"), "{}", found[0].cause);

    end_all(&postgres, Verdict::Failed { reason: Reason::Code(ReplyCode::new(400).unwrap()) }).await;
    let failed = problems(&postgres).await;
    assert!(
        failed.iter().all(|one| one.state == ProblemState::Failed && one.error.as_deref() == Some("400")),
        "{failed:?}"
    );
    assert_eq!(failed[0].blocked, 2);
    let by = Operator::new("kim").unwrap();
    let all =
        queue::select(&mut connection, &queue::Filter::default(), &postrider_actors::Status::ALL, 10).await.unwrap();
    queue::retry_all(&mut connection, &all.ids, all.at, &by).await.unwrap();
    for _ in 0..3 {
        end_all(&postgres, Verdict::Succeeded).await;
    }
    assert_eq!(problems(&postgres).await, []);
}

/// A relay that refuses a login fails the mail of everybody: one problem, not thousands.
#[tokio::test]
async fn many_receivers_with_the_same_error_are_one_problem() {
    let postgres = declared().await;
    let mut connection = postgres.connect().await;
    for number in 0..40 {
        record(&mut connection, &format!("account {number}"), None).await;
    }
    end_all(&postgres, retry(Reason::Code(ReplyCode::new(535).unwrap()))).await;
    record(&mut connection, "shop", None).await;
    end_all(&postgres, retry(Reason::Tls)).await;
    let found = problems(&postgres).await;
    let told: Vec<_> = found.iter().map(|one| (one.owner.as_deref(), one.deliveries)).collect();
    assert_eq!(told, [(None, 40), (Some("shop"), 1)]);
    for (owner, errors) in [("account 39", &["535"][..]), ("shop", &["tls"]), ("healthy", &[])] {
        let own = read_status(&mut connection, Some("laws"), Some(owner)).await.unwrap().problems;
        assert_eq!(own.iter().map(|one| one.error.as_deref().unwrap()).collect::<Vec<_>>(), errors, "{owner}");
        assert!(own.iter().all(|one| one.deliveries == 1), "{own:?}");
    }

    // Once the relay is fixed, the retries go out. A delivery that was delayed on purpose still waits.
    sqlx::query("select postrider.enqueue('laws', 'later', 'https://a.example', '{}', delay => '30 minutes')")
        .execute(&mut connection)
        .await
        .unwrap();
    let (by, error) = (Operator::new("kim").unwrap(), "535".parse().ok());
    let sent = queue::make_all_due(&mut connection, &name("laws"), None, Waiting::Retries(error), &by).await.unwrap();
    assert_eq!(sent, 40);
    assert_eq!(support::operator_actions(&mut connection).await[0], "kim made 40 deliveries in laws due");
}

#[tokio::test]
async fn a_deferral_is_no_problem_and_receivers_have_names() {
    let postgres = declared().await;
    let mut connection = postgres.connect().await;
    record(&mut connection, "shop", None).await;
    end_all(&postgres, Verdict::Defer { reason: Reason::Database, wait: MINUTE }).await;
    assert_eq!(problems(&postgres).await, []);

    let (session_required, algorithm) = (false, SigningAlgorithm::Es256);
    let client = NewClient { id: "shop", name: "The shop", backchannel_logout_uri: None, session_required, algorithm };
    register_client(&mut connection, &client, &AddressPolicy::default()).await.unwrap();
    postgres.let_pass(MINUTE).await;
    end_all(&postgres, retry(Reason::Timeout)).await;
    sqlx::query("update postrider.deliveries set channel = 'backchannel_logout'")
        .execute(&mut connection)
        .await
        .unwrap();
    let mut found = problems(&postgres).await;
    name_receivers(&mut connection, &mut found).await.unwrap();
    assert_eq!(found[0].receiver.as_deref(), Some("The shop"));
}

#[tokio::test]
async fn a_retry_has_no_next_attempt_while_an_operator_holds_its_owner() {
    let postgres = declared().await;
    let mut connection = postgres.connect().await;
    record(&mut connection, "shop", None).await;
    let retry = Verdict::Retry { reason: Reason::Timeout, wait: MINUTE, owner_waits: None };
    let _ = postgres.end(&postgres.claim("laws").await[0], retry).await;
    assert!(problems(&postgres).await[0].next_attempt.is_some());
    queue::hold(&mut connection, &name("laws"), "shop", &Operator::new("kim").unwrap()).await.unwrap();
    let told: Vec<_> =
        problems(&postgres).await.iter().map(|one| (one.state, one.deliveries, one.next_attempt)).collect();
    assert_eq!(told, [(ProblemState::Held, 1, None)], "the hold alone counts it");
}

#[tokio::test]
async fn nothing_of_a_held_channel_is_sent_or_grows_older() {
    let postgres = declared().await;
    let mut connection = postgres.connect().await;
    let by = Operator::new("kim").unwrap();
    record(&mut connection, "shop", None).await;
    assert!(queue::hold_channel(&mut connection, &name("laws"), &by).await.unwrap());
    assert!(!queue::hold_channel(&mut connection, &name("laws"), &by).await.unwrap(), "it is held already");
    let claim = async || postgres.queue.claim(&name("laws"), 10.try_into().unwrap(), LEASE, Search::All).await.unwrap();
    assert_eq!(claim().await, []);
    postgres.let_pass(2 * Duration::from_secs(3600)).await;
    assert_eq!(claim().await, []);
    let found = problems(&postgres).await;
    assert_eq!((found[0].state, found[0].owner.as_deref(), found[0].deliveries), (ProblemState::Held, None, 1));

    assert!(queue::release_channel(&mut connection, &name("laws"), &by).await.unwrap());
    let leases = claim().await;
    assert!(leases[0].age < MINUTE, "its maximum age starts over: {:?}", leases[0].age);
    assert_eq!(problems(&postgres).await, []);
}

#[tokio::test]
async fn a_delivery_that_stays_due_is_a_problem_whatever_keeps_it_waiting() {
    let postgres = declared().await;
    let mut connection = postgres.connect().await;
    for _ in 0..3 {
        record(&mut connection, "slow", Some("key")).await;
    }
    let under_way = postgres.queue.claim(&name("laws"), 1.try_into().unwrap(), 10 * MINUTE, Search::All).await.unwrap();
    assert_eq!(under_way.len(), 1);
    record(&mut connection, "crowded out", None).await;
    record(&mut connection, "held", None).await;
    queue::hold(&mut connection, &name("laws"), "held", &Operator::new("kim").unwrap()).await.unwrap();
    let later = "select postrider.enqueue('laws', 'later', 'https://a.example', '{}', delay => '30 minutes')";
    sqlx::query(later).execute(&mut connection).await.unwrap();
    let told = async || {
        let mut found = problems(&postgres).await;
        found.retain(|one| one.state != ProblemState::Held);
        found.into_iter().map(|one| (one.state, one.owner, one.deliveries)).collect::<Vec<_>>()
    };
    assert_eq!(told().await, []);

    postgres.let_pass(MINUTE).await;
    let late = |owner: &str, deliveries| (ProblemState::Late, Some(owner.to_owned()), deliveries);
    assert_eq!(told().await, [late("slow", 2), late("crowded out", 1)]);
    let dies = "update postrider.replicas set seen_at = now() - interval '16 seconds'";
    sqlx::query(dies).execute(&mut connection).await.unwrap();
    assert_eq!(told().await, [(ProblemState::Unserved, None, 3)]);
}

#[tokio::test]
async fn a_small_problem_beside_a_backlog_is_found_with_few_reads() {
    let explained = crate::queue::query_plans::explained(declared().await);
    let fill = "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status, last_error, status_since, due_at, ready_at)
                select postrider.new_id(), gen_random_uuid(), 'laws', coalesce(owner, n::text), 'd', '{}', status, error, t, t, t
                  from (values ('small', 'failed', '404', 2, now() - interval '2 hours'), ('large', 'failed', '404', 10100, now() - interval '1 hour'),
                               (null, 'pending', null, 12000, now() - interval '1 hour')) v (owner, status, error, count, t),
                       generate_series(1, count) n";
    sqlx::raw_sql(fill).execute(explained.postgres.database.pool()).await.unwrap();
    let found = queue::problems(&mut explained.queue.pool().acquire().await.unwrap()).await.unwrap();
    let mut counts: Vec<_> = found.iter().map(|one| format!("{:?} {}", one.owner, one.count())).collect();
    counts.sort();
    assert_eq!(counts, ["None 10,000+", "Some(\"large\") 10,000+", "Some(\"small\") 2+"]);
    let buffers = crate::queue::claim::backlog::pages_of(&explained.plans.take());
    assert!((100..5_000).contains(&buffers), "{buffers} buffers");
}

#[tokio::test]
async fn a_week_of_replaced_deliveries_costs_few_reads() {
    let explained = crate::queue::query_plans::explained(declared().await);
    record(&mut explained.postgres.connect().await, "provider", None).await;
    let fill = "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status,
                                                  last_error, status_since)
                select postrider.new_id(), gen_random_uuid(), 'laws', 'provider', 'd', '{}',
                       case n when 30000 then 'succeeded' else 'cancelled' end,
                       case when n < 30000 then 'superseded' end, now() - n * interval '20 s'
                  from generate_series(1, 30000) n";
    for statement in [fill, "analyze postrider.deliveries"] {
        sqlx::raw_sql(statement).execute(explained.postgres.database.pool()).await.unwrap();
        queue::problems(&mut explained.queue.pool().acquire().await.unwrap()).await.unwrap();
        let buffers = crate::queue::claim::backlog::pages_of(&explained.plans.take());
        assert!((40..500).contains(&buffers), "{buffers} buffers");
    }
}

#[tokio::test]
async fn a_slow_count_is_no_unreachable_database() {
    let (postgres, script) = (postgres().await, Script::new(|_| async { Outcome::Succeeded }));
    let mut config = patient();
    (config.engine.gauge_interval, config.engine.queue_timeout) = (Duration::from_millis(50), Duration::from_secs(2));
    let subsystem = subsystem(&postgres, &script, config).await;
    // Only the count writes to this table, after an attempt.
    let mut lock = postgres.database.pool().begin().await.unwrap();
    sqlx::raw_sql("lock postrider.channel_activity").execute(&mut *lock).await.unwrap();
    let has_count = || subsystem.health().tree.channels[0].pending.is_some();
    support::eventually(MINUTE, "the first count", async || has_count()).await;
    // A count without a new attempt would succeed again, and could do so between two looks.
    support::eventually(MINUTE, "a count is given up", async || {
        postgres.record(wishes(1, None)).await;
        !has_count()
    })
    .await;
    // Only the gauge actor is judged, because on a busy machine a claim can exceed this timeout too.
    assert_eq!(subsystem.health().tree.actor(&ChildId::Gauge).unwrap().state, ActorState::Running);
    support::eventually(MINUTE, "all is well", async || subsystem.health().tree.is_well()).await;
}
