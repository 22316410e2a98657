//! Runs `claim.sql`, the one statement that claims due deliveries.
//!
//! It walks only index entries that it returns, that are under a lease, that another session is claiming, or that vacuum
//! has not removed yet. The rows are updated by their physical position. The statement has locked them, so they cannot
//! have moved. A row that changed between the snapshot and the lock is left to the next search. No indexed column
//! changes, so a claim writes to no index, unless it takes a suspect or attempts are counted over all replicas.
//!
//! At most one suspect is taken, and none while the last one is under way. In a channel of [people](super::people), the
//! statement also walks the deliveries that wait for an earlier one, or for room among the large ones.
//!
//! If no claimed delivery has an ordering key, the commit does not wait for the disk. A server that crashes at that
//! moment may forget the claim. The delivery is then claimed again while its attempt is under way, and its receiver
//! gets it twice, as after any crash between a send and its recording. With an ordering key, the next delivery could be
//! sent before that attempt ends, so the commit waits. If commits must wait for a standby, the caller does that after
//! every claim: see [`standby`](super::standby).

use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use sqlx::{FromRow, PgConnection, Row};
use uuid::Uuid;

use crate::queue::claim::claimed_row::ClaimedRow;
use crate::queue::claim::give_back::Mark;
use crate::queue::claim::people::LARGE;
use crate::queue::claim::suspects::Suspect;
use crate::queue::owners::turns::Share;
use crate::queue::rows::interval;

/// The deliveries that a claim takes.
#[derive(Clone, Copy)]
pub(super) enum Pick<'a> {
    /// The longest due of the channel, from `begin` on. None if the channel
    /// [needs turns](Claimed::needs_turns).
    LongestDue { slots: usize, begin: Option<DateTime<Utc>> },
    /// The longest due of each owner. If they are `counted`, other replicas find the attempts in `deliveries_in_lanes`.
    /// The `passing` ones are taken too, although their owners are held or paused.
    Shares { shares: &'a [Share], counted: bool, passing: &'a [Uuid] },
    /// The shares in their order, until the slots are full.
    FirstOf { shares: &'a [Share], slots: usize },
}

/// The result of one claim.
pub(super) struct Claimed {
    /// The longest ready first.
    pub(super) rows: Vec<ClaimedRow>,
    /// Some owners of the channel may have to wait, so claims must go by owner.
    pub(super) needs_turns: bool,
    /// An ordering key is still to be unblocked, or a replaced delivery to be cancelled.
    pub(super) releases: bool,
    /// More suspects or large bodies were due. They were left out, but took up slots of other deliveries.
    pub(super) singles_left: bool,
    /// The server that made the claim; set only if commits must wait for a standby.
    pub(super) server: Option<DateTime<Utc>>,
    /// The time of the claim; `None` if a hold or a lane kept it from reading the longest due.
    pub(super) searched_at: Option<DateTime<Utc>>,
}

/// `room_for_large` is `None` unless the owners are [people](super::people).
pub(super) async fn claim(
    connection: &mut PgConnection,
    channel: &ChannelName,
    pick: Pick<'_>,
    (lease, mark): (Duration, Mark),
    last_suspect: Option<Suspect>,
    room_for_large: Option<bool>,
) -> Result<Claimed, sqlx::Error> {
    let (oldest, begin, shares, counted, passing, of_all) = match pick {
        Pick::LongestDue { slots, begin } => (slots, begin, &[][..], false, &[][..], None),
        Pick::Shares { shares, counted, passing } => (0, None, shares, counted, passing, None),
        Pick::FirstOf { shares, slots } => (0, None, shares, false, &[][..], i64::try_from(slots).ok()),
    };
    let answer = sqlx::query(include_str!("claim.sql"))
        .bind(channel.as_str())
        .bind(interval(lease))
        .bind(last_suspect.map(|last| last.delivery))
        .bind(last_suspect.map(|last| last.token))
        .bind(counted)
        .bind(i64::try_from(oldest).unwrap_or(i64::MAX))
        .bind(begin)
        .bind(shares.iter().map(|share| &*share.owner).collect::<Vec<&str>>())
        .bind(shares.iter().map(|share| i64::from(share.most)).collect::<Vec<_>>())
        .bind(shares.iter().map(|share| share.from).collect::<Vec<_>>())
        .bind(shares.iter().map(|share| share.is_allowed).collect::<Vec<_>>())
        .bind(mark)
        .bind(passing)
        .bind(room_for_large.map(|_| LARGE))
        .bind(room_for_large)
        .bind(of_all)
        .fetch_all(connection)
        .await?;
    let beside = answer.first().ok_or(sqlx::Error::RowNotFound)?;
    let (needs_turns, releases, singles_left, server) = FromRow::from_row(beside)?;
    let mut rows = ClaimedRow::read_all(&answer, 4)?;
    if room_for_large.is_some() {
        for (row, columns) in rows.iter_mut().zip(&answer) {
            row.body_bytes = columns.try_get("body_bytes")?;
            (row.left_micros, row.was_unanswered) =
                (columns.try_get("left_micros")?, columns.try_get("was_unanswered")?);
        }
    }
    // A suspect has left its place, so the next search must not begin there.
    rows.sort_by_key(|row| (row.suspect().is_none(), row.ready_at));
    Ok(Claimed { rows, needs_turns, releases, singles_left, server, searched_at: beside.try_get("searched_at")? })
}
