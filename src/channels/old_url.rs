//! Says why a delivery does not go to its receiver's current URL.

use postrider_actors::{DeliveryId, Status};
use sqlx::PgConnection;

use super::receivers_of;
use crate::model::names;
use crate::receivers::endpoint_redirect::follows_endpoint;
use crate::{queue, receivers};

/// A sentence for an unsent delivery whose receiver has another URL now. After a retry, there is one only if the
/// delivery could not follow.
///
/// # Errors
/// The database failed.
pub async fn old_url_note(connection: &mut PgConnection, id: DeliveryId) -> Result<Option<&'static str>, sqlx::Error> {
    let Some(row) = queue::get(connection, id).await? else { return Ok(None) };
    old_url_note_for_row(connection, &row).await
}

/// Like [`old_url_note`], for a caller that has read the delivery.
pub(crate) async fn old_url_note_for_row(
    connection: &mut PgConnection,
    row: &queue::DeliveryRow,
) -> Result<Option<&'static str>, sqlx::Error> {
    if row.status == Status::Succeeded.as_str() {
        return Ok(None);
    }

    let follows = sqlx::query_scalar("select postrider.new_destination($1) is not null").bind(row.id);
    if follows.fetch_one(&mut *connection).await? {
        let is_pending_webhook = row.channel == names::WEBHOOK && row.status == Status::Pending.as_str();
        if is_pending_webhook && follows_endpoint(connection, DeliveryId::from_uuid(row.id), &row.owner).await? {
            return Ok(Some("Its receiver has another URL now, and its next attempt goes there."));
        }
        return Ok(Some("Its receiver has another URL now. It goes there if you retry it or send it now."));
    }
    let Some(endpoints) = receivers_of(&row.channel).filter(|_| row.channel == names::WEBHOOK) else { return Ok(None) };
    let url = receivers::get(endpoints, connection, &row.owner).await?.and_then(|endpoint| endpoint.url);
    Ok(url.is_some_and(|url| url != row.destination).then_some(
        "It keeps its old URL, because the endpoint had another customer when it was recorded, or because its caller chose \
         that URL.",
    ))
}
