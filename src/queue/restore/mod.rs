//! Holds a copy of a database, so that a copy of production reaches nobody.
//!
//! A copy for staging, a recovery and a move have the same data, so only an operator can tell them apart. Until one
//! releases the database, every channel is held, except that of urgent mail. There only the mail that came with the
//! copy waits, so a recovery whose operator forgets the release still sends new resets.
//!
//! Senders write [`marks`], and [`verdict`] recognises a copy from the [`facts`]. [`hold`] and [`release`] act on that
//! with ordinary holds and due times, and [`watch`] keeps a process from claiming before it has checked.

mod facts;
mod hold;
pub(super) mod mail;
mod marks;
mod release;
mod verdict;
pub(super) mod watch;

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use self::facts::DatabaseFacts;
pub(super) use self::facts::lock_mail_hold;
pub(crate) use self::release::lift_restore_holds;
pub use self::release::release_restored;
use self::verdict::{Verdict, judge};

/// A restore that no operator has released.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Restore {
    /// When it was noticed. `None` if no process has held the database yet.
    pub(crate) held_since: Option<DateTime<Utc>>,
}

/// Reads whether the database waits for [`release_restored`]. A snapshot does so only after a sender has held it.
pub(crate) async fn read_restore(connection: &mut PgConnection) -> Result<Option<Restore>, sqlx::Error> {
    let facts = DatabaseFacts::read(connection, None).await?;
    let held_since = facts.restored_at.filter(|_| !facts.has_channel_from_elsewhere);
    Ok(match judge(&facts, None) {
        Verdict::Held if !facts.is_dev => Some(Restore { held_since }),
        Verdict::Copy(_) if !facts.is_dev => Some(Restore { held_since: None }),
        _ => None,
    })
}

/// Holds the database if it is restored, and returns whether it is. Senders do this too, but later.
#[cfg(feature = "embed")]
pub(crate) async fn hold_if_restored(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let is_restored = read_restore(connection).await?.is_some();
    if is_restored {
        hold::hold_copy(connection, None, None).await?;
        let facts = DatabaseFacts::read(connection, None).await?;
        hold::set_old_mail_aside(connection, &facts, usize::MAX).await?;
    }
    Ok(is_restored)
}

/// Waits for the verdict on a database that has new `addresses`, for up to 15 s. Holds it if it is a copy, and returns
/// whether it is. This is for a process that may only start on a copy.
///
/// Such a process must not hold the real database while its replicas are down, because it would then take its mail. So
/// this also demands that the server has started after the last heartbeat, as that of a snapshot has.
#[cfg(feature = "embed")]
pub(crate) async fn hold_if_snapshot(connection: &mut PgConnection, addresses: &[String]) -> Result<bool, sqlx::Error> {
    let mut silence = None;
    loop {
        let facts = DatabaseFacts::read(connection, Some(addresses)).await?;
        let is_same_server = facts.address.is_some_and(|known| known.last_heartbeat > Some(known.server_started_at));
        match judge(&facts, silence) {
            Verdict::Own => return Ok(false),
            Verdict::Undecided(..) if is_same_server => return Ok(false),
            Verdict::Undecided(_, so_far) => silence = Some(so_far),
            Verdict::Copy(_) | Verdict::Held => break,
        }
        tokio::time::sleep(super::replicas::heartbeat::HEARTBEAT_INTERVAL).await;
    }

    hold::hold_copy(connection, Some(addresses), silence).await?;
    Ok(read_restore(connection).await?.is_some())
}
