//! Repairs ordering keys whose rows disagree with their deliveries: recounts the deliveries, and makes the first one
//! claimable.

use serde_json::json;
use sqlx::{Connection, PgConnection};

use crate::queue::operate::action_log::log_action;
use crate::queue::operate::single::Operator;
use crate::queue::ordering::unblock::{ChannelAndKey, make_heads_claimable};
use crate::queue::sql::count_postponed_ends;

/// A host that records to the key waits behind this lock, and this lock waits for such a host.
const BEGIN_WITH_LOCK_TIMEOUT_SQL: &str = "begin; set local lock_timeout = '500ms'";

/// One row with the true `unfinished` and `last_ordinal` of the key `o`. A postponed end counts as unfinished.
macro_rules! actual_key_counts {
    () => {
        concat! {
            "(select pg_catalog.count(*) + ", count_postponed_ends!(), ", greatest(o.last_ordinal, pg_catalog.max(d.ordinal))
                from postrider.deliveries d
               where d.channel = o.channel and d.ordering_key = o.ordering_key and d.status in ('pending', 'failed'))"
        }
    };
}

/// Repairs every key that an audit reports as `key_miscounted` or `key_without_head`, each in a transaction of its own,
/// and returns how many there were. It reads all keys, and their unfinished deliveries. Records a `key_repaired` event
/// for each.
///
/// # Errors
/// The database failed, or a host kept such a key locked for half a second. Call it again.
pub async fn repair_keys(connection: &mut PgConnection, by: &Operator) -> Result<u64, sqlx::Error> {
    let broken_keys: Vec<ChannelAndKey> = sqlx::query_as(concat! {
        "select o.channel, o.ordering_key
           from postrider.delivery_orderings o
          where (o.unfinished, o.last_ordinal) <> ", actual_key_counts!(), "
             or (select d.status = 'pending' and not (d.claimable or d.parked)
                        and not exists (select from postrider.delivery_releases r
                                         where r.channel = o.channel and r.ordering_key = o.ordering_key and r.due_at = '-infinity')
                   from postrider.deliveries d
                  where d.channel = o.channel and d.ordering_key = o.ordering_key and d.status in ('pending', 'failed')
                  order by d.ordinal
                  limit 1)"
    })
    .fetch_all(&mut *connection)
    .await?;

    for key in &broken_keys {
        let mut transaction = connection.begin_with(BEGIN_WITH_LOCK_TIMEOUT_SQL).await?;
        // The count is a statement of its own, so that it sees what was committed before the key was locked.
        for statement in [
            "select from postrider.delivery_orderings o where o.channel = $1 and o.ordering_key = $2 for update",
            concat!(
                "update postrider.delivery_orderings o set (unfinished, last_ordinal) = ",
                actual_key_counts!(),
                " where o.channel = $1 and o.ordering_key = $2"
            ),
        ] {
            sqlx::query(statement).bind(&key.0).bind(&key.1).execute(&mut *transaction).await?;
        }

        let has_locked = true;
        make_heads_claimable(&mut transaction, std::slice::from_ref(key), has_locked).await?;
        log_action(&mut transaction, "key_repaired", &json!({ "channel": key.0, "by": by.name() })).await?;
        transaction.commit().await?;
    }
    Ok(broken_keys.len() as u64)
}
