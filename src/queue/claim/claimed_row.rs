//! Reads the columns that `claim.sql` and the handover of `go_on.sql` return, and makes a lease of them.

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, ClaimToken, Delivery, DeliveryId, Lease};
use sqlx::Row;
use sqlx::postgres::PgRow;

use crate::queue::rows::{from_micros, to_unsigned};
use crate::queue::scheduler::{ClaimedDelivery, ClaimedRowFacts};

/// Reads the columns from the position `first` on, which is much faster than by name. `None` if they hold no claim.
pub(in crate::queue) fn read_claimed_delivery(
    row: &PgRow,
    first: usize,
    channel: &ChannelName,
) -> Result<Option<ClaimedDelivery>, sqlx::Error> {
    let Some(token) = row.try_get(first)? else { return Ok(None) };
    let delivery = Delivery {
        id: DeliveryId::from_uuid(row.try_get(first + 1)?),
        channel: channel.clone(),
        owner: row.try_get(first + 2)?,
        subject: row.try_get(first + 3)?,
        ordering_key: row.try_get(first + 4)?,
        destination: row.try_get(first + 5)?,
        payload: row.try_get(first + 6)?,
        traceparent: row.try_get::<Option<&str>, _>(first + 7)?.and_then(|text| text.parse().ok()),
    };

    let attempt = to_unsigned(row.try_get(first + 8)?);
    let attempts_at_retry = to_unsigned(row.try_get(first + 9)?);
    let facts = ClaimedRowFacts {
        ready_at: row.try_get(first + 10)?,
        claimed_at: row.try_get(first + 11)?,
        is_suspect: row.try_get(first + 12)?,
        age: from_micros(row.try_get(first + 13)?),
        body_bytes: 0,
    };
    let expires_at: Option<DateTime<Utc>> = row.try_get(first + 14)?;

    let mut lease = Lease::new(delivery, ClaimToken::from_uuid(token));
    lease.attempt = attempt;
    lease.attempt_since_retry = attempt.saturating_sub(attempts_at_retry);
    lease.age = facts.age;
    // The age starts over when a hold ends, so the delivery may have been ready for longer than that.
    lease.waited = (facts.claimed_at - facts.ready_at).to_std().unwrap_or_default().min(facts.age);
    lease.facts.claimed_at = Some(facts.claimed_at.into());
    lease.facts.own_time_left = expires_at.map(|at| (at - facts.claimed_at).to_std().unwrap_or_default());
    lease.facts.may_have_holds = true;
    Ok(Some(ClaimedDelivery { lease, facts }))
}
