//! Runs `claim.sql`, which claims due deliveries. Only an ordering key's handover claims without it.
//!
//! Besides the index entries of the deliveries that it returns, the statement reads only entries that are under a
//! lease, that another session is claiming, or that vacuum has not removed yet. The rows are updated by their physical
//! position. The statement has locked them, so they cannot have moved. A row that changed between the snapshot and the
//! lock is left to the next search. No indexed column changes, so a claim writes to no index, unless it takes a
//! suspect, or marks attempts so that all replicas can count them.
//!
//! A *suspect* is a delivery whose lease ran out twice in a row, so sending it may end the process. A claim takes at
//! most one suspect, and none while this process is still sending the previous one.
//!
//! In a mail channel, the statement also reads past deliveries that wait for an earlier mail to the same person, and
//! past large deliveries while the process has no room for another.
//!
//! If no claimed delivery has an ordering key, the commit does not wait for the disk. A server that crashes at that
//! moment may forget the claim. The delivery is then claimed again while its attempt is in flight, and its receiver
//! gets it twice, as after any crash between a send and its outcome. With an ordering key, a forgotten claim could also
//! let the key's next delivery be sent before the first attempt ends, so the commit waits for the disk. If commits must
//! wait for a standby, the caller waits for the standby after every claim: see [`standby`](super::standby).

use std::sync::{Arc, OnceLock};

use chrono::{DateTime, Utc};
use futures::TryStreamExt;
use postrider_actors::internal::ClaimFacts;
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, PgConnection, Row};

use crate::queue::claim::give_back::TokenMark;
use crate::queue::claim::{ClaimContext, claimed_row};
use crate::queue::restore::mail::{OldMail, is_old};
use crate::queue::restore::watch::ClaimScope;
use crate::queue::rows::interval;
use crate::queue::scheduler::{ChannelFacts, LARGE_BODY_BYTES, LeaseRequest, LeaseResult};

/// The positions of the first columns of the result. Reading by position is much faster than by name.
mod column {
    pub(super) const HAS_LANES: usize = 0;
    pub(super) const HAS_POSTPONED: usize = 1;
    pub(super) const SINGLES_LEFT: usize = 2;
    pub(super) const SERVER_STARTED_AT: usize = 3;
    pub(super) const DELIVERY_START: usize = 4;
    pub(super) const RECEIVER_VERSION: usize = 19;
}

/// Leases the deliveries that `request` asks for, under claim tokens that begin with `mark`.
pub(super) async fn lease_due_deliveries(
    connection: &mut PgConnection,
    context: &ClaimContext<'_>,
    request: &LeaseRequest,
    mark: TokenMark,
    receiver_version: Option<&str>,
) -> Result<LeaseResult, sqlx::Error> {
    let owners: Vec<_> = request.shares.iter().map(|share| &*share.owner).collect();
    let slots: Vec<_> = request.shares.iter().map(|share| i64::from(share.slots)).collect();
    let ready_from: Vec<_> = request.shares.iter().map(|share| share.from).collect();
    let are_allowed: Vec<_> = request.shares.iter().map(|share| share.is_allowed).collect();
    let ClaimScope { fingerprint, old_mail } = &context.scope;
    let sql = context.state.claim_sql.get_or_build(request, old_mail.is_some(), receiver_version);
    let mut rows = sqlx::query(AssertSqlSafe(sql))
        .bind(context.channel.as_str()) // $1
        .bind(interval(context.lease)) // $2
        .bind(request.suspect.map(|(delivery, _)| delivery.as_uuid())) // $3
        .bind(request.suspect.map(|(_, token)| token.as_uuid())) // $4
        .bind(request.is_counted) // $5
        .bind(mark) // $6
        .bind(i64::try_from(request.slots).unwrap_or(i64::MAX)) // $7
        .bind(owners) // $8
        .bind(slots) // $9
        .bind(ready_from) // $10
        .bind(are_allowed) // $11
        .bind(&request.exempt) // $12
        .bind(request.is_mail.then_some(request.max_body_bytes.unwrap_or(LARGE_BODY_BYTES))) // $13
        .bind(request.is_mail.then_some(request.max_body_bytes.is_none())) // $14
        .bind(fingerprint.as_deref()) // $15
        .bind(old_mail.map(OldMail::recorded_before)) // $16
        .fetch(connection);

    // Every row has the facts about the channel, and there is one row even if nothing was claimed.
    let first_row = rows.try_next().await?.ok_or(sqlx::Error::RowNotFound)?;
    let facts = ChannelFacts {
        has_lanes: first_row.try_get(column::HAS_LANES)?,
        has_postponed: first_row.try_get(column::HAS_POSTPONED)?,
    };
    let singles_left = first_row.try_get(column::SINGLES_LEFT)?;
    let searched_at = first_row.try_get("searched_at")?;
    let started_at: Option<DateTime<Utc>> = first_row.try_get(column::SERVER_STARTED_AT)?;
    if let Some(started_at) = started_at {
        // Only the first round sets this, so that the standby's confirmation notices a failover between two rounds.
        let _ = context.server_started_at.set(started_at);
    }

    // Each row is dropped before the next is read, because the payloads of a claim can take over 100 MiB.
    let mut claimed = Vec::new();
    let mut next_row = Some(first_row);
    while let Some(row) = next_row {
        if let Some(mut delivery) = claimed_row::read_claimed_delivery(&row, column::DELIVERY_START, context.channel)? {
            delivery.lease.facts.receiver_version = row.try_get(column::RECEIVER_VERSION)?;
            if request.is_mail {
                read_mail_facts(&row, &mut delivery.lease.facts)?;
                delivery.lease.facts.may_have_holds = facts.has_lanes;
                delivery.facts.body_bytes = delivery.lease.facts.body_bytes;
            }
            claimed.push(delivery);
        }
        next_row = rows.try_next().await?;
    }

    Ok(LeaseResult { claimed, facts, singles_left, searched_at })
}

fn read_mail_facts(row: &PgRow, facts: &mut ClaimFacts) -> Result<(), sqlx::Error> {
    let body_bytes: Option<i32> = row.try_get("body_bytes")?;
    facts.body_bytes = body_bytes.unwrap_or(0);
    facts.was_unanswered = row.try_get("was_unanswered")?;
    facts.has_error = row.try_get("has_error")?;
    facts.event = row.try_get("event_id")?;
    let delay: Option<&str> = row.try_get("delay_seconds")?;
    facts.delay_seconds = delay.and_then(|delay| delay.parse().ok()).unwrap_or(0);
    Ok(())
}

/// The variants of `claim.sql` that one channel has used. Five switches give 32, and each is built only once.
#[derive(Debug, Default)]
pub(in crate::queue) struct ClaimSqlCache {
    variants: [OnceLock<Arc<str>>; 32],
}

impl ClaimSqlCache {
    fn get_or_build(&self, request: &LeaseRequest, skips_old_mail: bool, receiver_version: Option<&str>) -> Arc<str> {
        let by_owner = request.is_by_owner;
        let listed = !request.exempt.is_empty();
        let for_mail = request.is_mail;
        let switches = [receiver_version.is_some(), skips_old_mail, by_owner, listed, for_mail];
        let variant = switches.into_iter().fold(0, |variant, switch| 2 * variant + usize::from(switch));

        let text = self.variants[variant].get_or_init(|| {
            let d_is_old = if skips_old_mail { is_old!("d", "$16") } else { "false" };
            let other_is_old = if skips_old_mail { is_old!("other", "$16") } else { "false" };
            let text = format!(
                include_str!("claim.sql"),
                by_owner = by_owner,
                listed = listed,
                for_mail = for_mail,
                d_is_old = d_is_old,
                other_is_old = other_is_old,
                receiver_version = receiver_version.unwrap_or("null::bigint"),
            );
            text.into()
        });
        Arc::clone(text)
    }
}
