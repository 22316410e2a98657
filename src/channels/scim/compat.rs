//! Superseded functions that releases have promised.

use sqlx::PgConnection;

use super::Destinations;
use crate::identity::directory::ids::DestinationId;
use crate::queue::Operator;
use crate::receivers;

/// [Holds](receivers::hold) or [releases](receivers::release) a destination in the name of `host`. Returns whether that
/// changed its state, or `None` if there is no such destination.
///
/// # Errors
/// The database.
#[doc(hidden)]
pub async fn pause_destination(
    connection: &mut PgConnection,
    id: DestinationId,
    pause: bool,
) -> Result<Option<bool>, sqlx::Error> {
    let Some(found) = receivers::get(&Destinations, connection, &id.to_string()).await? else { return Ok(None) };
    let by = Operator::from_static("host");
    match pause {
        true => receivers::hold(connection, &found, &by).await.map(Some),
        false => receivers::release(&Destinations, connection, &found, &by).await.map(Some),
    }
}

/// [Removes](receivers::remove) a destination in the name of `host`. False if there is no such destination. Accounts
/// and groups that it has already stay there.
///
/// # Errors
/// The database.
#[doc(hidden)]
pub async fn remove_destination(connection: &mut PgConnection, id: DestinationId) -> Result<bool, sqlx::Error> {
    let Some(found) = receivers::get(&Destinations, connection, &id.to_string()).await? else { return Ok(false) };
    receivers::remove(&Destinations, connection, &found, &Operator::from_static("host")).await.map(|_| true)
}
