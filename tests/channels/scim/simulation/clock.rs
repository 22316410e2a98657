//! Postrider decides by the database's clock, which a test can neither stop nor move. So the simulation rewrites the
//! stored times: waits end at its own times, and earlier requests are as old as its clock says.

use sqlx::PgPool;
use uuid::Uuid;

/// Each wait is rounded up to a multiple of these seconds. The real time that an attempt takes then changes no wait.
pub const TICK: u64 = 5;

/// A delivery that waits for the simulation's second `n` is due `n` seconds after this time, in the year 2100.
const FAR_FUTURE: i64 = 4_102_444_800;

pub fn round_up(seconds: u64) -> u64 {
    seconds.next_multiple_of(TICK)
}

#[derive(sqlx::FromRow)]
pub struct Pending {
    pub id: Uuid,
    pub subject: String,
    /// It waits behind no other delivery.
    pub is_head: bool,
    /// On the simulation's clock.
    #[sqlx(try_from = "i64")]
    pub due_at: u64,
}

/// Reads the pending deliveries. One that the queue has made due by itself is due at 0.
pub async fn read_pending(pool: &PgPool) -> Vec<Pending> {
    let select = "select id, subject, claimable or parked as is_head,
                         greatest(extract(epoch from due_at)::bigint - $1, 0) as due_at
                    from postrider.deliveries where status = 'pending'";
    sqlx::query_as(select).bind(FAR_FUTURE).fetch_all(pool).await.unwrap()
}

/// Lets the delivery's backoff or lease end at `time`, unless the queue has cut it to less than half an hour.
///
/// The count of lapsed leases is reset, because the queue would let a suspect wait for another one by the real clock.
pub async fn end_wait_at(pool: &PgPool, delivery: Uuid, time: u64) {
    let update =
        "update postrider.deliveries set due_at = to_timestamp($2), ready_at = to_timestamp($2), lapsed_leases = 0
                   where id = $1 and status = 'pending' and due_at > now() + interval '30 minutes'";
    sqlx::query(update).bind(delivery).bind(FAR_FUTURE + time as i64).execute(pool).await.unwrap();
}

/// Makes all wakes due as well, because the queue puts them off by the real clock while a lease lasts.
pub async fn make_due(pool: &PgPool, deliveries: &[Uuid]) {
    let update = "with wakes as (update postrider.delivery_wakes set due_at = now() where due_at > now())
                  update postrider.deliveries set due_at = now(), ready_at = now() where id = any ($1)";
    sqlx::query(update).bind(deliveries).execute(pool).await.unwrap();
}

/// Runs `read` while the pending deliveries look so many seconds older. Warnings leave out a change that is new.
pub async fn with_older_deliveries<T>(pool: &PgPool, seconds: u64, read: impl Future<Output = T>) -> T {
    let shift =
        "update postrider.deliveries set created_at = created_at + $1 * interval '1 s' where status = 'pending'";
    sqlx::query(shift).bind(-(seconds as f64)).execute(pool).await.unwrap();
    let found = read.await;
    sqlx::query(shift).bind(seconds as f64).execute(pool).await.unwrap();
    found
}

/// Ages the times that attempts store of their requests.
#[derive(Default)]
pub struct RequestTimes {
    /// The database's time at the last call, in seconds since 1970. A later time was stored by the attempt after it.
    real_time: i64,
    simulated_time: u64,
}

impl RequestTimes {
    /// Call it before each attempt. Real time that has passed since the last call does not count.
    pub async fn advance_to(&mut self, pool: &PgPool, now: u64) {
        let update = "with clock as (
                 select now, now <> $1 or $2 > 0 as has_moved from floor(extract(epoch from now())) as now),
             links as (
                 update postrider_identity.scim_links l
                    set revocation = l.revocation || jsonb_build_object(
                            'accepted_at', clock.now - $2 - greatest($1 - (l.revocation ->> 'accepted_at')::bigint, 0))
                   from clock
                  where clock.has_moved and l.revocation ->> 'accepted_at' is not null),
             creations as (
                 update postrider_identity.scim_creations c
                    set sent_at = to_timestamp(clock.now - $2) - greatest(to_timestamp($1) - c.sent_at, interval '0')
                   from clock
                  where clock.has_moved)
             select clock.now::bigint from clock";
        let passed = (now - self.simulated_time) as i64;
        let real_time = sqlx::query_scalar(update).bind(self.real_time).bind(passed).fetch_one(pool).await.unwrap();
        *self = Self { real_time, simulated_time: now };
    }
}
