//! Recognises a webhook customer that has no endpoint. Customers are the host's, so no table lists them.

use std::collections::HashSet;

use sqlx::{AssertSqlSafe, PgConnection};

use super::find::can_read_tables;
use crate::queue::IS_OPERATOR_ACTION_SQL;

/// Those of `names` that are exactly the name of a customer who is held, has a token, or had an endpoint that was
/// removed. A table that the role may not read gives no evidence.
pub(crate) async fn known_customers(
    connection: &mut PgConnection,
    names: &[&str],
) -> Result<HashSet<String>, sqlx::Error> {
    let is_held = "exists (select from postrider.delivery_holds h where h.channel = 'webhook' and h.owner = n.name)";
    let has_token = "exists (select from postrider.api_tokens t where t.customer = n.name)";
    // A removal has an index, but its name may end in a description. So it only decides whether the history is read.
    let had_endpoint = format!(
        "case when exists (
                   select from postrider.events e
                    where e.kind = 'receiver_removed' and pg_catalog.starts_with(e.payload ->> 'name', n.name)
                      and pg_catalog.lower(pg_catalog.left(pg_catalog.split_part(e.payload ->> 'name', ' (', 1), 200))
                          = pg_catalog.lower(pg_catalog.left(pg_catalog.split_part(n.name, ' (', 1), 200)))
              then exists (
                   select from postrider.events e
                    where ({IS_OPERATOR_ACTION_SQL}) and e.payload #>> '{{changes,customer,to}}' = n.name) end"
    );

    let mut known = HashSet::new();
    for (table, evidence) in [("delivery_holds", is_held), ("api_tokens", has_token), ("events", &had_endpoint)] {
        let unknown: Vec<&str> = names.iter().copied().filter(|name| !known.contains(*name)).collect();
        if !unknown.is_empty() && can_read_tables(connection, "postrider", &[table]).await? == Some(true) {
            let find = format!("select n.name from pg_catalog.unnest($1::text[]) as n (name) where {evidence}");
            let found: Vec<String> =
                sqlx::query_scalar(AssertSqlSafe(find)).bind(unknown).fetch_all(&mut *connection).await?;
            known.extend(found);
        }
    }
    Ok(known)
}
