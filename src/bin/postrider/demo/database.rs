//! Clears what demos leave. A demo's receivers and keys end with it, so its rows would only look like problems.

use chrono::{DateTime, Utc};
use postrider::internal::{TEST_SUBJECT, purge_owners};
use postrider::queue::{OperateError, Operator, cancel, release, release_channel};
use postrider_actors::{ChannelName, DeliveryId};
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use super::Result;
use crate::database_guard::{DEMO_NAME_PREFIX, demo_owners};

const DEMO_CHANNELS: [&str; 4] = ["announcement", "backchannel_logout", "email", "webhook"];

/// The prefix marks an operator's actions as the demo's.
pub(super) fn operator(role: &str) -> Result<Operator> {
    Ok(Operator::new(format!("{DEMO_NAME_PREFIX}{role}")).ok_or("the operator's name is not valid")?)
}

/// Leaves the next program on this database nothing of the demo's to send, no hold, and no receiver for its own
/// messages.
pub(super) async fn finish(connection: &mut PgConnection) -> Result<()> {
    cancel_pending(connection).await?;
    release_holds(connection, DEMO_NAME_PREFIX).await?;
    let owners = demo_owners(connection).await?;
    for statement in [
        // The viewer may have added an endpoint for a real customer. Later messages to it would pass for the demo's.
        "delete from postrider.webhook_endpoints where id::text = any ($2) and not starts_with(owner, $1)",
        // A logout goes to every client with a URI, and an announcement to every active account. The rows stay, because
        // they identify the demo's deliveries.
        "update postrider_identity.oidc_clients set backchannel_logout_uri = null
          where starts_with(id, $1) or id = any ($2)",
        "update postrider_identity.accounts set state = 'closed' where starts_with(handle, $1) and id::text = any ($2)",
    ] {
        sqlx::query(statement).bind(DEMO_NAME_PREFIX).bind(&owners).execute(&mut *connection).await?;
    }
    Ok(())
}

async fn release_holds(connection: &mut PgConnection, author_prefix: &str) -> Result<()> {
    let holds: Vec<(String, Option<String>)> = sqlx::query_as(
        "select channel, owner from postrider.delivery_holds where starts_with(held_by, $1)
          union all
         select name, null from postrider.channels where starts_with(held_by, $1)",
    )
    .bind(author_prefix)
    .fetch_all(&mut *connection)
    .await?;
    let by = operator("script")?;
    for (channel, owner) in holds {
        let channel: ChannelName = channel.parse()?;
        match owner {
            Some(owner) => release(connection, &channel, &owner, &by).await?,
            None => release_channel(connection, &channel, &by).await?,
        };
    }
    Ok(())
}

/// Finds a message of another program that the demo may send, or has sent lately.
pub(super) async fn find_foreign_delivery(connection: &mut PgConnection, since: DateTime<Utc>) -> Result<Option<Uuid>> {
    let query = sqlx::query_scalar(
        "select d.id from postrider.deliveries d
          where d.channel = any ($3) and d.status in ('pending', 'succeeded', 'failed')
            and d.status_since > greatest($4, now() - interval '1 minute')
            and not starts_with(d.owner, $1) and d.owner <> all ($2) and d.subject is distinct from $5
          limit 1",
    );
    let query = query.bind(DEMO_NAME_PREFIX).bind(demo_owners(connection).await?).bind(DEMO_CHANNELS);
    // A plan that was kept while the table was small would read all of it.
    Ok(query.bind(since).bind(TEST_SUBJECT).persistent(false).fetch_optional(connection).await?)
}

async fn cancel_pending(connection: &mut PgConnection) -> Result<()> {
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

/// Deletes the data of earlier demos, and returns the number of their deliveries. Other programs' deliveries stay.
pub(super) async fn clean_up(connection: &mut PgConnection, is_in_own_folder: bool) -> Result<usize> {
    // A demo that was killed has left its holds behind. In the demo's own folder, every hold may be released.
    let author_prefix = if is_in_own_folder { "" } else { DEMO_NAME_PREFIX };
    release_holds(connection, author_prefix).await?;

    let mut transaction = connection.begin().await?;
    let owners = find_earlier_owners(&mut transaction).await?;
    let mut deleted = 0;
    for channel in DEMO_CHANNELS {
        deleted += purge_owners(&mut transaction, &channel.parse()?, &owners).await?;
    }

    for statement in [
        "delete from postrider.webhook_endpoints where id::text = any ($1)",
        "delete from postrider_identity.oidc_clients where id = any ($1)",
    ] {
        sqlx::query(statement).bind(&owners).execute(&mut *transaction).await?;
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

async fn find_earlier_owners(connection: &mut PgConnection) -> sqlx::Result<Vec<String>> {
    let query = sqlx::query_scalar(
        "select unnest($2::text[])
          union
         select c.id from postrider_identity.oidc_clients c where starts_with(c.id, $1)
          union
         select d.owner from postrider.deliveries d where starts_with(d.owner, $1)",
    );
    let known = demo_owners(connection).await?;
    query.bind(DEMO_NAME_PREFIX).bind(known).fetch_all(connection).await
}
