//! The history of acts as people read it, with the names of receivers in place of their ids.

mod acts;

use std::collections::HashMap;

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use self::acts::act_page;
pub use self::acts::{ActCursor, ActFilter, ActPage, ActTopic};
use super::search::removed;
use crate::channels::logout::Clients;
use crate::channels::scim::Destinations;
use crate::channels::ssf::{StreamStatus, Streams};
use crate::channels::webhook::Endpoints;
use crate::channels::{receiver_names, receivers_named};
use crate::model::boxed::BoxFuture;
use crate::queue::{self, Operator, OperatorAct};
use crate::receivers::{ReceiverKind, Receivers};

/// One act.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Entry {
    /// The id of its row in `postrider.events`, or of the first batch that matches.
    pub id: Uuid,
    /// When it was done.
    pub recorded_at: DateTime<Utc>,
    /// Its author.
    pub by: String,
    /// The kind of the event, such as `owner_held`.
    pub kind: String,
    /// The act in words, without the author, and with the names of that time.
    pub words: String,
    /// Lines for its filter and receivers, and for each setting that it changed.
    pub changes: Vec<String>,
    /// All that it has recorded.
    pub payload: Value,
    /// The channel and the id of its receiver, if that is still registered.
    #[serde(skip)]
    pub receiver: Option<(String, String)>,
}

/// Reads up to `limit` acts behind `after`, the latest first. Call it outside a transaction: a role that may use only the queue
/// fails to read the names of receivers, and then gets their ids.
///
/// # Errors
/// The database failed.
pub fn page<'a>(
    connection: &'a mut PgConnection,
    filter: &'a ActFilter,
    after: Option<ActCursor>,
    limit: u32,
) -> BoxFuture<'a, Result<ActPage<Entry>, sqlx::Error>> {
    Box::pin(async move {
        let mut named = Vec::new();
        if let Some(name) = &filter.about {
            named.extend(receivers_named(connection, None, name).await?.into_iter().map(|receiver| receiver.id));
            named.extend(removed::named(connection, name).await?.into_iter().map(|receiver| receiver.id));
        }
        let ActPage { acts, next, is_cut } = act_page(connection, filter, &named, after, limit).await?;
        let owners: Vec<_> = acts.iter().map(|(_, act)| (channel(act), act.text_field("owner"))).collect();
        let names = receiver_names(connection, &owners).await;
        let names = names.inspect_err(|error| tracing::debug!(%error, "cannot read the names of receivers"));
        let names = names.unwrap_or_default();
        Ok(ActPage { acts: acts.iter().map(|(id, act)| entry(*id, act, &names)).collect(), next, is_cut })
    })
}

fn entry(id: Uuid, act: &OperatorAct, names: &HashMap<(String, String), String>) -> Entry {
    let owner = act.text_field("owner");
    let receiver = (channel(act).to_owned(), owner.to_owned());
    let name = names.get(&receiver);
    // Earlier releases stored no name, and no act stores a person's.
    let of_that_time = act.payload()["owner_name"].as_str().or(name.map(String::as_str));
    // Other ids are readable, and could be a part of another word.
    let words = match of_that_time.filter(|_| Uuid::try_parse(owner).is_ok()) {
        Some(name) => act.words().replace(owner, name),
        None => act.words(),
    };
    let announcement = act.payload()["announcement"].as_str().map(|id| format!("id: {id}"));
    Entry {
        id,
        recorded_at: act.recorded_at,
        by: act.by().to_owned(),
        kind: act.kind.clone(),
        words: withdrawal(act).unwrap_or(words),
        changes: announcement.into_iter().chain(act.describe_changes()).collect(),
        payload: act.payload().clone(),
        receiver: name.is_some().then_some(receiver),
    }
}

/// The words for a cancel of all e-mails of an announcement.
fn withdrawal(act: &OperatorAct) -> Option<String> {
    let mut filters = act.payload()["filter"].as_object()?.keys();
    let subject = act.payload()["subject"].as_str()?;
    (act.kind == "deliveries_cancelled" && filters.all(|name| name == "announcement" || name == "channel"))
        .then(|| format!("withdrew “{subject}”: {}", act.words()))
}

/// The channel of an act's owner. An act on a registered receiver names its kind instead.
fn channel(act: &OperatorAct) -> &str {
    let kinds = [
        (Endpoints::NOUN, Endpoints.channels()),
        (Clients::NOUN, Clients.channels()),
        (Streams::NOUN, Streams.channels()),
        (Destinations::NOUN, Destinations.channels()),
    ];
    let kind = kinds.into_iter().find(|(noun, _)| *noun == act.text_field("receiver"));
    kind.and_then(|(_, channels)| channels.first().copied()).unwrap_or_else(|| act.text_field("channel"))
}

/// Records that an operator has paused, resumed or disabled a stream.
///
/// # Errors
/// The database failed.
pub async fn note_stream_status(
    transaction: &mut PgConnection,
    stream: Uuid,
    status: StreamStatus,
    by: &Operator,
) -> Result<(), sqlx::Error> {
    let act = json!({ "receiver": Streams::NOUN, "owner": stream, "status": status, "by": by.name() });
    queue::log_action(transaction, "receiver_changed", &act).await
}
