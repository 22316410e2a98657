//! Superseded functions that releases have promised.

use postrider_actors::{ChannelName, DeliveryId};
use sqlx::PgConnection;

#[allow(deprecated)]
use super::AttemptRow;
use super::{HeldOwner, attempt_log, holds};

/// Like [`holds`], without their kinds.
///
/// # Errors
/// The database failed.
#[deprecated(note = "use `holds`, which also has the kind of each")]
#[doc(hidden)]
pub async fn held_owners(
    connection: &mut PgConnection,
    channel: Option<&ChannelName>,
    limit: u32,
) -> Result<Vec<HeldOwner>, sqlx::Error> {
    Ok(holds(connection, channel, None, limit).await?.into_iter().map(|hold| hold.held).collect())
}

/// Like [`attempt_log`], without codes and durations.
///
/// # Errors
/// The database failed.
#[deprecated(note = "use `attempt_log`")]
#[allow(deprecated)]
#[doc(hidden)]
pub async fn attempts(connection: &mut PgConnection, id: DeliveryId) -> Result<Vec<AttemptRow>, sqlx::Error> {
    Ok(attempt_log(connection, id).await?.into_iter().map(AttemptRow::from).collect())
}
