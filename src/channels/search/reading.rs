//! Works out which filters an operator means by one text.

use std::fmt;

use postrider_actors::{Reason, Status};
use sqlx::PgConnection;
use uuid::Uuid;

use super::{Criteria, Criterion, as_owner, registered};
use crate::channels::built_in;
use crate::model::names;
use crate::queue::{self, DeliverySearch, ShortId, Term, declared};

/// One meaning of a text: the filters that it stands for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reading(Vec<(Criterion, String)>);

impl Reading {
    /// The filters and their values.
    pub fn filters(&self) -> &[(Criterion, String)] {
        &self.0
    }
}

impl fmt::Display for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<_> =
            self.0.iter().map(|(criterion, value)| format!("{} “{value}”", criterion.words())).collect();
        f.write_str(&parts.join(" and "))
    }
}

/// The meanings of a text, the most likely first. There is at least one. A text that names nothing as a whole may name
/// two things, as `acme invoice 7` does.
///
/// # Errors
/// The database failed.
pub async fn readings(connection: &mut PgConnection, text: &str) -> Result<Vec<Reading>, sqlx::Error> {
    let text = text.trim();
    let whole = meanings(connection, text, true).await?;
    if !whole.is_empty() {
        return Ok(whole.into_iter().map(|meaning| Reading(vec![meaning])).collect());
    }
    // The name of an endpoint ends with its description in brackets.
    let end_of_first = text.find(") ").map(|at| at + 1).or_else(|| text.find(' '));
    if let Some((first, rest)) = end_of_first.map(|at| text.split_at(at))
        && let Some(first) = meanings(connection, first, true).await?.into_iter().next()
    {
        let rest = rest.trim_start_matches([' ', '·']);
        let lacks_receiver = !matches!(first.0, Criterion::Customer | Criterion::Receiver | Criterion::To);
        let second = meanings(connection, rest, lacks_receiver).await?.into_iter().find(|second| second.0 != first.0);
        let second = second.unwrap_or_else(|| unknown(rest));
        if second.0 != first.0 {
            return Ok(vec![Reading(vec![first, second])]);
        }
    }
    Ok(vec![Reading(vec![unknown(text)])])
}

/// The filter for a text that no index knows.
fn unknown(text: &str) -> (Criterion, String) {
    let text = unmasked(text);
    let is_address = text.contains('@') && !text.contains("://");
    let is_in_brackets = message_id(&text).is_some_and(|id| id.starts_with('<'));
    match (is_address, is_in_brackets) {
        (true, true) => (Criterion::MessageId, message_id(&text).unwrap_or_default().to_owned()),
        (true, false) => (Criterion::To, text),
        (false, _) if text.ends_with('*') => (Criterion::EventType, text),
        (false, _) => (Criterion::Text, text),
    }
}

/// A URL without its query, which the page masks.
fn unmasked(text: &str) -> String {
    text.split('?').next().filter(|url| url.contains("://")).unwrap_or(text).to_owned()
}

/// The text without the name of the header, if it has the form of a `Message-ID`.
fn message_id(text: &str) -> Option<&str> {
    let named = text.split_once(':').filter(|(name, _)| name.eq_ignore_ascii_case("message-id"));
    Some(named.map_or(text, |(_, id)| id.trim())).filter(|id| id.contains('@') && !id.contains(' '))
}

/// The filters that have this text as a value that exists.
async fn meanings(
    connection: &mut PgConnection,
    text: &str,
    may_be_receiver: bool,
) -> Result<Vec<(Criterion, String)>, sqlx::Error> {
    let mut found = Vec::new();
    let short_id = text.parse::<ShortId>().ok();
    // An ending alone needs a scan, and is more often a number of the host. So it is tried last.
    let is_ending = matches!(&short_id, Some(ShortId::Ending(ending)) if !ending.contains('…'));
    if let Some(id) = short_id.as_ref().filter(|_| !is_ending) {
        found.extend(deliveries(connection, id).await?);
    }
    if !found.is_empty() {
        return Ok(found);
    }
    if may_be_receiver {
        found = receivers(connection, text).await?;
    }
    for (criterion, value) in [
        (Criterion::To, Some(text).filter(|text| text.parse::<Uuid>().is_err())),
        (Criterion::MessageId, message_id(text)),
        (Criterion::Reference, Some(text)),
        (Criterion::EventType, Some(text)),
    ] {
        // Few addresses are a `Message-ID` too.
        let is_needless = criterion == Criterion::MessageId && !found.is_empty();
        let Some(value) = value.filter(|_| !is_needless) else { continue };
        let search = Criteria::default().with([(criterion, Some(value))]).search(connection).await?;
        if search.finds_at_once(connection).await? {
            found.push((criterion, value.to_owned()));
        }
    }
    found.extend(words(connection, &text.to_lowercase()).await?);
    if let Some(id) = short_id.filter(|_| is_ending && found.is_empty()) {
        found.extend(deliveries(connection, &id).await?);
    }
    Ok(found)
}

async fn deliveries(connection: &mut PgConnection, id: &ShortId) -> Result<Vec<(Criterion, String)>, sqlx::Error> {
    let ids = match id {
        ShortId::Whole(id) => queue::get(connection, *id).await?.map(|_| *id).into_iter().collect(),
        ShortId::Ending(ending) => queue::find_by_ending(connection, ending).await?,
    };
    Ok(ids.into_iter().map(|id| (Criterion::Id, id.to_string())).collect())
}

/// The customers with this name in any letter case, the exact one first, and then other receivers.
async fn receivers(connection: &mut PgConnection, text: &str) -> Result<Vec<(Criterion, String)>, sqlx::Error> {
    let customers = sqlx::query_scalar(
        "select e.owner from postrider.webhook_endpoints e where pg_catalog.lower(e.owner) = pg_catalog.lower($1)
          group by e.owner order by e.owner <> $1, e.owner",
    );
    let customers: Vec<String> = customers.bind(text).fetch_all(&mut *connection).await?;
    let name = unmasked(text);
    let is_receiver = match registered(connection, &name).await?.as_slice() {
        [] => DeliverySearch::default().and(Term::owners(as_owner(&name))).finds_at_once(connection).await?,
        // An endpoint without a description has the name of its customer.
        found => customers.is_empty() || found.iter().any(|receiver| receiver.channel.as_str() != names::WEBHOOK),
    };
    let customers = customers.into_iter().map(|customer| (Criterion::Customer, customer));
    Ok(customers.chain(is_receiver.then_some((Criterion::Receiver, name))).collect())
}

/// The status, the error and the channel with this name.
async fn words(connection: &mut PgConnection, word: &str) -> Result<Vec<(Criterion, String)>, sqlx::Error> {
    // The page calls a pending delivery so after an error.
    let status = if word == "retrying" { Some(Status::Pending) } else { word.parse().ok() };
    let is_error =
        word.parse::<Reason>().is_ok() || declared::error_kinds(connection).await?.iter().any(|kind| kind == word);
    let is_channel = built_in().iter().any(|policy| policy.name.as_str() == word)
        || queue::channels_with_rows(connection).await?.iter().any(|channel| channel == word);
    let words = [
        (Criterion::Status, status.map(Status::as_str)),
        (Criterion::Error, is_error.then_some(word)),
        (Criterion::Channel, is_channel.then_some(word)),
    ];
    Ok(words.into_iter().filter_map(|(criterion, word)| Some((criterion, word?.to_owned()))).collect())
}
