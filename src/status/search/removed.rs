//! Finds receivers that no longer exist. Deliveries outlast a receiver, but only the action of its removal has its
//! name.

use sqlx::PgConnection;

/// A receiver as it was when it was removed.
#[derive(sqlx::FromRow)]
pub(in crate::status) struct RemovedReceiver {
    pub(in crate::status) id: String,
    /// The beginning of its name that matched, in the stored letter case.
    pub(super) beginning: String,
    /// Whether that is all of its name.
    pub(super) is_whole: bool,
    pub(super) is_endpoint: bool,
}

/// The removed receivers whose name is `text` in any letter case, with or without a description in brackets.
pub(in crate::status) async fn find_by_name(
    connection: &mut PgConnection,
    text: &str,
) -> Result<Vec<RemovedReceiver>, sqlx::Error> {
    sqlx::query_as(
        "select n.id, pg_catalog.left(n.name, pg_catalog.length($1)) as beginning,
                pg_catalog.length(n.name) = pg_catalog.length($1) as is_whole, n.is_endpoint is true as is_endpoint
           from postrider.events e
          cross join lateral (select e.payload ->> 'owner', e.payload ->> 'name', e.payload ->> 'receiver' = 'endpoint')
                as n (id, name, is_endpoint)
          where e.kind = 'receiver_removed' and n.id is not null
            and pg_catalog.lower(pg_catalog.left(pg_catalog.split_part(e.payload ->> 'name', ' (', 1), 200))
                = pg_catalog.lower(pg_catalog.left(pg_catalog.split_part($1, ' (', 1), 200))
            and pg_catalog.starts_with(pg_catalog.lower(n.name) || ' (', pg_catalog.lower($1) || ' (')",
    )
    .bind(text)
    .fetch_all(connection)
    .await
}

/// The last name of the receiver with this id, if the history has its removal. `noun` is its kind.
#[cfg(feature = "http")]
pub(crate) async fn find_name(
    connection: &mut PgConnection,
    noun: &str,
    id: &str,
) -> Result<Option<String>, sqlx::Error> {
    let find = sqlx::query_scalar(
        "select coalesce(e.payload ->> 'name', $2)
           from postrider.events e
          where e.kind = 'receiver_removed' and e.payload ->> 'receiver' = $1 and e.payload ->> 'owner' = $2
          order by e.recorded_at desc
          limit 1",
    );
    find.bind(noun).bind(id).fetch_optional(connection).await
}
