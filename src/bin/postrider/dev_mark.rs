//! Tells a database of `postrider dev` from one that a real service delivers from.
//!
//! Every process declares its channels at its start, and `dev` notes the time after it has done so. A later declaration
//! of a built-in channel is therefore that of a real service, in any release. The host's own channels do not count,
//! because `dev` leaves them alone. The demo sets the same mark as `dev`.

use postrider::channels::built_in;
use sqlx::PgConnection;

use crate::arguments::networks::Networks;
use crate::connection::query_failure;
use crate::failure::Failure;

/// The last process that started with the built-in channels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServedBy {
    Nobody,
    Dev,
    Service,
}

/// Works with the schema of any release and without one, because `dev` asks before it migrates.
pub(crate) async fn served_by(connection: &mut PgConnection) -> Result<ServedBy, sqlx::Error> {
    let (has_queue, has_channels): (bool, bool) = sqlx::query_as(
        "select to_regclass('postrider.deliveries') is not null, to_regclass('postrider.channels') is not null",
    )
    .fetch_one(&mut *connection)
    .await?;
    if !has_queue {
        return Ok(ServedBy::Nobody);
    }

    let built_in_names: Vec<String> = built_in().iter().map(|channel| channel.name.to_string()).collect();
    if has_channels {
        let (is_marked, is_declared_later): (bool, bool) = sqlx::query_as(
            "select mark.at is not null,
                    exists (select from postrider.channels c
                             where c.name = any ($1) and c.declared_at > coalesce(mark.at, '-infinity'))
               from (select (select (to_jsonb(c) ->> 'dev_started_at')::timestamptz from postrider.compatibility c)) mark (at)",
        )
        .bind(&built_in_names)
        .fetch_one(&mut *connection)
        .await?;
        if is_declared_later {
            return Ok(ServedBy::Service);
        }
        if is_marked {
            return Ok(ServedBy::Dev);
        }
    }

    // The first release declared no channels.
    let attempted_sql =
        "select exists (select from postrider.deliveries d where d.channel = any ($1) and d.attempt > 0)";
    let was_attempted: bool = sqlx::query_scalar(attempted_sql).bind(&built_in_names).fetch_one(connection).await?;
    Ok(if was_attempted { ServedBy::Service } else { ServedBy::Nobody })
}

/// Counts the declarations up to `seconds` from now as those of `dev`.
pub(crate) async fn mark_as_dev(connection: &mut PgConnection, seconds: f64) -> Result<(), sqlx::Error> {
    let mark = "update postrider.compatibility set dev_started_at = statement_timestamp() + make_interval(secs => $1)";
    sqlx::query(mark).bind(seconds).execute(connection).await.map(drop)
}

/// Counts all declarations as those of a real service.
pub(crate) async fn mark_as_service(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    sqlx::query("update postrider.compatibility set dev_started_at = null").execute(connection).await.map(drop)
}

/// The networks that receivers in this database may be in. In that of `dev`, a URL may begin with `http://localhost`.
pub(crate) async fn allowed_networks(connection: &mut PgConnection, given: &Networks) -> Result<Networks, Failure> {
    let marked = "select exists (select from postrider.compatibility c where c.dev_started_at is not null)";
    let is_dev = async {
        let is_marked: bool = sqlx::query_scalar(marked).fetch_one(&mut *connection).await?;
        Ok::<_, sqlx::Error>(is_marked && served_by(connection).await? == ServedBy::Dev)
    };
    let mut networks = given.clone();
    networks.is_confined = is_dev.await.map_err(query_failure("reading the channels"))?;
    Ok(networks)
}
