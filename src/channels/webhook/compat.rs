//! Superseded functions that releases have promised.

use sqlx::{Connection, PgConnection};

use super::sealing::{lock_credentials, rotate};
use super::{EndpointId, Endpoints};
use crate::queue::Operator;
use crate::receivers::{self, ReceiverError};

/// [Removes](receivers::remove) an endpoint in the name of `host`. False if there is no such endpoint.
///
/// # Errors
/// The database failed.
#[doc(hidden)]
pub async fn remove_endpoint(connection: &mut PgConnection, id: EndpointId) -> Result<bool, sqlx::Error> {
    let Some(found) = receivers::get(&Endpoints, connection, &id.to_string()).await? else { return Ok(false) };
    receivers::remove(&Endpoints, connection, &found, &Operator::from_static("host")).await.map(|_| true)
}

/// Like [`rotate_endpoint_secret`](super::rotate_endpoint_secret), for a caller without the key. Returns the new
/// generation, and records no action.
///
/// # Errors
/// [`sqlx::Error::InvalidArgument`] if the secret was rotated ten times within a day, or the database failed.
#[doc(hidden)]
pub async fn rotate_secret(connection: &mut PgConnection, id: EndpointId) -> Result<Option<i32>, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let Some(mut credentials) = lock_credentials(&mut transaction, id).await? else { return Ok(None) };
    rotate(&mut transaction, &mut credentials).await.map_err(|error| match error {
        ReceiverError::Database(error) => error,
        refused => sqlx::Error::InvalidArgument(refused.to_string()),
    })?;
    transaction.commit().await?;
    Ok(Some(credentials.generation))
}
