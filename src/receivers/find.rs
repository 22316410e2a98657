//! Finds receivers by id or name, and lists them.

use std::collections::{BTreeSet, HashMap};

use chrono::{DateTime, Utc};
use serde::ser::Error as _;
use serde::{Serialize, Serializer};
use serde_json::json;
use sqlx::{AssertSqlSafe, PgConnection};
use uuid::Uuid;

use super::{Receiver, ReceiverKind, Receivers, known_customers};
use crate::model::names::WEBHOOK;
use crate::queue::pooler::statement;
use crate::queue::{HoldKind, holds};

/// The receiver with this id, if there is one.
///
/// # Errors
/// The database failed.
pub async fn get(
    receivers: &dyn Receivers,
    connection: &mut PgConnection,
    id: &str,
) -> Result<Option<Receiver>, sqlx::Error> {
    Ok(find(receivers, connection, &[id], None).await?.pop())
}

/// The receivers with this name. There are none if `name` is also a receiver's id, because an id always means itself.
/// An endpoint has its customer's name, and the one that lists show, such as `acme (billing)`. If a customer is
/// known by exactly that name, the name means that customer, even while it has no endpoint.
///
/// # Errors
/// The database failed.
pub async fn named(
    receivers: &dyn Receivers,
    connection: &mut PgConnection,
    name: &str,
) -> Result<Vec<Receiver>, sqlx::Error> {
    Ok(named_each(receivers, connection, &[name]).await?.remove(name).unwrap_or_default())
}

/// Like [`named`], for many names in a fixed number of statements. Leaves out the names that mean no receiver.
pub(crate) async fn named_each(
    receivers: &dyn Receivers,
    connection: &mut PgConnection,
    names: &[&str],
) -> Result<HashMap<String, Vec<Receiver>>, sqlx::Error> {
    // A role that may only use the queue still names owners by their ids.
    if names.is_empty() || can_read_receivers(receivers, connection).await? != Some(true) {
        return Ok(HashMap::new());
    }
    let names: BTreeSet<&str> = names.iter().copied().collect();
    let texts: BTreeSet<&str> = names.iter().flat_map(|name| possible_customers(name).chain([*name])).collect();
    let found = find_each(receivers, connection, &Vec::from_iter(texts)).await?;

    let mut by_text: HashMap<&str, Vec<Receiver>> = HashMap::new();
    let mut by_text_and_name: HashMap<(&str, &str), Vec<Receiver>> = HashMap::new();
    for (text, receiver) in &found {
        by_text.entry(text.as_str()).or_default().push(receiver.clone());
        by_text_and_name.entry((text.as_str(), receiver.name.as_str())).or_default().push(receiver.clone());
    }

    let mut meant = HashMap::new();
    let mut described_endpoints = Vec::new();
    for name in names {
        let described = possible_customers(name).find_map(|customer| by_text_and_name.remove(&(customer, name)));
        if let Some(exact) = by_text.remove(name) {
            meant.insert(name.to_owned(), exact);
        } else if let Some(described) = described {
            if described.iter().any(|receiver| receiver.channel.as_str() == WEBHOOK) {
                described_endpoints.push(name);
            }
            meant.insert(name.to_owned(), described);
        }
    }

    let customers = known_customers(connection, &described_endpoints).await?;
    meant.retain(|name, found| !customers.contains(name) && found.iter().all(|receiver| receiver.id != *name));
    Ok(meant)
}

/// `acme (billing)` is one endpoint of a customer, whose own name may have brackets too.
fn possible_customers(name: &str) -> impl Iterator<Item = &str> {
    name.match_indices(" (").map(|(end, _)| &name[..end])
}

/// Pairs each of `texts` with the receivers that have it as their id or name.
async fn find_each(
    receivers: &dyn Receivers,
    connection: &mut PgConnection,
    texts: &[&str],
) -> Result<Vec<(String, Receiver)>, sqlx::Error> {
    let of_one_text = receivers
        .select()
        .replace("$1", "array[wanted.name]")
        .replace("$2", "array[wanted.id]")
        .replace("$3", "wanted.name");
    // Planner hint: with `offset 0`, each text is looked up in the indexes.
    let statement = format!(
        "select wanted.name, r.id, r.name, r.url, r.channel
           from rows from (pg_catalog.unnest($1::text[]), pg_catalog.unnest($2::uuid[])) as wanted (name, id)
          cross join lateral ({of_one_text} offset 0) as r (id, name, url, channel)"
    );

    let uuids: Vec<Option<Uuid>> = texts.iter().map(|text| text.parse().ok()).collect();
    let rows: Vec<(String, String, String, Option<String>, String)> =
        sqlx::query_as(AssertSqlSafe(statement)).bind(texts).bind(uuids).fetch_all(connection).await?;
    let (texts, rows): (Vec<_>, Vec<_>) =
        rows.into_iter().map(|(text, id, name, url, channel)| (text, (id, name, url, channel))).unzip();
    Ok(texts.into_iter().zip(decode_rows(rows)?).collect())
}

/// The names of those `ids` that are registered, by id.
///
/// # Errors
/// The database failed.
pub async fn names(
    receivers: &dyn Receivers,
    connection: &mut PgConnection,
    ids: &[&str],
) -> Result<HashMap<String, String>, sqlx::Error> {
    Ok(find(receivers, connection, ids, None).await?.into_iter().map(|found| (found.id, found.name)).collect())
}

/// Lists up to `limit` receivers of several kinds, sorted by name and beginning behind `after`. `text` is an id, or a
/// part of a name or of a URL before the query, in any case. Kinds that the role may not read are left out.
///
/// # Errors
/// The database failed.
pub async fn search(
    kinds: &[&dyn Receivers],
    connection: &mut PgConnection,
    text: &str,
    after: Option<&Receiver>,
    limit: u32,
) -> Result<Vec<Receiver>, sqlx::Error> {
    let Some(all) = build_select_all_sql(kinds, connection).await? else { return Ok(Vec::new()) };
    let statement = format!(
        "select r.id, r.name, r.url, r.channel
           from ({all}) as r (id, name, url, channel)
          where ($3 = '' or r.id = $3 or pg_catalog.strpos(pg_catalog.lower(r.name), pg_catalog.lower($3)) > 0
                 or pg_catalog.strpos(pg_catalog.lower(pg_catalog.split_part(r.url, '?', 1)), pg_catalog.lower($3)) > 0)
            and ($4::text is null or (pg_catalog.lower(r.name), r.id) > (pg_catalog.lower($4), $5))
          order by pg_catalog.lower(r.name), r.id
          limit $6"
    );
    let rows = sqlx::query_as(AssertSqlSafe(statement))
        .bind(Vec::<String>::new())
        .bind(Vec::<Uuid>::new())
        .bind(text)
        .bind(after.map(|after| after.name.as_str()))
        .bind(after.map(|after| after.id.as_str()))
        .bind(i64::from(limit))
        .persistent(false);
    decode_rows(rows.fetch_all(connection).await?)
}

/// The receivers that have one of `texts` as their id, name or URL, in any letter case. It reads all receivers once.
pub(crate) async fn find_by_id_name_or_url(
    kinds: &[&dyn Receivers],
    connection: &mut PgConnection,
    texts: &[String],
) -> Result<Vec<Receiver>, sqlx::Error> {
    let Some(all) = build_select_all_sql(kinds, connection).await? else { return Ok(Vec::new()) };
    let statement = format!(
        "with texts (text) as (select pg_catalog.lower(t.text) from pg_catalog.unnest($4::text[]) as t (text))
         select r.id, r.name, r.url, r.channel
           from ({all}) as r (id, name, url, channel)
          where pg_catalog.lower(r.id) in (table texts) or pg_catalog.lower(r.name) in (table texts)
             or pg_catalog.lower(pg_catalog.split_part(r.url, '?', 1)) in (table texts)"
    );
    let rows = sqlx::query_as(AssertSqlSafe(statement)).bind(Vec::<String>::new()).bind(Vec::<Uuid>::new());
    decode_rows(rows.bind("").bind(texts).persistent(false).fetch_all(connection).await?)
}

/// A query for all receivers of those `kinds` that the role may read. It has the parameters of [`Receivers::select`],
/// but ignores them.
async fn build_select_all_sql(
    kinds: &[&dyn Receivers],
    connection: &mut PgConnection,
) -> Result<Option<String>, sqlx::Error> {
    let mut selects = Vec::new();
    for kind in kinds {
        if can_read_receivers(*kind, connection).await? == Some(true) {
            selects.push(format!("({} or true)", kind.select()));
        }
    }
    Ok((!selects.is_empty()).then(|| selects.join(" union all ")))
}

/// The receivers that have one of `ids`, or this name.
pub(crate) async fn find(
    receivers: &dyn Receivers,
    connection: &mut PgConnection,
    ids: &[&str],
    name: Option<&str>,
) -> Result<Vec<Receiver>, sqlx::Error> {
    if (ids.is_empty() && name.is_none()) || can_read_receivers(receivers, connection).await?.is_none() {
        return Ok(Vec::new());
    }
    let uuids: Vec<Uuid> = ids.iter().filter_map(|id| id.parse().ok()).collect();
    decode_rows(sqlx::query_as(receivers.select()).bind(ids).bind(uuids).bind(name).fetch_all(connection).await?)
}

fn decode_rows(rows: Vec<(String, String, Option<String>, String)>) -> Result<Vec<Receiver>, sqlx::Error> {
    let read = |(id, name, url, channel): (_, _, _, String)| {
        Ok(Receiver { id, name, url, channel: channel.parse().map_err(sqlx::Error::decode)? })
    };
    rows.into_iter().map(read).collect()
}

async fn can_read_receivers(
    receivers: &dyn Receivers,
    connection: &mut PgConnection,
) -> Result<Option<bool>, sqlx::Error> {
    let (schema, table) = receivers.table().split_once('.').unwrap_or_default();
    can_read_tables(connection, schema, &[table]).await
}

/// Whether the role may read all these tables, or `None` if one does not exist. Asks the catalog, because a statement
/// that fails would abort the caller's transaction.
pub(crate) async fn can_read_tables(
    connection: &mut PgConnection,
    schema: &str,
    tables: &[&str],
) -> Result<Option<bool>, sqlx::Error> {
    statement::query_scalar(
        "select pg_catalog.bool_and(pg_catalog.has_schema_privilege(n.oid, 'usage') and pg_catalog.has_table_privilege(c.oid, 'select'))
           from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace
          where n.nspname = $1::name and c.relname = any ($2::name[])
         having pg_catalog.count(*) = pg_catalog.cardinality($2)",
    )
    .bind(schema)
    .bind(tables)
    .fetch_optional(connection)
    .await
}

/// A receiver as operators see it. It serializes to the fields of its details, `hold_kind`, `held_since` and
/// `held_by`.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Listed<D> {
    /// The parts that every receiver has.
    pub receiver: Receiver,
    /// The settings and state of its kind.
    pub details: D,
    /// When its hold began, if it is held.
    pub held_since: Option<DateTime<Utc>>,
    /// The author of its hold. `None` if it is not held, or held until a probe succeeds.
    pub held_by: Option<String>,
    /// The kind of its hold, if it is held.
    pub hold_kind: Option<HoldKind>,
}

impl<D: Serialize> Serialize for Listed<D> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // With `flatten`, details that have the same fields would show them twice.
        let details = serde_json::to_value(&self.details).and_then(serde_json::from_value);
        let mut fields: serde_json::Map<_, _> = details.map_err(S::Error::custom)?;
        fields.extend([("held_since".into(), json!(self.held_since)), ("held_by".into(), json!(self.held_by))]);
        fields.insert("hold_kind".into(), json!(self.hold_kind));
        fields.serialize(serializer)
    }
}

/// Lists the receivers of a kind with their holds: all, or those with this name.
///
/// # Errors
/// The database has no table for the kind, or it failed.
pub async fn list<K: ReceiverKind>(
    kind: &K,
    connection: &mut PgConnection,
    name: Option<&str>,
) -> Result<Vec<Listed<K::Details>>, sqlx::Error> {
    let details = kind.details(connection, name).await?;
    let ids: Vec<&str> = details.iter().filter(|_| name.is_none()).map(|(id, _)| id.as_str()).collect();
    let found = find(kind, connection, &ids, name).await?;
    let mut found: HashMap<_, _> = found.into_iter().map(|receiver| (receiver.id.clone(), receiver)).collect();
    let listed = details.into_iter().filter_map(|(id, details)| Some((found.remove(&id)?, details)));
    with_holds(connection, listed.collect()).await
}

/// Adds their holds to receivers and their details.
pub(crate) async fn with_holds<D>(
    connection: &mut PgConnection,
    receivers: Vec<(Receiver, D)>,
) -> Result<Vec<Listed<D>>, sqlx::Error> {
    let ids: Vec<&str> = receivers.iter().map(|(receiver, _)| receiver.id.as_str()).collect();
    let holds = holds(connection, None, Some(&ids), u32::MAX)
        .await?
        .into_iter()
        .map(|hold| ((hold.held.channel, hold.held.owner), (hold.hold_kind, hold.held.held_since, hold.held.held_by)));
    let mut holds: HashMap<_, _> = holds.collect();
    let listed = |(receiver, details): (Receiver, D)| {
        let hold = holds.remove(&(receiver.channel.to_string(), receiver.id.clone()));
        let (hold_kind, held_since, held_by) = hold.unwrap_or_default();
        Listed { receiver, details, held_since, held_by, hold_kind }
    };
    Ok(receivers.into_iter().map(listed).collect())
}
