//! Tells the data of demos from that of other programs. Works with the schema of any release, and without one.

pub(crate) use postrider::internal::DEMO_NAME_PREFIX;
use sqlx::{AssertSqlSafe, PgConnection};

/// The condition that the delivery `d` is an e-mail of an earlier demo. Up to 0.8.0, each demo deleted the accounts
/// that the one before wrote to, so only its kind and time identify their mail.
pub(crate) const EARLIER_DEMO_MAIL_SQL: &str = "d.channel in ('email', 'announcement')
    and d.payload #>> '{message,kind}' is distinct from 'mail'
    and exists (select from postrider_identity.oidc_clients c
                 where starts_with(c.id, $1)
                   and d.created_at between c.created_at and c.created_at + interval '10 minutes')";

/// The condition that the client `c` was added after the last start of any process.
const ADDED_AFTER_LAST_START_SQL: &str = "c.created_at > (select max(declared_at) from postrider.channels)";

/// Names the data of another program that the demo would send, or send to.
pub(super) async fn find_foreign_data(connection: &mut PgConnection) -> Result<Option<&'static str>, sqlx::Error> {
    if !has_table(connection, "postrider.deliveries").await? {
        return Ok(None);
    }
    let owned_by_demo = owned_by_demo_sql(connection).await?;
    let pending = format!("d where d.status = 'pending' and not ({owned_by_demo})");
    let endpoints = format!("where id::text not in ({})", demo_owners_sql(connection).await?);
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
    let clients = format!("c where starts_with(c.id, $1) and {ADDED_AFTER_LAST_START_SQL}");
    has_row(connection, "postrider_identity.oidc_clients", &clients).await
}

/// Up to 0.8.0, the demo did not mark its database, and so looks like a real service.
/// Only the stored rows tell the two apart.
pub(super) async fn has_only_unmarked_demos(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let mut clients = "c where starts_with(c.id, $1)".to_owned();
    if has_table(connection, "postrider.channels").await? {
        // On a marked database, the last start counts as a demo's only if the demo's clients followed it.
        clients += &format!(
            " and ((select to_jsonb(k) ->> 'dev_started_at' from postrider.compatibility k) is null
                   or {ADDED_AFTER_LAST_START_SQL})"
        );
    }
    if !has_row(connection, "postrider_identity.oidc_clients", &clients).await? {
        return Ok(false);
    }
    let owned_by_demo = owned_by_demo_sql(connection).await?;
    let foreign = format!("d where not ({owned_by_demo}) and not ({EARLIER_DEMO_MAIL_SQL})");
    Ok(!has_row(connection, "postrider.deliveries", &foreign).await?)
}

/// The condition that the delivery `d` is for a client, an account or an endpoint of a demo.
async fn owned_by_demo_sql(connection: &mut PgConnection) -> Result<String, sqlx::Error> {
    Ok(format!("starts_with(d.owner, $1) or d.owner in ({})", demo_owners_sql(connection).await?))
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
