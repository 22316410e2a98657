//! Makes sure that a database holds nothing but demos, and clears what earlier ones left.

use postrider::queue::{Operator, cancel};
use postrider_actors::DeliveryId;
use sqlx::PgConnection;
use uuid::Uuid;

use super::{NAME_PREFIX, Result};

/// The advisory lock that keeps two demos from sending each other's deliveries ("demo" in ASCII).
const ADVISORY_LOCK_KEY: i64 = 0x6465_6d6f;

/// Locks the database for this demo until the connection is closed. Cancels the pending deliveries of earlier demos,
/// because their receivers are gone, and returns how many there were.
pub(super) async fn lock_and_clean_up(connection: &mut PgConnection) -> Result<usize> {
    let lock = sqlx::query_scalar::<_, bool>("select pg_try_advisory_lock($1)").bind(ADVISORY_LOCK_KEY);
    if !lock.fetch_one(&mut *connection).await? {
        return Err("another demo is running on this database: wait until it ends, or use another database".into());
    }
    let pending = pending_of_demos(connection).await?;
    let demo = Operator::new("demo").ok_or("the operator's name is not valid")?;
    for id in &pending {
        cancel(&mut *connection, DeliveryId::from_uuid(*id), &demo).await?;
    }
    // Only one account can have verified an address, and each demo uses the same addresses.
    sqlx::query(
        "delete from postrider_identity.accounts a
          where starts_with(a.handle, $1)
            and not exists (select from postrider_identity.sessions s where s.account_id = a.id)",
    )
    .bind(NAME_PREFIX)
    .execute(connection)
    .await?;
    Ok(pending.len())
}

/// Returns the pending deliveries. Fails if another program uses the database.
pub(super) async fn pending_of_demos(connection: &mut PgConnection) -> Result<Vec<Uuid>> {
    let pending: Vec<(Uuid, bool)> = sqlx::query_as(
        "select d.id, starts_with(coalesce(a.handle, e.owner, d.owner), $1)
           from postrider.deliveries d
           left join postrider_identity.accounts a on a.id::text = d.owner
           left join postrider.webhook_endpoints e on e.id::text = d.owner
          where d.status = 'pending'",
    )
    .bind(NAME_PREFIX)
    .fetch_all(&mut *connection)
    .await?;
    let (accounts, endpoints): (bool, bool) = sqlx::query_as(
        "select exists (select from postrider_identity.accounts where state = 'active' and not starts_with(handle, $1)),
                exists (select from postrider.webhook_endpoints where not starts_with(owner, $1))",
    )
    .bind(NAME_PREFIX)
    .fetch_one(&mut *connection)
    .await?;
    let deliveries = pending.iter().any(|(_, is_own)| !is_own);
    let foreign = [(deliveries, "pending deliveries"), (accounts, "active accounts"), (endpoints, "webhook endpoints")];
    if let Some((_, what)) = foreign.into_iter().find(|(is_there, _)| *is_there) {
        let why = "and the demo's temporary keys and settings do not fit them";
        return Err(format!("the database has {what} of other programs, {why}: use another database").into());
    }
    Ok(pending.into_iter().map(|(id, _)| id).collect())
}
