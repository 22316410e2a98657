//! The part of a relay's budget that all replicas share: a row of `postrider.relay_budgets`.
//!
//! Each statement commits by itself, and no host touches the table.

use std::num::NonZeroU32;
use std::time::Duration;

use postrider_actors::{QueueError, Reason};
use sqlx::postgres::{PgArguments, PgRow};
use sqlx::query::QueryAs;
use sqlx::{FromRow, Postgres};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::requests::Requests;
use crate::channels::mail::smtp::attempt::Priority;
use crate::queue::Reads;

/// The time for one statement. Urgent mail then goes on without its answer.
const FOR_A_STATEMENT: Duration = Duration::from_secs(1);

pub(crate) struct SharedBudget {
    relay: String,
    /// One attempt of each priority asks for a turn at a time.
    asking: [Mutex<()>; Priority::LargeBulk as usize + 1],
}

/// The hour of a bulk mail's count, since 1970.
pub(crate) struct Counted(i64);

impl SharedBudget {
    pub(crate) fn new(relay: String) -> Self {
        Self { relay, asking: Default::default() }
    }

    /// Publishes this replica's requests, and returns those of all. Without any of its own, it only reads.
    pub(crate) async fn exchange(&self, reads: &Reads, own: Requests) -> Result<Requests, Reason> {
        let exchange = sqlx::query_as(
            "with asked as (
                 insert into postrider.relay_budgets as b (relay, only_urgent_until, connection_wanted_until)
                 select $1, statement_timestamp() + $2 * interval '1 s', statement_timestamp() + $3 * interval '1 s'
                  where $2 > 0 or $3 > 0
                     on conflict (relay) do update
                    set only_urgent_until = greatest(b.only_urgent_until, excluded.only_urgent_until),
                        connection_wanted_until = greatest(b.connection_wanted_until, excluded.connection_wanted_until))
             select date_part('epoch', b.only_urgent_until - clock_timestamp()),
                    date_part('epoch', b.connection_wanted_until - clock_timestamp())
               from postrider.relay_budgets b
              where b.relay = $1",
        );
        let exchange = exchange.bind(&self.relay).bind(own.priority.as_secs_f64()).bind(own.connection.as_secs_f64());
        let (priority, connection): (f64, f64) = run(reads, exchange).await?.unwrap_or_default();
        Ok(Requests { priority: seconds(priority), connection: seconds(connection) })
    }

    /// Waits for a turn at the stated rate. False if there is none before `until`.
    ///
    /// More urgent mail may book a turn further ahead, so it leaves none to other mail while it waits.
    pub(crate) async fn turn(
        &self,
        reads: &Reads,
        per_second: NonZeroU32,
        priority: Priority,
        until: Instant,
    ) -> Result<bool, Reason> {
        let interval = Duration::from_secs(1) / per_second.get();
        let ahead = Duration::from_millis(match priority {
            Priority::Fresh => 1500,
            Priority::Recent => 1000,
            Priority::Backlog => 500,
            Priority::Large => 300,
            Priority::Bulk | Priority::LargeBulk => 150,
        });
        let Ok(asking) = timeout_at(until, self.asking[priority as usize].lock()).await else { return Ok(false) };
        while Instant::now() < until {
            // A turn that is a minute ahead was booked before the clock was set back.
            let book = sqlx::query_as(
                "insert into postrider.relay_budgets as b (relay, next_turn_at)
                 values ($1, statement_timestamp() + $2 * interval '1 s')
                     on conflict (relay) do update
                    set next_turn_at = case when b.next_turn_at > statement_timestamp() + interval '1 min' then excluded.next_turn_at
                                            else greatest(b.next_turn_at + $2 * interval '1 s', excluded.next_turn_at) end
                  where b.next_turn_at - statement_timestamp() not between $3 * interval '1 s' and interval '1 min'
              returning date_part('epoch', b.next_turn_at - clock_timestamp()) - $2",
            );
            let ahead = ahead.min(until - Instant::now());
            let book = book.bind(&self.relay).bind(interval.as_secs_f64()).bind(ahead.as_secs_f64());
            if let Some((wait,)) = run::<(f64,)>(reads, book).await? {
                drop(asking);
                sleep(seconds(wait)).await;
                return Ok(true);
            }
            sleep_until(until.min(Instant::now() + Duration::from_millis(75))).await;
        }
        Ok(false)
    }

    /// Counts a bulk mail before it is sent. `None` if this hour and the 24 before it already have `most`.
    pub(crate) async fn count_bulk(&self, reads: &Reads, most: NonZeroU32) -> Result<Option<Counted>, Reason> {
        let count = sqlx::query_as(
            "with this (hour) as (select floor(date_part('epoch', statement_timestamp()) / 3600)::bigint)
             insert into postrider.relay_budgets as b (relay, bulk_by_hour)
             select $1, jsonb_build_object(this.hour, 1) from this
                 on conflict (relay) do update
                set bulk_by_hour = (
                        select jsonb_object_agg(h.key, h.mails)
                          from (select e.key, sum(e.value::bigint) as mails
                                  from (select key, value from jsonb_each_text(b.bulk_by_hour)
                                         union all
                                        select key, value from jsonb_each_text(excluded.bulk_by_hour)) e, this
                                 where e.key::bigint >= this.hour - 24
                                 group by e.key) h)
              where $2 > (select coalesce(sum(e.value::bigint), 0)
                            from jsonb_each_text(b.bulk_by_hour) e, this
                           where e.key::bigint >= this.hour - 24)
          returning (select this.hour from this)",
        );
        let hour: Option<(i64,)> = run(reads, count.bind(&self.relay).bind(i64::from(most.get()))).await?;
        Ok(hour.map(|(hour,)| Counted(hour)))
    }

    /// Takes back the count of a mail that the relay surely has not accepted. If that fails, one mail fewer is sent.
    pub(crate) async fn uncount_bulk(&self, reads: &Reads, Counted(hour): Counted) {
        let uncount = sqlx::query_as(
            "update postrider.relay_budgets b
                set bulk_by_hour = b.bulk_by_hour || jsonb_build_object($2, (b.bulk_by_hour ->> $2)::bigint - 1)
              where b.relay = $1 and b.bulk_by_hour ? $2",
        );
        let _ = run::<()>(reads, uncount.bind(&self.relay).bind(hour.to_string())).await;
    }
}

/// Zero for a time in the past.
fn seconds(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

async fn run<T>(reads: &Reads, statement: QueryAs<'_, Postgres, T, PgArguments>) -> Result<Option<T>, Reason>
where
    T: for<'r> FromRow<'r, PgRow> + Send + Unpin,
{
    let running = async {
        let mut reading = reads.for_one_statement().await?;
        let rows = statement.fetch_all(reading.get()?).await;
        Ok::<_, QueueError>(reading.end(rows)?.pop())
    };
    // Boxed, because every attempt would carry its state.
    timeout(FOR_A_STATEMENT, Box::pin(running)).await.map_err(|_| Reason::Database)?.map_err(|error| {
        tracing::debug!(%error, "cannot share a mail relay's budget with other replicas");
        Reason::Database
    })
}
