//! Finds the e-mails of a person by address or handle.

use sqlx::PgConnection;

/// The owner of the e-mails to an address, or to the account with this handle. `None` if there is no such account, and none
/// of the latest 20,000 e-mails in each status went to the address.
///
/// # Errors
/// The database failed.
pub async fn owner_of_mail(
    connection: &mut PgConnection,
    address_or_handle: &str,
) -> Result<Option<String>, sqlx::Error> {
    if !crate::queue::has_identity_schema(connection).await? {
        return Ok(None);
    }
    sqlx::query_scalar(
        "select coalesce(
             (select a.id::text from postrider_identity.accounts a where a.handle = $1),
             (select e.account_id::text from postrider_identity.email_addresses e
               where pg_catalog.lower(e.address) = pg_catalog.lower($1)
               order by e.verified_at is null
               limit 1),
             -- Services that record from SQL have their own accounts.
             (select d.owner
                from pg_catalog.unnest('{pending,failed,cancelled,succeeded}'::text[]) as s (status)
               cross join lateral (
                     select d.owner, d.payload
                       from postrider.deliveries d
                      where d.channel = 'email' and d.status = s.status
                      order by d.status_since desc, d.id desc
                      limit 20000) d
               where $1 like '%@%' and pg_catalog.lower(d.payload #>> '{message,address}') = pg_catalog.lower($1)
               limit 1))",
    )
    .bind(address_or_handle.trim())
    .fetch_one(connection)
    .await
}
