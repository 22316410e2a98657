//! Recognises a webhook customer that has no endpoint. Customers are the host's, so no table lists them.

use sqlx::{AssertSqlSafe, PgConnection};

use super::find::can_read_tables;
use crate::queue::IS_OPERATOR_ACTION_SQL;

/// Whether a customer with exactly this name is held, has a token, or had an endpoint that was removed. A table that
/// the role may not read gives no evidence.
pub(crate) async fn is_known_customer(connection: &mut PgConnection, name: &str) -> Result<bool, sqlx::Error> {
    let is_held = "select exists (select from postrider.delivery_holds h where h.channel = 'webhook' and h.owner = $1)";
    let has_token = "select exists (select from postrider.api_tokens t where t.customer = $1)";
    // A removal has an index, but its name may end in a description. So it only decides whether the history is read.
    let had_endpoint = format!(
        "select exists (
                select from postrider.events e
                 where e.kind = 'receiver_removed' and pg_catalog.starts_with(e.payload ->> 'name', $1)
                   and pg_catalog.lower(pg_catalog.left(pg_catalog.split_part(e.payload ->> 'name', ' (', 1), 200))
                       = pg_catalog.lower(pg_catalog.left(pg_catalog.split_part($1, ' (', 1), 200)))
            and exists (
                select from postrider.events e
                 where ({IS_OPERATOR_ACTION_SQL}) and e.payload #>> '{{changes,customer,to}}' = $1)"
    );

    for (table, evidence) in [("delivery_holds", is_held), ("api_tokens", has_token), ("events", &had_endpoint)] {
        if can_read_tables(connection, "postrider", &[table]).await? == Some(true)
            && sqlx::query_scalar(AssertSqlSafe(evidence)).bind(name).fetch_one(&mut *connection).await?
        {
            return Ok(true);
        }
    }
    Ok(false)
}
