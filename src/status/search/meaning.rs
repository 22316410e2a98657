//! Finds the filters that have a text as their value.

use postrider_actors::{Reason, Status};
use sqlx::PgConnection;

use super::typed::{message_id, plain, spellings, unmasked};
use super::{Criteria, Criterion, IS_MAIL, as_owner, known_as, registered, removed};
use crate::channels::built_in;
use crate::model::names::WEBHOOK;
use crate::queue::{self, DeliverySearch, SearchTerm, ShortId, declared};
use crate::receivers::Receiver;

/// A filter and its value.
pub(super) type Meaning = (Criterion, String);

/// The customers and receivers that some texts name. No index has their names in any letter case, so one scan serves all texts.
pub(super) struct Names {
    customers: Vec<String>,
    receivers: Vec<Receiver>,
}

impl Names {
    pub(super) async fn among(connection: &mut PgConnection, texts: &[&str]) -> Result<Self, sqlx::Error> {
        let spelled = texts.iter().flat_map(|text| spellings(text));
        let texts: Vec<String> = spelled.flat_map(|text| [unmasked(&text).to_owned(), text]).collect();
        let customers = sqlx::query_scalar(
            "select distinct e.owner from postrider.webhook_endpoints e
              where pg_catalog.lower(e.owner) in (select pg_catalog.lower(t.text) from pg_catalog.unnest($1::text[]) as t (text))",
        );
        let customers = customers.bind(&texts).persistent(false).fetch_all(&mut *connection).await?;
        Ok(Self { customers, receivers: registered(connection, &texts).await? })
    }
}

/// Whether the first step of a search by all these filters finds a delivery.
pub(super) async fn finds(connection: &mut PgConnection, filters: &[Meaning]) -> Result<bool, sqlx::Error> {
    let criteria = Criteria::default().with(filters.iter().map(|(criterion, value)| (*criterion, Some(value))));
    criteria.search(connection).await?.has_match_in_first_step(connection).await
}

/// Whether a delivery has exactly this text as one of its values. Only recent subjects and keys are seen.
#[cfg(feature = "http")]
pub(crate) async fn is_stored(connection: &mut PgConnection, text: &str) -> Result<bool, sqlx::Error> {
    // `To` would ignore the words before an address in brackets.
    let to = Some(Criterion::To).filter(|_| !text.contains('<'));
    for criterion in [Criterion::Reference, Criterion::Customer, Criterion::Text].into_iter().chain(to) {
        if finds(connection, &[(criterion, text.to_owned())]).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The filters that have this text as a value that exists, by the first spelling that has any.
pub(super) async fn known(
    connection: &mut PgConnection,
    names: &Names,
    text: &str,
) -> Result<Vec<Meaning>, sqlx::Error> {
    for spelling in spellings(text) {
        let found = of_spelling(connection, names, &spelling).await?;
        if !found.is_empty() {
            return Ok(found);
        }
    }
    Ok(Vec::new())
}

/// The filters for a text that no index knows, the most likely first. There is at least one.
pub(super) fn guesses(text: &str) -> Vec<Meaning> {
    let plain = Some(plain(text)).filter(|plain| !plain.is_empty()).unwrap_or_else(|| text.to_owned());
    let bare = unmasked(&plain);
    let is_address = bare.contains('@') && !bare.contains("://") && (bare.ends_with('>') || !bare.contains(' '));
    let by_form = match message_id(bare).filter(|id| id.starts_with('<')) {
        Some(id) if is_address => (Criterion::MessageId, id.to_owned()),
        _ if is_address => (Criterion::To, bare.to_owned()),
        _ if bare.ends_with('*') => (Criterion::EventType, bare.to_owned()),
        _ => (Criterion::Text, bare.to_owned()),
    };
    let others = spellings(text).into_iter().map(|text| (Criterion::Text, text)).filter(|other| *other != by_form);
    std::iter::once(by_form.clone()).chain(others).collect()
}

async fn of_spelling(connection: &mut PgConnection, names: &Names, text: &str) -> Result<Vec<Meaning>, sqlx::Error> {
    let short_id = text.parse::<ShortId>().ok();
    // An ending alone needs a scan, and is more often a number of the host. So it is tried last.
    let is_ending = matches!(&short_id, Some(ShortId::Ending(ending)) if !ending.contains('…'));
    if let Some(id) = short_id.as_ref().filter(|_| !is_ending) {
        let found = deliveries(connection, id).await?;
        if !found.is_empty() {
            return Ok(found);
        }
    }
    let mut found = receivers(connection, names, text).await?;
    for (criterion, value) in [
        (Criterion::To, Some(text)),
        (Criterion::MessageId, message_id(text)),
        (Criterion::Reference, Some(text)),
        (Criterion::EventType, Some(text)),
    ] {
        // Few addresses are a `Message-ID` too.
        let is_needless = criterion == Criterion::MessageId && !found.is_empty();
        let Some(value) = value.filter(|_| !is_needless) else { continue };
        let meaning = [(criterion, value.to_owned())];
        if finds(connection, &meaning).await? {
            found.extend(meaning);
        }
    }
    if !text.contains(char::is_whitespace) {
        found.extend(words(connection, &text.to_lowercase()).await?);
    }
    if !found.is_empty() && is_key_elsewhere(connection, text, &found).await? {
        found.push((Criterion::Text, text.to_owned()));
    }
    if let Some(id) = short_id.filter(|_| is_ending && found.is_empty()) {
        found.extend(deliveries(connection, &id).await?);
    }
    Ok(found)
}

/// Whether a recent delivery that `found` leaves out has the text as its subject or key. An account's id, for example, is also the
/// subject of its logouts.
async fn is_key_elsewhere(connection: &mut PgConnection, text: &str, found: &[Meaning]) -> Result<bool, sqlx::Error> {
    let is_key = "pg_catalog.lower($0[1]) in (pg_catalog.lower(d.subject), pg_catalog.lower(d.ordering_key), pg_catalog.lower(d.dedup_key))
        and pg_catalog.lower($0[1]) <> all (array[pg_catalog.lower(d.owner), pg_catalog.lower(coalesce(d.metadata ->> 'reference', ''))])";
    let mut term = SearchTerm::without_index(is_key, vec![text.to_owned()]);
    for (criterion, _) in found {
        term = match criterion {
            Criterion::To => term.and_where(&format!("not {IS_MAIL}")),
            Criterion::Customer => term.and_where("d.channel <> 'webhook'"),
            _ => term,
        };
    }
    DeliverySearch::default().with_term(term).has_match_in_first_step(connection).await
}

async fn deliveries(connection: &mut PgConnection, id: &ShortId) -> Result<Vec<Meaning>, sqlx::Error> {
    let ids = match id {
        ShortId::Whole(id) => queue::get(connection, *id).await?.map(|_| *id).into_iter().collect(),
        ShortId::Ending(ending) => queue::find_by_ending(connection, ending).await?,
    };
    Ok(ids.into_iter().map(|id| (Criterion::Id, id.to_string())).collect())
}

/// The customers with this name in any letter case, the exact one first, and then other receivers.
async fn receivers(connection: &mut PgConnection, names: &Names, text: &str) -> Result<Vec<Meaning>, sqlx::Error> {
    let mut customers = names.customers.clone();
    customers.retain(|customer| customer.to_lowercase() == text.to_lowercase());
    let gone = removed::named(connection, text).await?;
    let mut former: Vec<&String> = gone.iter().filter(|one| one.is_endpoint).map(|one| &one.beginning).collect();
    former.sort_unstable();
    former.dedup();
    for customer in former {
        // Only a delivery can tell the customer `acme (EU)` from an endpoint of `acme`.
        if !customers.contains(customer) && finds(connection, &[(Criterion::Customer, customer.clone())]).await? {
            customers.push(customer.clone());
        }
    }
    customers.sort_unstable_by_key(|customer| (customer != text, customer.clone()));
    let name = unmasked(text);
    let is_receiver = match known_as(names.receivers.clone(), name).as_slice() {
        [] => {
            let gone = gone.into_iter().filter(|one| one.is_whole && (customers.is_empty() || !one.is_endpoint));
            let owners = as_owner(name).into_iter().chain(gone.map(|one| one.id)).collect();
            // The owner of a mail is an account. `To` finds that mail, and also the mail to the account's addresses.
            let theirs = SearchTerm::from_owners(owners).and_where(&format!("not {IS_MAIL}"));
            DeliverySearch::default().with_term(theirs).has_match_in_first_step(connection).await?
        }
        // An endpoint without a description has the name of its customer.
        found => customers.is_empty() || found.iter().any(|receiver| receiver.channel.as_str() != WEBHOOK),
    };
    let customers = customers.into_iter().map(|customer| (Criterion::Customer, customer));
    Ok(customers.chain(is_receiver.then(|| (Criterion::Receiver, name.to_owned()))).collect())
}

/// The status, the error and the channel with this name.
async fn words(connection: &mut PgConnection, word: &str) -> Result<Vec<Meaning>, sqlx::Error> {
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
