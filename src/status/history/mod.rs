//! The history of actions as people read it, with the names of receivers in place of their ids.
//!
//! Each action is a row of `postrider.events`, and has one of these kinds among others:
//!
//! - `delivery_retried`, `delivery_cancelled`, `deliveries_retried` and `deliveries_cancelled` have the ids of the
//!   deliveries and their `receivers`. A bulk action also has its `filter`, and the numbers `planned`, `left_out`,
//!   `count` (changed) and `under_way`.
//! - `delivery_made_due`, `deliveries_made_due` and `deliveries_moved` have the delivery, or the channels and the
//!   `count`.
//! - `owner_held`, `owner_released`, `channel_held` and `channel_released` have the channel, the `owner` and its
//!   `owner_name`.
//! - `receiver_added`, `receiver_changed` and `receiver_removed` have each setting that differs, with its old and new
//!   value.
//!
//! A search for an account's id also finds the entries `access_ended`, which the SCIM channel writes.
//!
//! Reading a secret, a SCIM sync without a takeover, and a test message from the command line leave no entry.

mod actions;
mod ended_access;

use std::collections::HashMap;

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

#[cfg(feature = "http")]
pub(crate) use self::actions::latest_action_ids;
use self::actions::read_action_page;
pub use self::actions::{ActionCursor, ActionFilter, ActionPage, ActionTopic};
use super::search::removed;
use crate::channels::logout::Clients;
use crate::channels::mail::owners_of_address;
use crate::channels::scim::Destinations;
use crate::channels::scim::ended_access::ACCESS_ENDED;
use crate::channels::ssf::{StreamStatus, Streams};
use crate::channels::webhook::Endpoints;
use crate::channels::{receiver_names, receivers_named};
use crate::model::boxed::BoxFuture;
use crate::queue::{self, Operator, OperatorAct};
use crate::receivers::{ReceiverKind, Receivers};

/// One action.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct HistoryEntry {
    /// The id of its row in `postrider.events`, or of the first batch that matches.
    pub id: Uuid,
    /// When it was done.
    pub recorded_at: DateTime<Utc>,
    /// Its author.
    pub by: String,
    /// The kind of the event, such as `owner_held`.
    pub kind: String,
    /// The action in words, without the author, and with the names of that time.
    pub words: String,
    /// Lines for its filter and receivers, and for each setting that it changed.
    pub changes: Vec<String>,
    /// All that it has recorded.
    pub payload: Value,
    /// The channel and the id of its receiver, if that is still registered.
    #[serde(skip)]
    pub receiver: Option<(String, String)>,
}

/// Reads up to `limit` actions behind `after`, the latest first. Call it outside a transaction: a role that may use
/// only the queue fails to read the names of receivers, and then gets their ids.
///
/// # Errors
/// The database failed.
pub fn read_page<'a>(
    connection: &'a mut PgConnection,
    filter: &'a ActionFilter,
    after: Option<ActionCursor>,
    limit: u32,
) -> BoxFuture<'a, Result<ActionPage<HistoryEntry>, sqlx::Error>> {
    Box::pin(async move {
        let mut named = Vec::new();
        if let Some(name) = &filter.about {
            named.extend(receivers_named(connection, None, name).await?.into_iter().map(|receiver| receiver.id));
            named.extend(owners_of_address(connection, name).await?);
            named.extend(removed::find_by_name(connection, name).await?.into_iter().map(|receiver| receiver.id));
        }
        let mut page = read_action_page(connection, filter, &named, after, limit).await?;
        ended_access::add_to_page(connection, &mut page, filter, after, limit).await?;

        let ActionPage { actions, next, is_truncated } = page;
        let owners: Vec<_> =
            actions.iter().map(|(_, action)| (owner_channel(action), action.text_field("owner"))).collect();
        let names = receiver_names(connection, &owners).await;
        let names = names.inspect_err(|error| tracing::debug!(%error, "cannot read the names of receivers"));
        let names = names.unwrap_or_default();
        Ok(ActionPage {
            actions: actions.iter().map(|(id, action)| build_entry(*id, action, &names)).collect(),
            next,
            is_truncated,
        })
    })
}

fn build_entry(id: Uuid, action: &OperatorAct, names: &HashMap<(String, String), String>) -> HistoryEntry {
    let owner = action.text_field("owner");
    let receiver = (owner_channel(action).to_owned(), owner.to_owned());
    let name = names.get(&receiver);
    // Earlier releases stored no name, and no action stores a person's.
    let of_that_time = action.payload()["owner_name"].as_str().or(name.map(String::as_str));
    // Other ids are readable, and could be a part of another word.
    let words = match of_that_time.filter(|_| Uuid::try_parse(owner).is_ok()) {
        Some(name) => action.words().replace(owner, name),
        None => action.words(),
    };
    let announcement = action.payload()["announcement"].as_str().map(|id| format!("id: {id}"));
    let entry = HistoryEntry {
        id,
        recorded_at: action.recorded_at,
        by: action.by().to_owned(),
        kind: action.kind.clone(),
        words: describe_withdrawal(action).unwrap_or(words),
        changes: announcement.into_iter().chain(action.describe_changes()).collect(),
        payload: action.payload().clone(),
        receiver: name.is_some().then_some(receiver),
    };
    if action.kind != ACCESS_ENDED {
        return entry;
    }
    let changes = vec![ended_access::describe_evidence(action).to_owned()];
    HistoryEntry { by: "Postrider".to_owned(), words: ended_access::describe(action), changes, ..entry }
}

/// Describes a cancel of all e-mails of an announcement.
fn describe_withdrawal(action: &OperatorAct) -> Option<String> {
    let mut filters = action.payload()["filter"].as_object()?.keys();
    let subject = action.payload()["subject"].as_str()?;
    (action.kind == "deliveries_cancelled" && filters.all(|name| name == "announcement" || name == "channel"))
        .then(|| format!("withdrew “{subject}”: {}", action.words()))
}

/// The channel of an action's owner. An action on a registered receiver names its kind instead.
fn owner_channel(action: &OperatorAct) -> &str {
    let kinds = [
        (Endpoints::NOUN, Endpoints.channels()),
        (Clients::NOUN, Clients.channels()),
        (Streams::NOUN, Streams.channels()),
        (Destinations::NOUN, Destinations.channels()),
    ];
    let kind = kinds.into_iter().find(|(noun, _)| *noun == action.text_field("receiver"));
    kind.and_then(|(_, channels)| channels.first().copied()).unwrap_or_else(|| action.text_field("channel"))
}

/// Stores that an operator has paused, resumed or disabled a stream.
///
/// # Errors
/// The database failed.
pub async fn store_stream_status_change(
    transaction: &mut PgConnection,
    stream: Uuid,
    status: StreamStatus,
    by: &Operator,
) -> Result<(), sqlx::Error> {
    let action = json!({ "receiver": Streams::NOUN, "owner": stream, "status": status, "by": by.name() });
    queue::log_action(transaction, "receiver_changed", &action).await
}
