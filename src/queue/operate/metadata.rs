//! Sets a delivery's metadata, which operators read.

use postrider_actors::{DeliveryId, Lease};
use serde_json::Value;
use sqlx::PgConnection;

use crate::model::delivery::metadata::Metadata;

/// Replaces a delivery's metadata; `None` removes it. Returns false if there is no such delivery. This is allowed in
/// any status, and also during an attempt: neither the lease nor the outcome is touched.
///
/// In an effect or a prepare step, the change commits with that. In a host's own transaction, it locks the delivery's
/// row until the transaction ends, so commit soon.
///
/// # Errors
/// The database failed.
pub async fn set_metadata(
    connection: &mut PgConnection,
    delivery: DeliveryId,
    metadata: Option<&Metadata>,
) -> Result<bool, sqlx::Error> {
    let done = sqlx::query("update postrider.deliveries set metadata = $2::jsonb where id = $1")
        .bind(delivery.as_uuid())
        .bind(metadata.map(Metadata::as_json))
        .execute(connection)
        .await?;
    Ok(done.rows_affected() == 1)
}

/// Merges the object `$note` into the member `$name` of the metadata of the delivery `$1`, if the claim token `$2`
/// holds it. A null changes nothing. The statement skips a row that an operator has locked, because that operator may
/// be waiting for another part of the statement.
macro_rules! add_note_sql {
    ($name:literal, $note:literal) => {
        concat!(
            "update postrider.deliveries noted
                set metadata = coalesce(noted.metadata, '{}') || pg_catalog.jsonb_build_object(",
            $name,
            ", coalesce(noted.metadata -> ",
            $name,
            ", '{}') || ",
            $note,
            ") where ",
            $note,
            " is not null
                and noted.id = (select held.id from postrider.deliveries held
                                 where held.id = $1 and (held.claim_token = $2) is true for no key update skip locked)"
        )
    };
}
pub(crate) use add_note_sql;

/// Runs [`add_note_sql`] by itself.
pub(crate) async fn add_note(
    connection: &mut PgConnection,
    lease: &Lease,
    name: &str,
    note: Value,
) -> Result<(), sqlx::Error> {
    let add = sqlx::query(add_note_sql!("$3::text", "$4::jsonb"));
    let add = add.bind(lease.delivery.id.as_uuid()).bind(lease.token.as_uuid()).bind(name).bind(note);
    add.execute(connection).await.map(drop)
}
