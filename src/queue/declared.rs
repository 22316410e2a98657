//! Stores each channel's maximum age and error kinds in the database. An operator's command may run without the program
//! that defines a channel, so each process writes these values for its channels when it starts.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use postrider_actors::{ChannelPolicy, ErrorKind};
use sqlx::PgConnection;
use sqlx::types::Json;

use super::interval;

/// Writes what `channels` declare.
pub(super) async fn store_declarations(
    connection: &mut PgConnection,
    channels: &[(ChannelPolicy, Vec<ErrorKind>)],
) -> Result<(), sqlx::Error> {
    let names: Vec<&str> = channels.iter().map(|(policy, _)| policy.name.as_str()).collect();
    let ages: Vec<_> = channels.iter().map(|(policy, _)| interval(policy.max_age)).collect();
    let errors: Vec<Json<BTreeMap<_, _>>> = channels
        .iter()
        .map(|(_, errors)| Json(errors.iter().map(|kind| (kind.name(), kind.meaning())).collect()))
        .collect();
    // Sorted, so that replicas that start together lock the rows in one order.
    sqlx::query(
        "insert into postrider.channels as c (name, max_age, errors, declared_at)
         select d.name, d.max_age, d.errors, pg_catalog.statement_timestamp()
           from unnest($1::text[], $2::interval[], $3::jsonb[]) d (name, max_age, errors)
          order by d.name
             on conflict (name) do update
            set max_age = excluded.max_age, errors = excluded.errors, declared_at = excluded.declared_at",
    )
    .bind(names)
    .bind(ages)
    .bind(errors)
    .execute(connection)
    .await?;
    Ok(())
}

/// The names and maximum ages of all channels: as the process that last started with each declared it, and as in
/// `known` for those that no process has declared.
///
/// # Errors
/// The database failed.
pub async fn policies(
    connection: &mut PgConnection,
    known: &[ChannelPolicy],
) -> Result<Vec<ChannelPolicy>, sqlx::Error> {
    let rows: Vec<(String, i64)> = sqlx::query_as(
        "select c.name, (extract(epoch from c.max_age) * 1000)::bigint from postrider.channels c order by c.name",
    )
    .fetch_all(connection)
    .await?;
    let age = |millis: i64| Duration::from_millis(millis.try_into().unwrap_or(0));
    let declared =
        rows.into_iter().filter_map(|(name, millis)| Some(ChannelPolicy::new(name.parse().ok()?, age(millis))));
    let mut policies: Vec<ChannelPolicy> = declared.collect();
    for policy in known {
        if !policies.iter().any(|declared| declared.name == policy.name) {
            policies.push(policy.clone());
        }
    }
    Ok(policies)
}

/// The meanings of the error kinds that `channel` declared, by name.
///
/// # Errors
/// The database failed.
pub async fn error_meanings(
    connection: &mut PgConnection,
    channel: &str,
) -> Result<HashMap<String, String>, sqlx::Error> {
    let errors: Option<Json<HashMap<String, String>>> =
        sqlx::query_scalar("select c.errors from postrider.channels c where c.name = $1")
            .bind(channel)
            .fetch_optional(connection)
            .await?;
    Ok(errors.map(|Json(errors)| errors).unwrap_or_default())
}

/// The names of the error kinds that any channel declared.
///
/// # Errors
/// The database failed.
pub async fn error_kinds(connection: &mut PgConnection) -> Result<Vec<String>, sqlx::Error> {
    sqlx::query_scalar("select distinct pg_catalog.jsonb_object_keys(c.errors) from postrider.channels c order by 1")
        .fetch_all(connection)
        .await
}
