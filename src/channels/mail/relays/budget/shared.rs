//! The part of a relay's budget that all replicas share: a row of `postrider.relay_budgets`.
//!
//! Each statement commits by itself, and no host touches the table.
//!
//! Replicas share a row only if their URLs have the same scheme, host and port.

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use postrider_actors::{QueueError, Reason};
use sqlx::postgres::{PgArguments, PgRow};
use sqlx::query::QueryAs;
use sqlx::{FromRow, Postgres};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::requests::ReplicaRequests;
use crate::channels::mail::relays::timing::Priority;
use crate::queue::Reads;

/// The time for one statement. Urgent mail then goes on without its result.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(1);
/// With more time between two turns, urgent mail often goes back to the queue before its turn comes.
const SLOW_RATE_INTERVAL: Duration = Duration::from_secs(1);
/// The time until urgent mail that got no turn asks again. It covers a wait at another relay, the deferral and the next
/// poll.
const URGENT_RESERVATION_WINDOW: Duration = Duration::from_secs(10);
const MIN_RESERVE_RETRY_INTERVAL: Duration = Duration::from_millis(75);

pub(crate) struct SharedBudget {
    relay: String,
    lines: [TurnLine; Priority::LargeBulk as usize + 1],
}

/// The attempts of one priority that wait for a turn.
#[derive(Default)]
struct TurnLine {
    /// One attempt asks at a time.
    asking: Mutex<()>,
    /// The last statement found that the next turn had not come yet.
    is_at_rate: AtomicBool,
}

/// The answer to one request for a turn.
#[derive(Clone, Copy, PartialEq)]
enum Booking {
    /// The booked turn comes after this time.
    BookedIn(Duration),
    /// Nothing was booked. The next free turn comes after this time.
    FreeIn(Duration),
}

/// The hour of a bulk mail's count, since 1970.
pub(crate) struct BulkQuotaReservation(i64);

impl SharedBudget {
    pub(crate) fn new(relay: String) -> Self {
        Self { relay, lines: Default::default() }
    }

    /// Publishes this replica's requests, and returns those of all. Without any of its own, it only reads.
    pub(crate) async fn exchange_requests(
        &self,
        reads: &Reads,
        own: ReplicaRequests,
    ) -> Result<ReplicaRequests, Reason> {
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
        let (priority, connection): (f64, f64) = fetch_with_timeout(reads, exchange).await?.unwrap_or_default();
        Ok(ReplicaRequests { priority: duration_from_seconds(priority), connection: duration_from_seconds(connection) })
    }

    /// Waits for one of the turns, which are `interval` apart. False if there is none before `until`.
    ///
    /// More urgent mail may book a turn further ahead, so it leaves none to other mail while it waits. At a slow rate,
    /// it also keeps the turns from other mail while it is back in the queue.
    pub(crate) async fn wait_for_turn(
        &self,
        reads: &Reads,
        interval: Duration,
        priority: Priority,
        until: Instant,
    ) -> Result<bool, Reason> {
        if let Some(wait) = self.reserve_turn(reads, interval, priority, until).await? {
            sleep(wait).await;
            return Ok(true);
        }
        if interval > SLOW_RATE_INTERVAL && priority.is_urgent() {
            // Returning this error would send the mail, although it is known to have no turn.
            let _ = self
                .exchange_requests(
                    reads,
                    ReplicaRequests { priority: URGENT_RESERVATION_WINDOW, ..ReplicaRequests::default() },
                )
                .await;
        }
        Ok(false)
    }

    /// Whether mail of this priority waits because of the rate. Otherwise it waits only for the database.
    pub(crate) fn is_at_rate(&self, priority: Priority) -> bool {
        self.lines[priority as usize].is_at_rate.load(Ordering::Relaxed)
    }

    /// Returns the time until the booked turn. `None` if there is no free turn before `until`.
    async fn reserve_turn(
        &self,
        reads: &Reads,
        interval: Duration,
        priority: Priority,
        until: Instant,
    ) -> Result<Option<Duration>, Reason> {
        let gives_way = interval > SLOW_RATE_INTERVAL && !priority.is_urgent();
        // More urgent mail may book further ahead, so it takes a turn before other mail can.
        let max_ahead = Duration::from_millis(match priority {
            Priority::Fresh => 1500,
            Priority::Recent => 1000,
            Priority::Backlog => 500,
            Priority::Large => 300,
            Priority::Bulk | Priority::LargeBulk => 150,
        });

        let line = &self.lines[priority as usize];
        let Ok(_asking) = timeout_at(until, line.asking.lock()).await else {
            return Ok(None);
        };

        while Instant::now() < until {
            let ahead = max_ahead.min(until - Instant::now());
            let booking = self.book_next_turn(reads, interval, ahead, gives_way).await;
            let must_wait = booking.is_ok_and(|booking| booking != Booking::BookedIn(Duration::ZERO));
            line.is_at_rate.store(must_wait, Ordering::Relaxed);

            let until_bookable = match booking? {
                Booking::BookedIn(wait) => return Ok(Some(wait)),
                Booking::FreeIn(wait) => wait.saturating_sub(ahead),
            };
            sleep_until(until.min(Instant::now() + until_bookable.max(MIN_RESERVE_RETRY_INTERVAL))).await;
        }
        Ok(None)
    }

    /// Books the next turn if it is at most `ahead` away, and moves the turn after it on by `interval`. Mail that
    /// `gives_way` gets none while the turns are kept for urgent mail.
    async fn book_next_turn(
        &self,
        reads: &Reads,
        interval: Duration,
        ahead: Duration,
        gives_way: bool,
    ) -> Result<Booking, Reason> {
        // $1: the relay. $2: `interval`, and $3: `ahead`, both in seconds. $4: `gives_way`.
        // A turn that is a minute further ahead than the interval was booked before the clock was set back.
        let book = sqlx::query_as(
            "with booked as (
                 insert into postrider.relay_budgets as b (relay, next_turn_at)
                 values ($1, statement_timestamp() + $2 * interval '1 s')
                     on conflict (relay) do update
                    set next_turn_at = case when b.next_turn_at > excluded.next_turn_at + interval '1 min' then excluded.next_turn_at
                                            else greatest(b.next_turn_at + $2 * interval '1 s', excluded.next_turn_at) end
                  where b.next_turn_at not between statement_timestamp() + $3 * interval '1 s'
                                               and excluded.next_turn_at + interval '1 min'
                    and not ($4 and b.only_urgent_until > statement_timestamp())
              returning b.next_turn_at)
             select (select date_part('epoch', booked.next_turn_at - clock_timestamp()) - $2 from booked) as booked_in,
                    (select date_part('epoch', greatest(b.next_turn_at, case when $4 then b.only_urgent_until end) - clock_timestamp())
                       from postrider.relay_budgets b
                      where b.relay = $1) as free_in",
        );
        let book = book.bind(&self.relay).bind(interval.as_secs_f64()).bind(ahead.as_secs_f64()).bind(gives_way);

        let (booked_in, free_in): (Option<f64>, Option<f64>) =
            fetch_with_timeout(reads, book).await?.unwrap_or_default();
        Ok(match booked_in {
            Some(seconds) => Booking::BookedIn(duration_from_seconds(seconds)),
            None => Booking::FreeIn(duration_from_seconds(free_in.unwrap_or_default())),
        })
    }

    /// Counts a bulk mail before it is sent. `None` if this hour and the 24 before it already have `max_per_day`.
    pub(crate) async fn reserve_bulk_quota(
        &self,
        reads: &Reads,
        max_per_day: NonZeroU32,
    ) -> Result<Option<BulkQuotaReservation>, Reason> {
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

        let hour: Option<(i64,)> =
            fetch_with_timeout(reads, count.bind(&self.relay).bind(i64::from(max_per_day.get()))).await?;
        Ok(hour.map(|(hour,)| BulkQuotaReservation(hour)))
    }

    /// Takes back the count of a mail that the relay surely has not accepted. If that fails, one mail fewer is sent.
    pub(crate) async fn release_bulk_quota(&self, reads: &Reads, BulkQuotaReservation(hour): BulkQuotaReservation) {
        let uncount = sqlx::query_as(
            "update postrider.relay_budgets b
                set bulk_by_hour = b.bulk_by_hour || jsonb_build_object($2, (b.bulk_by_hour ->> $2)::bigint - 1)
              where b.relay = $1 and b.bulk_by_hour ? $2",
        );
        let _ = fetch_with_timeout::<()>(reads, uncount.bind(&self.relay).bind(hour.to_string())).await;
    }
}

/// Zero for a time in the past.
fn duration_from_seconds(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

async fn fetch_with_timeout<T>(
    reads: &Reads,
    statement: QueryAs<'_, Postgres, T, PgArguments>,
) -> Result<Option<T>, Reason>
where
    T: for<'r> FromRow<'r, PgRow> + Send + Unpin,
{
    let running = async {
        let mut reading = reads.acquire_for_one_statement().await?;
        let rows = statement.fetch_all(reading.get()?).await;
        Ok::<_, QueueError>(reading.end(rows)?.pop())
    };
    // Boxed, because every attempt would carry its state.
    timeout(STATEMENT_TIMEOUT, Box::pin(running)).await.map_err(|_| Reason::Database)?.map_err(|error| {
        tracing::debug!(%error, "cannot share a mail relay's budget with other replicas");
        Reason::Database
    })
}
