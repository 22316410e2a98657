//! Tells the data of demos from that of other programs. Works with the schema of any release, and without one.

pub(crate) use postrider::internal::DEMO_NAME_PREFIX;
use sqlx::{AssertSqlSafe, PgConnection};

/// Names the data of another program that the demo would send, or send to.
pub(super) async fn find_foreign_data(connection: &mut PgConnection) -> Result<Option<&'static str>, sqlx::Error> {
    if !has_table(connection, "postrider.deliveries").await? {
        return Ok(None);
    }
    let owners = demo_owners_sql(connection).await?;
    let pending = format!("d where d.status = 'pending' and not (starts_with(d.owner, $1) or d.owner in ({owners}))");
    let endpoints = format!("where id::text not in ({owners})");
    let kinds = [
        ("pending deliveries", "postrider.deliveries", pending.as_str()),
        ("active accounts", "postrider_identity.accounts", "where state = 'active' and not starts_with(handle, $1)"),
        ("webhook endpoints", "postrider.webhook_endpoints", endpoints.as_str()),
    ];
    for (what, table, filter) in kinds {
        if has_row(connection, table, filter).await? {
            return Ok(Some(what));
        }
    }
    Ok(None)
}

pub(super) async fn has_demo_run(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    has_row(connection, "postrider_identity.accounts", "where starts_with(handle, $1)").await
}

/// Whether a demo's clients followed the last start of any process. The mark is then a demo's, and not that of `dev`.
pub(crate) async fn was_demo_started_last(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let clients = "c where starts_with(c.id, $1) and c.created_at > (select max(declared_at) from postrider.channels)";
    has_row(connection, "postrider_identity.oidc_clients", clients).await
}

/// The ids of all demos' accounts and receivers. A client may be missing, but its id has the prefix.
pub(crate) async fn demo_owners(connection: &mut PgConnection) -> Result<Vec<String>, sqlx::Error> {
    let query = demo_owners_sql(connection).await?;
    sqlx::query_scalar(AssertSqlSafe(query)).bind(DEMO_NAME_PREFIX).fetch_all(connection).await
}

async fn demo_owners_sql(connection: &mut PgConnection) -> Result<String, sqlx::Error> {
    let sources = [
        ("postrider_identity.accounts", "o.id::text", "starts_with(o.handle, $1)"),
        ("postrider.webhook_endpoints", "o.id::text", "starts_with(o.owner, $1)"),
        // On the live demo's page, the viewer can add and rename receivers, under any name.
        (
            "postrider.events",
            "o.payload ->> 'owner'",
            "o.kind = 'receiver_added' and o.payload ? 'owner' and starts_with(o.payload ->> 'by', $1)",
        ),
    ];
    let mut queries = Vec::new();
    for (table, id, condition) in sources {
        if has_table(connection, table).await? {
            queries.push(format!("select {id} from {table} o where {condition}"));
        }
    }
    Ok(queries.join(" union all "))
}

/// `filter` follows the table's name, and has the prefix as `$1`. A missing table has no row.
async fn has_row(connection: &mut PgConnection, table: &str, filter: &str) -> Result<bool, sqlx::Error> {
    if !has_table(connection, table).await? {
        return Ok(false);
    }
    let query = format!("select exists (select from {table} {filter})");
    sqlx::query_scalar(AssertSqlSafe(query)).bind(DEMO_NAME_PREFIX).fetch_one(connection).await
}

async fn has_table(connection: &mut PgConnection, table: &str) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar("select to_regclass($1) is not null").bind(table).fetch_one(connection).await
}
