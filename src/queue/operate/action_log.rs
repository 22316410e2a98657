//! Logs the actions of operators.
//!
//! An action on many deliveries commits in batches, and each batch must be logged in the transaction that commits it.
//! One row that all batches update would grow to megabytes, and could deadlock with a host that erases a person. So
//! each batch adds a row. The rows that form one entry in the history have consecutive ids, and each row names the
//! entry's first row in the field `act`.

use aws_lc_rs::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sqlx::PgConnection;
use uuid::{Builder, Uuid};

use crate::queue::pooler::statement;

/// The bits of an id that number the batches of an entry.
const BATCH_NUMBER_MASK: u128 = u32::MAX as u128;

/// An action that may take several transactions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BatchedAction {
    id: Uuid,
    /// Every row of the action has them, so each row can be read alone.
    fields: Map<String, Value>,
}

impl BatchedAction {
    pub(crate) fn new() -> Self {
        Self { id: Uuid::now_v7(), fields: Map::new() }
    }

    /// Adds the fields of an object. Those without a value are left out.
    pub(crate) fn with_fields(mut self, fields: Value) -> Self {
        if let Value::Object(fields) = without_nulls(fields) {
            self.fields.extend(fields);
        }
        self
    }

    /// The id of an entry's first row. An action has a further entry for another author who continues it, and for each
    /// receiver whose deliveries it redirects. The id keeps the action's time, because cleanup finds old events by
    /// their ids.
    fn first_event_id(&self, kind: &str, payload: &Value) -> Uuid {
        let hash = digest(&SHA256, json!([self.id, kind, payload["by"], payload["owner"]]).to_string().as_bytes());
        let mut id = *self.id.as_bytes();
        id[6..12].copy_from_slice(&hash.as_ref()[..6]);
        id[12..].fill(0);
        Builder::from_bytes(id).with_version(uuid::Version::SortRand).with_variant(uuid::Variant::RFC4122).into_uuid()
    }

    /// Logs a batch, and names the receivers of `deliveries`. The batches of one action must not run at the same time.
    ///
    /// This takes one statement, because the batch has locked rows that a login may need.
    pub(super) async fn log_batch(
        &self,
        transaction: &mut PgConnection,
        kind: &str,
        deliveries: &[Uuid],
        mut payload: Value,
    ) -> Result<(), sqlx::Error> {
        let first_id = self.first_event_id(kind, &payload);
        if let Value::Object(payload) = &mut payload {
            payload.extend(self.fields.clone());
            payload.insert("act".to_owned(), json!(first_id));
        }

        let insert = sqlx::query(include_str!("log_batch.sql"));
        let insert =
            insert.bind(deliveries).bind(first_id).bind(last_event_id(first_id)).bind(kind).bind(payload.to_string());
        insert.persistent(false).execute(transaction).await.map(drop)
    }
}

/// The highest id that a row can have whose entry begins at `first`.
pub(in crate::queue) const fn last_event_id(first: Uuid) -> Uuid {
    Uuid::from_u128(first.as_u128() | BATCH_NUMBER_MASK)
}

fn without_nulls(value: Value) -> Value {
    let Value::Object(fields) = value else { return value };
    let fields = fields.into_iter().map(|(name, value)| (name, without_nulls(value)));
    fields.filter(|(_, value)| !value.is_null() && *value != json!({})).collect()
}

/// Logs an action that has one transaction. The history lists it, whatever its kind. `payload` names the author in
/// `by`.
pub(crate) async fn log_action(connection: &mut PgConnection, kind: &str, payload: &Value) -> Result<(), sqlx::Error> {
    log_actions(connection, kind, std::slice::from_ref(payload)).await
}

/// Like [`log_action`], for several actions in one statement.
pub(in crate::queue) async fn log_actions(
    connection: &mut PgConnection,
    kind: &str,
    actions: &[Value],
) -> Result<(), sqlx::Error> {
    let ids: Vec<Uuid> = actions.iter().map(|_| Uuid::now_v7()).collect();
    let texts: Vec<String> = actions.iter().map(Value::to_string).collect();
    // The owner's present name is added, because a receiver can be renamed, removed or given to another customer.
    let insert = statement::query(
        "insert into postrider.events (id, kind, payload, is_act)
         select a.id, $2, a.what || pg_catalog.jsonb_strip_nulls(pg_catalog.jsonb_build_object(
                    'owner_name', postrider.receiver_name(coalesce(a.what ->> 'channel', a.what ->> 'receiver'), a.what ->> 'owner'))),
                true
           from rows from (pg_catalog.unnest($1::uuid[]), pg_catalog.unnest($3::jsonb[])) as a (id, what)",
    );
    insert.bind(ids).bind(kind).bind(texts).execute(connection).await.map(drop)
}

/// Adds `receivers` to an action on these deliveries: the present names of their registered receivers, by id.
pub(super) async fn add_receiver_names(
    connection: &mut PgConnection,
    deliveries: &[Uuid],
    mut payload: Value,
) -> Result<Value, sqlx::Error> {
    if deliveries.is_empty() {
        return Ok(payload);
    }
    let receivers = sqlx::query_scalar(
        "select pg_catalog.jsonb_object_agg(o.owner, n.name)
           from (select distinct d.channel, d.owner from postrider.deliveries d where d.id = any ($1)) o
          cross join lateral postrider.receiver_name(o.channel, o.owner) as n (name)
          where n.name is not null",
    );
    if let Some(receivers) = receivers.bind(deliveries).persistent(false).fetch_one(connection).await? {
        payload["receivers"] = receivers;
    }
    Ok(payload)
}
