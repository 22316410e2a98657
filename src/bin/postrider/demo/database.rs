//! Clears what demos leave. A demo's receivers and keys end with it, so its rows would only look like problems.

use postrider::queue::{OperateError, Operator, cancel};
use postrider_actors::DeliveryId;
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use uuid::Uuid;

use super::Result;
use crate::database_guard::{DEMO_NAME_PREFIX, EARLIER_DEMO_MAIL_SQL, demo_owners};

const DEMO_CHANNELS: [&str; 4] = ["announcement", "backchannel_logout", "email", "webhook"];

/// The other tables with rows of an owner, each with the column that names the owner.
const OWNER_COLUMNS: [(&str, &str); 5] = [
    ("postrider.delivery_holds", "owner"),
    ("postrider.delivery_lanes", "owner"),
    ("postrider.owner_rates", "owner"),
    ("postrider.webhook_endpoints", "id::text"),
    ("postrider_identity.oidc_clients", "id"),
];

/// The prefix marks an operator's actions as the demo's.
pub(super) fn operator(role: &str) -> Result<Operator> {
    Ok(Operator::new(format!("{DEMO_NAME_PREFIX}{role}")).ok_or("the operator's name is not valid")?)
}

/// Cancels the demo's pending deliveries.
pub(super) async fn cancel_pending(connection: &mut PgConnection) -> Result<()> {
    let pending: Vec<Uuid> = sqlx::query_scalar(
        "select d.id from postrider.deliveries d
          where d.status = 'pending' and (starts_with(d.owner, $1) or d.owner = any ($2))",
    )
    .bind(DEMO_NAME_PREFIX)
    .bind(demo_owners(connection).await?)
    .fetch_all(&mut *connection)
    .await?;
    let by = operator("script")?;
    for id in pending {
        // Any other error says that the delivery has ended meanwhile.
        if let Err(OperateError::Database(error)) = cancel(&mut *connection, DeliveryId::from_uuid(id), &by).await {
            return Err(error.into());
        }
    }
    Ok(())
}

/// Deletes the data of earlier demos, and returns the number of their deliveries. Those of other programs stay.
pub(super) async fn clean_up(connection: &mut PgConnection) -> sqlx::Result<i64> {
    let mut transaction = connection.begin().await?;
    let owners = demo_owners(&mut transaction).await?;
    let deleted = delete_deliveries(&mut transaction, &owners).await?;
    for (table, owner) in OWNER_COLUMNS {
        let delete = format!("delete from {table} where starts_with({owner}, $1) or {owner} = any ($2)");
        sqlx::query(AssertSqlSafe(delete)).bind(DEMO_NAME_PREFIX).bind(&owners).execute(&mut *transaction).await?;
    }
    for statement in [
        // Only one account can have verified an address, and each demo uses the same addresses.
        "delete from postrider_identity.accounts a
          where starts_with(a.handle, $1)
            and not exists (select from postrider_identity.sessions s where s.account_id = a.id)",
        "delete from postrider.events e where starts_with(e.payload ->> 'by', $1)",
    ] {
        sqlx::query(statement).bind(DEMO_NAME_PREFIX).execute(&mut *transaction).await?;
    }
    for statement in [
        // The guard has seen that no other program's delivery waits behind such a hold.
        "update postrider.channels set held_since = null, held_by = null
          where name = any ($1) and held_since is not null",
        // A killed demo would be reported as silent. A replica that runs writes its row again.
        "delete from postrider.replicas r where r.channels ?| $1",
        "delete from postrider.channel_activity a
          where a.channel = any ($1) and not exists (select from postrider.deliveries d where d.channel = a.channel)",
    ] {
        sqlx::query(statement).bind(DEMO_CHANNELS).execute(&mut *transaction).await?;
    }
    transaction.commit().await?;
    Ok(deleted)
}

async fn delete_deliveries(connection: &mut PgConnection, owners: &[String]) -> sqlx::Result<i64> {
    let delete = format!(
        "with deleted as (
             delete from postrider.deliveries d
              where starts_with(d.owner, $1) or d.owner = any ($2)
                 or (d.owner not in (select a.id::text from postrider_identity.accounts a) and {EARLIER_DEMO_MAIL_SQL})
          returning d.channel, d.ordering_key),
         keys as (
             delete from postrider.delivery_orderings o using deleted d
              where o.channel = d.channel and o.ordering_key = d.ordering_key)
         select count(*) from deleted"
    );
    sqlx::query_scalar(AssertSqlSafe(delete)).bind(DEMO_NAME_PREFIX).bind(owners).fetch_one(connection).await
}
