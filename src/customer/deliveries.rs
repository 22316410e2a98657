//! Finds, searches, retries, cancels and copies deliveries within a caller's rights.

use postrider_actors::{DeliveryId, Status};
use serde_json::json;
use sqlx::PgConnection;
use uuid::Uuid;

use super::caller::Caller;
use super::checks;
use super::error::ActionError;
use crate::channels::about::RedactedPayload;
use crate::channels::{self, Webhook};
#[cfg(feature = "http")]
use crate::model::diagnosis::Diagnosis;
#[cfg(feature = "http")]
use crate::queue::inspect::problems::single::diagnose;
use crate::queue::{self, DeliveryRow, SearchPage, SearchTerm};
use crate::status::delivery::DeliveryDetails;
use crate::status::search::{Criteria, Criterion};

/// A delivery that the caller may see. Only this module makes one.
pub(crate) struct VisibleDelivery(DeliveryDetails);

impl VisibleDelivery {
    fn redacted(caller: &Caller, mut details: DeliveryDetails) -> Self {
        redact(caller, &mut details.row);
        if caller.customer().is_some() {
            details.metadata_text = None;
        }
        Self(details)
    }

    pub(crate) fn id(&self) -> DeliveryId {
        DeliveryId::from_uuid(self.row().id)
    }

    pub(crate) const fn row(&self) -> &DeliveryRow {
        &self.0.row
    }

    #[cfg(feature = "http")]
    pub(crate) fn into_details(self) -> DeliveryDetails {
        self.0
    }
}

/// The delivery with this id, if the caller may see it.
pub(crate) async fn find(
    caller: &Caller,
    connection: &mut PgConnection,
    id: DeliveryId,
) -> Result<VisibleDelivery, ActionError> {
    match DeliveryDetails::read(connection, id).await? {
        Some(details) if checks::can_see_delivery(caller, connection, &details.row).await? => {
            Ok(VisibleDelivery::redacted(caller, details))
        }
        _ => Err(ActionError::not_found("delivery")),
    }
}

/// A page of the deliveries that match. A customer sees none of its removed endpoints, and none of former customers.
pub(crate) async fn search(
    caller: &Caller,
    connection: &mut PgConnection,
    criteria: &Criteria,
    after: Option<Uuid>,
    limit: u32,
) -> Result<SearchPage, ActionError> {
    let search = match caller.customer() {
        None => criteria.build_search(connection).await?,
        Some(customer) => {
            let criteria = limit_to_own_endpoints(caller, connection, criteria.clone()).await?;
            let is_own = SearchTerm::without_index("d.subject is null or d.subject = $0[1]", vec![customer.to_owned()]);
            criteria.build_search_with_removed(connection, Vec::new()).await?.with_term(is_own)
        }
    };
    let mut page = search.page(connection, after, limit).await?;
    page.rows.iter_mut().for_each(|row| redact(caller, row));
    Ok(page)
}

/// The details of a page that [`search`] has returned to this caller.
#[cfg(feature = "http")]
pub(crate) async fn read_details(
    caller: &Caller,
    connection: &mut PgConnection,
    page: &SearchPage,
) -> Result<Vec<VisibleDelivery>, sqlx::Error> {
    let ids: Vec<Uuid> = page.rows.iter().map(|row| row.id).collect();
    let details = DeliveryDetails::read_all(connection, &ids).await?;
    Ok(details.into_iter().map(|details| VisibleDelivery::redacted(caller, details)).collect())
}

async fn limit_to_own_endpoints(
    caller: &Caller,
    connection: &mut PgConnection,
    mut criteria: Criteria,
) -> Result<Criteria, ActionError> {
    let Some(owner) = &criteria.filter.owner else {
        return Ok(criteria.with([(Criterion::Customer, caller.customer())]));
    };
    // A channel of the host may use an endpoint's id as its owner too.
    let channel = criteria.filter.channel.get_or_insert_with(Webhook::channel_name);
    if checks::can_see_owner(caller, connection, channel.as_str(), owner).await? {
        Ok(criteria)
    } else {
        Err(ActionError::not_found("endpoint"))
    }
}

/// Takes out the host's own notes, which are for operators. A customer sees only the reference.
fn redact(caller: &Caller, row: &mut DeliveryRow) {
    if caller.customer().is_some() {
        row.dedup_key = None;
        row.metadata = row.reference().map(|reference| json!({ "reference": reference }));
    }
}

/// The delivery's payload.
pub(crate) async fn read_content(
    connection: &mut PgConnection,
    delivery: &VisibleDelivery,
) -> Result<RedactedPayload, ActionError> {
    RedactedPayload::read(connection, delivery.id()).await?.ok_or_else(|| ActionError::not_found("delivery"))
}

/// Why the delivery waits or has ended. A customer gets no reason, because it can name operators and settings.
#[cfg(feature = "http")]
pub(crate) async fn read_reason(
    caller: &Caller,
    connection: &mut PgConnection,
    delivery: DeliveryId,
) -> Result<Option<Diagnosis>, sqlx::Error> {
    if caller.customer().is_some() {
        return Ok(None);
    }
    Ok(diagnose(connection, &[delivery.as_uuid()]).await?.into_values().next())
}

/// Attempts a delivery now that has failed or waits for a retry. Only an operator can undo a cancel.
pub(crate) async fn retry(
    caller: &Caller,
    transaction: &mut PgConnection,
    delivery: &VisibleDelivery,
) -> Result<(), ActionError> {
    // An operator must not cancel it between this check and the retry.
    let lock = sqlx::query_as(
        "select d.status, d.last_error is not null from postrider.deliveries d where d.id = $1 for update",
    );
    let state: Option<(String, bool)> = lock.bind(delivery.id().as_uuid()).fetch_optional(&mut *transaction).await?;
    match state.map(|(status, has_error)| (status.parse().ok(), has_error)) {
        Some((Some(Status::Pending), true)) => {
            queue::send_now(transaction, delivery.id(), caller.author()).await?;
        }
        state => {
            if matches!(state, Some((Some(Status::Cancelled), _))) {
                caller.deny_customer("retry a cancelled delivery")?;
            }
            queue::retry(transaction, delivery.id(), caller.author()).await?;
        }
    }
    Ok(())
}

pub(crate) async fn cancel(
    caller: &Caller,
    transaction: &mut PgConnection,
    delivery: &VisibleDelivery,
) -> Result<(), ActionError> {
    Ok(queue::cancel(transaction, delivery.id(), caller.author()).await?)
}

/// Records a copy of an accepted webhook, and returns the copy's id.
pub(crate) async fn send_again(
    caller: &Caller,
    transaction: &mut PgConnection,
    delivery: &VisibleDelivery,
) -> Result<DeliveryId, ActionError> {
    channels::send_again(transaction, delivery.id(), caller.author()).await.map_err(ActionError::from_refused_state)
}
