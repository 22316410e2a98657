//! Finds the filters that have a text as their value.

use postrider_actors::{Reason, Status};
use sqlx::PgConnection;

use super::input::{extract_message_id, normalize, spelling_variants, strip_url_query};
use super::{
    Criteria, Criterion, HAS_ACCOUNT_AS_SUBJECT_SQL, IS_MAIL_SQL, account_term, filter_by_id_name_or_url,
    find_registered_receivers, literal_owner_ids, removed,
};
use crate::channels::built_in;
use crate::model::names::WEBHOOK;
use crate::queue::{self, DeliverySearch, SearchTerm, ShortId, declared};
use crate::receivers::Receiver;

/// A filter and its value.
pub(super) type CandidateFilter = (Criterion, String);

/// The customers and receivers that some texts name. No index has their names in any letter case, so one scan serves
/// all texts.
pub(super) struct MatchedNames {
    customers: Vec<String>,
    receivers: Vec<Receiver>,
}

impl MatchedNames {
    pub(super) async fn load(connection: &mut PgConnection, texts: &[&str]) -> Result<Self, sqlx::Error> {
        let spelled = texts.iter().flat_map(|text| spelling_variants(text));
        let texts: Vec<String> = spelled.flat_map(|text| [strip_url_query(&text).to_owned(), text]).collect();
        let customers = sqlx::query_scalar(
            "select distinct e.owner from postrider.webhook_endpoints e
              where pg_catalog.lower(e.owner) in (select pg_catalog.lower(t.text) from pg_catalog.unnest($1::text[]) as t (text))",
        );
        let customers = customers.bind(&texts).persistent(false).fetch_all(&mut *connection).await?;
        Ok(Self { customers, receivers: find_registered_receivers(connection, &texts).await? })
    }
}

/// Whether the first step of a search by all these filters finds a delivery.
pub(super) async fn has_matches(
    connection: &mut PgConnection,
    filters: &[CandidateFilter],
) -> Result<bool, sqlx::Error> {
    let criteria = Criteria::default().with(filters.iter().map(|(criterion, value)| (*criterion, Some(value))));
    criteria.build_search(connection).await?.has_match_in_first_step(connection).await
}

/// Whether a delivery has exactly this text as one of its values. Only recent subjects and keys are seen.
#[cfg(feature = "http")]
pub(crate) async fn is_stored_value(connection: &mut PgConnection, text: &str) -> Result<bool, sqlx::Error> {
    // `To` would ignore the words before an address in brackets.
    let to = (!text.contains('<')).then_some(Criterion::To);
    for criterion in [Criterion::Reference, Criterion::Customer, Criterion::Text].into_iter().chain(to) {
        if has_matches(connection, &[(criterion, text.to_owned())]).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The filters that have this text as a value that exists, by the first spelling that has any.
pub(super) async fn find_known_filters(
    connection: &mut PgConnection,
    names: &MatchedNames,
    text: &str,
) -> Result<Vec<CandidateFilter>, sqlx::Error> {
    for spelling in spelling_variants(text) {
        let found = filters_for_spelling(connection, names, &spelling).await?;
        if !found.is_empty() {
            return Ok(found);
        }
    }
    Ok(Vec::new())
}

/// The filters for a text that no index knows, the most likely first. There is at least one.
pub(super) fn guess_filters(text: &str) -> Vec<CandidateFilter> {
    let plain = Some(normalize(text)).filter(|plain| !plain.is_empty()).unwrap_or_else(|| text.to_owned());
    let bare = strip_url_query(&plain);
    let is_address = bare.contains('@') && !bare.contains("://") && (bare.ends_with('>') || !bare.contains(' '));
    let by_form = match extract_message_id(bare).filter(|id| id.starts_with('<')) {
        Some(id) if is_address => (Criterion::MessageId, id.to_owned()),
        _ if is_address => (Criterion::To, bare.to_owned()),
        _ if bare.ends_with('*') => (Criterion::EventType, bare.to_owned()),
        _ => (Criterion::Text, bare.to_owned()),
    };
    let others =
        spelling_variants(text).into_iter().map(|text| (Criterion::Text, text)).filter(|other| *other != by_form);
    std::iter::once(by_form.clone()).chain(others).collect()
}

async fn filters_for_spelling(
    connection: &mut PgConnection,
    names: &MatchedNames,
    text: &str,
) -> Result<Vec<CandidateFilter>, sqlx::Error> {
    let short_id = text.parse::<ShortId>().ok();
    // The bare ending of an id is tried last: it needs a scan, and such a text is more often one of the host's numbers.
    let is_bare_ending = matches!(&short_id, Some(ShortId::Ending(ending)) if !ending.contains('…'));
    if let Some(id) = short_id.as_ref().filter(|_| !is_bare_ending) {
        let found = delivery_id_filters(connection, id).await?;
        if !found.is_empty() {
            return Ok(found);
        }
    }

    let mut found = receiver_filters(connection, names, text).await?;
    // An account's search includes its mail.
    let is_account = has_more_than_mail(connection, text).await?;
    found.extend(is_account.then(|| (Criterion::Account, text.to_owned())));
    for (criterion, value) in [
        (Criterion::To, (!is_account).then_some(text)),
        (Criterion::MessageId, extract_message_id(text)),
        (Criterion::Reference, Some(text)),
        (Criterion::EventType, Some(text)),
    ] {
        // Few addresses are a `Message-ID` too.
        let is_needless = criterion == Criterion::MessageId && !found.is_empty();
        let Some(value) = value.filter(|_| !is_needless) else { continue };
        let candidate = [(criterion, value.to_owned())];
        if has_matches(connection, &candidate).await? {
            found.extend(candidate);
        }
    }

    if !text.contains(char::is_whitespace) {
        found.extend(keyword_filters(connection, &text.to_lowercase()).await?);
    }
    if !found.is_empty() && is_key_of_other_delivery(connection, text, &found).await? {
        found.push((Criterion::Text, text.to_owned()));
    }

    if let Some(id) = short_id.filter(|_| is_bare_ending && found.is_empty()) {
        found.extend(delivery_id_filters(connection, &id).await?);
    }
    Ok(found)
}

/// Whether `text` is the id of an account that has a delivery besides its mail.
async fn has_more_than_mail(connection: &mut PgConnection, text: &str) -> Result<bool, sqlx::Error> {
    // An address means its mail, even if a security event has it too.
    let term = account_term(connection, text).await?;
    let term = term.and_where(&format!("d.subject = any ($0) and not {IS_MAIL_SQL}"));
    DeliverySearch::default().with_term(term).has_match_in_first_step(connection).await
}

/// Whether a recent delivery that `found` leaves out has the text as its subject or key.
async fn is_key_of_other_delivery(
    connection: &mut PgConnection,
    text: &str,
    found: &[CandidateFilter],
) -> Result<bool, sqlx::Error> {
    let is_key = "pg_catalog.lower($0[1]) in (pg_catalog.lower(d.subject), pg_catalog.lower(d.ordering_key), pg_catalog.lower(d.dedup_key))
        and pg_catalog.lower($0[1]) <> all (array[pg_catalog.lower(d.owner), pg_catalog.lower(coalesce(d.metadata ->> 'reference', ''))])";
    let mut term = SearchTerm::without_index(is_key, vec![text.to_owned()]);
    for (criterion, _) in found {
        term = match criterion {
            Criterion::To => term.and_where(&format!("not {IS_MAIL_SQL}")),
            Criterion::Account => term.and_where(&format!("not ({IS_MAIL_SQL} or {HAS_ACCOUNT_AS_SUBJECT_SQL})")),
            Criterion::Customer => term.and_where("d.channel <> 'webhook'"),
            _ => term,
        };
    }
    DeliverySearch::default().with_term(term).has_match_in_first_step(connection).await
}

async fn delivery_id_filters(connection: &mut PgConnection, id: &ShortId) -> Result<Vec<CandidateFilter>, sqlx::Error> {
    let ids = match id {
        ShortId::Whole(id) => queue::get(connection, *id).await?.map(|_| *id).into_iter().collect(),
        ShortId::Ending(ending) => queue::find_by_ending(connection, ending).await?,
    };
    Ok(ids.into_iter().map(|id| (Criterion::Id, id.to_string())).collect())
}

/// The customers with this name in any letter case, the exact one first, and then other receivers.
async fn receiver_filters(
    connection: &mut PgConnection,
    names: &MatchedNames,
    text: &str,
) -> Result<Vec<CandidateFilter>, sqlx::Error> {
    let mut customers = names.customers.clone();
    customers.retain(|customer| customer.to_lowercase() == text.to_lowercase());
    // The name of a removed endpoint begins with its customer's, so the beginning that matched may be a customer.
    let removed_receivers = removed::find_by_name(connection, text).await?;
    let mut former_customers: Vec<&String> =
        removed_receivers.iter().filter(|receiver| receiver.is_endpoint).map(|receiver| &receiver.beginning).collect();
    former_customers.sort_unstable();
    former_customers.dedup();
    for customer in former_customers {
        // Only a delivery can tell the customer `acme (EU)` from an endpoint of `acme`.
        if !customers.contains(customer) && has_matches(connection, &[(Criterion::Customer, customer.clone())]).await? {
            customers.push(customer.clone());
        }
    }
    customers.sort_unstable_by_key(|customer| (customer != text, customer.clone()));

    let name = strip_url_query(text);
    let is_receiver = match filter_by_id_name_or_url(names.receivers.clone(), name).as_slice() {
        [] => {
            let removed_matches = removed_receivers
                .into_iter()
                .filter(|receiver| receiver.is_whole && (customers.is_empty() || !receiver.is_endpoint));
            let owners =
                literal_owner_ids(name).into_iter().chain(removed_matches.map(|receiver| receiver.id)).collect();
            // The owner of a mail is an account. `To` finds that mail, and also the mail to the account's addresses.
            let owned_without_mail = SearchTerm::from_owners(owners).and_where(&format!("not {IS_MAIL_SQL}"));
            DeliverySearch::default().with_term(owned_without_mail).has_match_in_first_step(connection).await?
        }
        // An endpoint without a description has the name of its customer.
        found => customers.is_empty() || found.iter().any(|receiver| receiver.channel.as_str() != WEBHOOK),
    };

    let customers = customers.into_iter().map(|customer| (Criterion::Customer, customer));
    Ok(customers.chain(is_receiver.then(|| (Criterion::Receiver, name.to_owned()))).collect())
}

/// The status, the error and the channel with this name.
async fn keyword_filters(connection: &mut PgConnection, word: &str) -> Result<Vec<CandidateFilter>, sqlx::Error> {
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
