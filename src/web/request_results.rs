//! The results of requests that must not be carried out twice. The API's `Idempotency-Key` and the admin page's forms
//! share the table `api_requests`.

use sqlx::PgConnection;

/// Stores the result of a reserved request, which must not be empty or secret. Also deletes some requests that are
/// older than a day, so the table does not grow beyond the requests of one day.
pub(super) async fn store_result(
    connection: &mut PgConnection,
    key_digest: &[u8],
    result: &str,
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "with expired as (
             delete from postrider.api_requests
              where key_digest = any (array(
                    select o.key_digest
                      from postrider.api_requests o
                     where o.created_at < pg_catalog.statement_timestamp() - interval '1 day'
                     order by o.created_at
                     limit 100
                       for update skip locked)))
         update postrider.api_requests set result = $2 where key_digest = $1",
    )
    .bind(key_digest)
    .bind(result)
    .execute(connection)
    .await
    .map(drop)
}
