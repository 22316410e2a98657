//! Refuses twins: two endpoints of one customer with the same URL and event types. Each event would arrive twice under
//! two ids, so the receiver could not deduplicate it.

use sqlx::PgConnection;

use super::EndpointId;
use crate::receivers::ReceiverError;

const INDEX: &str = "webhook_endpoints_without_twins";

/// Fails if the endpoint, as it is stored now, has a twin. The caller must then roll back.
///
/// The look-up finds any twin that is visible. The index finds one that another transaction is writing.
pub(super) async fn refuse_twin(transaction: &mut PgConnection, id: EndpointId) -> Result<(), ReceiverError> {
    let find = sqlx::query_scalar(
        "select twin.id
           from postrider.webhook_endpoints e
           join postrider.webhook_endpoints twin on twin.owner = e.owner and twin.url = e.url and twin.id <> e.id
          where e.id = $1 and twin.event_types @> e.event_types and twin.event_types <@ e.event_types
          limit 1",
    );
    let twin: Option<EndpointId> = find.bind(id).fetch_optional(&mut *transaction).await?;
    if let Some(twin) = twin {
        return Err(twin_error(&format!("the endpoint {twin}")));
    }

    let enter_index = sqlx::query(
        r#"update postrider.webhook_endpoints e
              set sorted_event_types = array(
                      select distinct t.name collate "C" from pg_catalog.unnest(e.event_types) t (name) order by 1)
            where e.id = $1"#,
    );
    match enter_index.bind(id).execute(transaction).await {
        Err(sqlx::Error::Database(error)) if error.constraint() == Some(INDEX) => Err(twin_error("an endpoint")),
        entered => Ok(entered.map(drop)?),
    }
}

fn twin_error(twin: &str) -> ReceiverError {
    let why = format!(
        "the customer already has {twin} with this URL and these event types, so each message would arrive twice; \
         use that one, or choose another URL or other event types"
    );
    ReceiverError::Invalid { setting: "url", why }
}
