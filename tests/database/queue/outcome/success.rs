//! `success.sql` stores what `outcome.sql` would, and each batch is one of the two.

use postrider_actors::laws::channel;
use postrider_actors::{Queue, RecordOptions, Search, Settled, Status, Verdict};
use serde_json::Value;
use sqlx::{AssertSqlSafe, PgPool};

use crate::queue::by_hand::{DOWN, LEASE, delivery, ordered};
use crate::queue::harness::postgres;
use crate::queue::query_plans::explained;

const SUCCESS_SQL: &str = include_str!("../../../../src/queue/outcome/success.sql");
const OUTCOME_SQL: &str = include_str!("../../../../src/queue/outcome/outcome.sql");

/// 256 leased mails and their outcomes. Each bit of `n` stands for one trait, so all combinations occur.
const LEASED_MAILS: &str = r"
    create table public.outcomes as
    select n, gen_random_uuid() as token, n as took, case when n & 1 > 0 then 250 end::smallint as code,
           case when n & 1 > 0 then 'smtp://relay' || n end as relay,
           case when n & 1 > 0 then 'id' || n end as message_id,
           (case when n & 2 > 0
                 then postrider.send_mail(array[n || '@rcpt.example'],
                                          sealed => '\x01'::bytea || repeat('x', 100 + (n & 4) * 1000)::bytea)
                 else postrider.send_mail(array[n || '@rcpt.example'], 'Hello', 'Text') end)[1] as id
      from generate_series(0, 255) n;
    update postrider.deliveries d
       set claim_token = case when n & 8 > 0 then gen_random_uuid() else o.token end,
           due_at = now() + interval '1 min', attempt = 1 + n % 3, lapsed_leases = n % 3,
           parked = n & 16 > 0,
           last_error = case when n & 32 > 0 then 'timeout' end,
           history = case when n & 64 > 0 then array_fill('1 0 5 retried replica timeout'::text, array[1 + n % 20]) end,
           earliest_retry_at = case when n & 128 > 0 then now() end,
           regular_retry_at = case when n & 128 > 0 then now() end
      from public.outcomes o
     where o.id = d.id;
    create view public.columns as
    select array_agg(id order by n) as ids, array_agg(token order by n) as tokens, array_agg(took order by n) as took,
           array_agg(code order by n) as codes, array_agg(relay order by n) as relays,
           array_agg(message_id order by n) as message_ids
      from public.outcomes";

/// Runs a statement with these arguments, and rolls it back. Returns how many outcomes it wrote, and all that it left.
async fn stored_by(pool: &PgPool, statement: &str, arguments: &[&str]) -> (u64, Vec<Value>) {
    let mut statement = statement.to_owned();
    for (index, argument) in arguments.iter().enumerate().rev() {
        statement = statement.replace(&format!("${}", index + 1), &format!("(select {argument} from public.columns)"));
    }

    let mut transaction = pool.begin().await.unwrap();
    let written = sqlx::query(AssertSqlSafe(statement)).execute(&mut *transaction).await.unwrap().rows_affected();
    // The times of the two runs differ, so it compares only whether a time is new.
    let stored = "
        select to_jsonb(d) || jsonb_build_object(
                   'status_since', d.status_since >= now(), 'erased_at', d.erased_at >= now(),
                   'history', regexp_replace(d.history::text, '[0-9]{13}', 'now'),
                   'body', (select md5(b.content) from postrider.bodies b where b.id = d.event_id),
                   'lock_timeout', current_setting('lock_timeout'))
          from postrider.deliveries d
         order by d.id";
    let rows = sqlx::query_scalar(stored).fetch_all(&mut *transaction).await.unwrap();
    transaction.rollback().await.unwrap();
    (written, rows)
}

#[tokio::test]
async fn both_statements_store_the_same_for_a_success_whatever_came_before_it() {
    let postgres = postgres().await;
    let pool = postgres.database.pool();
    sqlx::raw_sql(LEASED_MAILS).execute(pool).await.unwrap();

    let short = ["ids", "tokens", "took", "codes", "relays", "message_ids", "'replica'"];
    let (names, waits) = ("array_fill('succeeded'::text, '{256}')", "array_fill(interval '0', '{256}')");
    let (errors, least_waits) = ("array[]::text[]", "array[]::interval[]");
    let full = [&short[..], &[names, waits, errors, least_waits, "interval '1 day'"]].concat();
    let (written, rows) = stored_by(pool, &SUCCESS_SQL.replace("{for_mail}", "true"), &short).await;
    let (expected_written, expected_rows) = stored_by(pool, OUTCOME_SQL, &full).await;

    assert_eq!([written, expected_written], [128; 2], "the other half has lost its lease");
    assert_eq!(rows.iter().filter(|row| row["erased_at"] == true).count(), 128);
    for (row, expected) in rows.iter().zip(&expected_rows) {
        assert_eq!(row, expected);
    }
}

#[tokio::test]
async fn a_batch_is_one_statement_and_the_short_one_if_it_has_only_successes() {
    let explained = explained(postgres().await);
    let plain = || delivery("owner", "subject");
    for (second, verdict, status, is_short) in [
        (plain(), Verdict::Succeeded, Status::Succeeded, true),
        (plain(), DOWN, Status::Failed, false),
        (ordered("key"), Verdict::Succeeded, Status::Succeeded, true),
        (ordered("other key"), DOWN, Status::Failed, false),
    ] {
        explained.postgres.ask("laws", vec![plain(), second]).await;
        let leases = explained.queue.claim(&channel().name, 2.try_into().unwrap(), LEASE, Search::All).await.unwrap();
        explained.plans.take();

        let ended = [leases[0].ended(Verdict::Succeeded), leases[1].ended(verdict)];
        let recorded = explained.queue.record(&channel(), &ended, RecordOptions::default()).await.unwrap();
        assert_eq!(recorded.settled, [Status::Succeeded, status].map(Settled::Recorded));

        let plans = explained.plans.take();
        let short = SUCCESS_SQL.replace("{for_mail}", "false");
        let are_short: Vec<_> =
            plans.iter().map(|plan| plan["Query Text"].as_str().unwrap().contains(&short)).collect();
        assert_eq!(are_short, [is_short], "{verdict:?}");
    }
}
