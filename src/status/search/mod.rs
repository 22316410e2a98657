//! Turns the filters of the admin page, the API and the command line into a search of the queue. [`Criterion`] says
//! what each one matches.
//!
//! Event types, templates, domains and destinations have no index, because each index would slow down recording. Nor do
//! the subjects of webhooks, or the ordering keys of deliveries that have ended. A search for one of them scans the
//! deliveries that match the other filters, and may stop early.
//!
//! Known limits:
//!
//! - A search that is continued with `--until` misses a delivery that was recorded before that time and changed its
//!   status afterwards. A cursor does not.
//! - A `Message-ID` is not found in sealed content, or beyond the first 6 KiB of a caller's MIME message.
//! - A removed receiver is found only by its id or URL if it was deleted in SQL, or if cleanup has deleted its entry in
//!   the history.
//! - An endpoint that moves to another customer takes its deliveries along. Their subject is still the former customer.
//! - A search by receiver or customer reads all its pending, failed and cancelled deliveries, so a large backlog slows
//!   it down.
//! - Letter case follows the database's locale. With the locale `C`, `a` matches `A`, but `ä` does not match `Ä`.
//! - The ids of a Rust host contain its time. If its clock is over a minute ahead of the database's, a search can miss
//!   some of its deliveries.

mod audit;
mod candidates;
mod host_addresses;
mod indexes;
mod input;
mod interpretation;
pub(crate) mod removed;
pub(crate) mod selection;

use std::collections::BTreeMap;

use postrider_actors::{DeliveryId, Reason};
use sqlx::PgConnection;
use uuid::Uuid;

#[cfg(feature = "http")]
pub(crate) use self::candidates::is_stored_value;
pub use self::interpretation::{Interpretation, interpret};
pub use self::selection::PlanRequest;
use crate::channels::about::event_type_sql;
use crate::channels::{logout, scim, ssf, webhook};
use crate::identity::{AccountIdentifiers, RecipientIdentifiers, address_spellings};
use crate::model::names::WEBHOOK;
pub use crate::queue::operate::retry_risk::RetryRisk;
use crate::queue::{self, DeliverySearch, Filter, Period, SearchTerm};
use crate::receivers::{self, Receiver};

/// A filter whose value is a text. Those that narrow a search most come last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Criterion {
    /// A status.
    Status,
    /// The name of a channel.
    Channel,
    /// The last error.
    Error,
    /// The causes of the last error, such as `smtp_all,smtp_content`. `none` matches an error without one.
    Cause,
    /// The whole event type, subject, ordering key, dedup key, destination or event id, or the ending of the id. Also
    /// two of the former with a space between them.
    Text,
    /// An event type or a template. `invoice.*` matches all that begin so.
    EventType,
    /// A customer of webhook endpoints, including removed ones. The letter case counts, because it separates tenants.
    Customer,
    /// A receiver's id, name or URL.
    Receiver,
    /// The caller's reference.
    Reference,
    /// The id of an announcement.
    Announcement,
    /// The recipient of an e-mail: an address, `@domain`, or an account's handle or id.
    To,
    /// The host's id of an account: its mail, logouts, security events, SCIM changes and simple messages.
    Account,
    /// The `Message-ID` of an e-mail.
    MessageId,
    /// A delivery's whole id.
    Id,
}

impl Criterion {
    /// The name as a parameter.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Status => "status",
            Self::Channel => "channel",
            Self::Error => "error",
            Self::Cause => "cause",
            Self::Text => "text",
            Self::EventType => "event_type",
            Self::Customer => "customer",
            Self::Receiver => "receiver",
            Self::Reference => "reference",
            Self::Announcement => "announcement",
            Self::To => "to",
            Self::Account => "account",
            Self::MessageId => "message_id",
            Self::Id => "id",
        }
    }

    /// The name in a sentence.
    pub const fn label(self) -> &'static str {
        match self {
            Self::EventType => "event type or template",
            Self::To => "recipient",
            Self::MessageId => "Message-ID",
            other => other.name(),
        }
    }
}

/// Filters that must all match.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Criteria {
    /// The filters by the queue's own columns.
    pub filter: Filter,
    /// When a delivery entered its status.
    pub period: Period,
    texts: BTreeMap<Criterion, String>,
}

impl Criteria {
    /// Deliveries that match `filter` and entered their status in `period`.
    pub const fn new(filter: Filter, period: Period) -> Self {
        Self { filter, period, texts: BTreeMap::new() }
    }

    /// Sets those of the filters that have a value. A status, channel, error or id that is malformed matches nothing.
    #[must_use]
    pub fn with<T: AsRef<str>>(mut self, values: impl IntoIterator<Item = (Criterion, Option<T>)>) -> Self {
        for (criterion, value) in values {
            let Some(value) = value.as_ref().map(T::as_ref) else { continue };
            let filter = &mut self.filter;
            let is_in_filter = match criterion {
                Criterion::Status => value.parse().map(|status| filter.status = Some(status)).is_ok(),
                Criterion::Channel => value.parse().map(|channel| filter.channel = Some(channel)).is_ok(),
                Criterion::Error => Reason::stored(value).map(|error| filter.error = Some(error)).is_ok(),
                _ => false,
            };
            // Other channels need not be read then.
            if criterion == Criterion::Announcement {
                filter.channel.get_or_insert_with(crate::channels::Announcement::channel_name);
            }
            if !is_in_filter {
                self.texts.insert(criterion, value.to_owned());
            }
        }
        self
    }

    /// Looks up the accounts and receivers that the filters name, and returns the search.
    ///
    /// # Errors
    /// The database failed.
    pub async fn build_search(&self, connection: &mut PgConnection) -> Result<DeliverySearch, sqlx::Error> {
        let gone = match self.texts.get(&Criterion::Customer) {
            Some(customer) => removed::find_by_name(connection, customer).await?,
            None => Vec::new(),
        };
        self.build_search_with_removed(
            connection,
            gone.into_iter().filter(|receiver| receiver.is_endpoint).map(|receiver| receiver.id).collect(),
        )
        .await
    }

    /// Like [`build_search`](Self::build_search), with any of `owners` in place of the filter's owner.
    ///
    /// # Errors
    /// The database failed.
    pub async fn build_search_of_owners(
        &self,
        connection: &mut PgConnection,
        owners: Vec<String>,
    ) -> Result<DeliverySearch, sqlx::Error> {
        let without_owner = Self { filter: Filter { owner: None, ..self.filter.clone() }, ..self.clone() };
        Ok(without_owner.build_search(connection).await?.with_term(SearchTerm::from_owners(owners)))
    }

    /// Returns the search. `gone` lists the removed endpoints that may have been the customer's.
    pub(crate) async fn build_search_with_removed(
        &self,
        connection: &mut PgConnection,
        gone: Vec<String>,
    ) -> Result<DeliverySearch, sqlx::Error> {
        let mut search = DeliverySearch::new(self.filter.clone(), self.period);
        // A customer's search must not read the index of another receiver or of a recipient. A search that stops early
        // reports how far it got, which would reveal how many deliveries those get.
        let customer_endpoints = match self.texts.get(&Criterion::Customer) {
            Some(customer) => Some([customer_endpoint_ids(connection, customer).await?, gone.clone()].concat()),
            None => None,
        };

        if let Some(subject) = &self.filter.subject {
            search = search.with_term(subject_term(subject));
        }
        for (criterion, value) in &self.texts {
            let values = vec![value.clone()];
            search = match criterion {
                Criterion::Cause => search.with_term(SearchTerm::without_index(MATCHES_CAUSE_SQL, values)),
                Criterion::Text => search.with_term(text_term(value)),
                Criterion::EventType => search.with_term(event_type_term(value)),
                // A channel of the host may use an endpoint's id as its owner too.
                Criterion::Customer => search
                    .with_term(SearchTerm::without_index(
                        REMOVED_ENDPOINT_CUSTOMER_SQL,
                        [values, gone.clone()].concat(),
                    ))
                    .with_term(
                        SearchTerm::from_owners(customer_endpoints.clone().unwrap_or_default())
                            .and_where("d.channel = 'webhook'"),
                    ),
                Criterion::Receiver => {
                    search.with_term(receiver_term(connection, value, customer_endpoints.as_deref()).await?)
                }
                Criterion::Reference => search.with_term(SearchTerm::from_index_keys(&indexes::REFERENCE, values)),
                Criterion::Announcement => {
                    search.with_term(SearchTerm::without_index(MATCHES_ANNOUNCEMENT_SQL, values))
                }
                // The empty list of owners matches nothing, and reads no recipient's index.
                Criterion::To | Criterion::Account | Criterion::MessageId if customer_endpoints.is_some() => {
                    search.with_term(SearchTerm::from_owners(Vec::new()))
                }
                Criterion::To => search.with_term(recipient_term(connection, value).await?),
                Criterion::Account => search.with_term(account_term(connection, value).await?),
                Criterion::MessageId => {
                    let bare = value.trim().trim_start_matches('<').trim_end_matches('>');
                    match delivery_in_message_id(connection, bare).await? {
                        Some(id) => search.with_id(id),
                        None => {
                            search.with_term(SearchTerm::from_index_keys(&indexes::MESSAGE_ID, vec![bare.to_owned()]))
                        }
                    }
                }
                Criterion::Id => search.with_id(value.parse().unwrap_or_default()),
                // `with` puts valid values of these into `self.filter`. A malformed one matches nothing.
                Criterion::Status | Criterion::Channel | Criterion::Error => {
                    search.with_term(SearchTerm::from_owners(Vec::new()))
                }
            };
        }
        Ok(search)
    }
}

/// Bulk mail has a subject of the host's choice, so the payload decides.
const MATCHES_ANNOUNCEMENT_SQL: &str =
    "d.channel = 'announcement' and d.subject = pg_catalog.lower($0[1]) and d.payload ? 'announcement'";
const MATCHES_CAUSE_SQL: &str = concat!("d.last_error is not null and ", queue::has_one_of_causes!("$0[1]"));
const IS_MAIL_SQL: &str = "d.channel in ('email', 'announcement')";
/// Holds for a mail or a security event that knows its person only by the address. Two accounts can share an address.
const NAMES_NO_ACCOUNT_SQL: &str = "case when d.channel in ('email', 'announcement')
     then d.owner = postrider.mail_owner(account => null, address => d.payload #>> '{message,address}')::text
     else (pg_catalog.lower(d.subject) <> pg_catalog.lower(d.payload #>> '{subject,user,email}')) is not true end";
/// In a host's other channels, the same subject may be an order or an invoice.
const HAS_ACCOUNT_AS_SUBJECT_SQL: &str = "case when d.channel in ('email', 'announcement', 'webhook') then false
     else d.channel in ('backchannel_logout', 'scim', 'ssf_poll', 'ssf_push') or d.payload ? 'postrider_simple' end";
const MATCHES_TEXT_SQL: &str = concat!(
    "pg_catalog.lower($0[1]) in (pg_catalog.lower(d.subject), pg_catalog.lower(d.ordering_key), pg_catalog.lower(d.dedup_key),
         pg_catalog.lower(d.owner), pg_catalog.lower(pg_catalog.split_part(d.destination, '?', 1)), pg_catalog.lower(",
    event_type_sql!(),
    "))
     or ($0[1] ~* '^[0-9a-f-]{6,36}$'
         and pg_catalog.lower($0[1]) in (d.event_id::text, pg_catalog.right(d.id::text, pg_catalog.length($0[1]))))"
);

/// Two of the values of [`MATCHES_TEXT_SQL`], with a space between them.
const MATCHES_TEXT_PAIR_SQL: &str = concat!(
    "exists (
         -- Planner hint: with `offset 0`, the array is built once, not for each use.
         select from (select array[d.subject, d.ordering_key, d.dedup_key, d.owner, d.event_id::text,
                                   pg_catalog.split_part(d.destination, '?', 1), ",
    event_type_sql!(),
    "] offset 0) as f (fields), pg_catalog.unnest(f.fields) as a (field)
          where pg_catalog.starts_with(pg_catalog.lower($0[1]), pg_catalog.lower(a.field) || ' ')
            and exists (select from pg_catalog.unnest(f.fields) as b (field)
                         where pg_catalog.lower(a.field || ' ' || b.field) = pg_catalog.lower($0[1])))"
);
/// The name of a removed endpoint does not say where its customer's name ends. The subject of each delivery does.
const REMOVED_ENDPOINT_CUSTOMER_SQL: &str = "d.owner <> all ($0[2:]) or d.subject = $0[1]";

/// A webhook's subject is its customer at the time. The customer's endpoints cannot stand in for it, because a host may
/// have deleted one in SQL or given it to another customer.
fn subject_term(subject: &str) -> SearchTerm {
    let keys = vec![subject.to_owned(), String::new()];
    SearchTerm::locating_filter(&indexes::SUBJECT, keys, subject.to_owned(), WEBHOOK)
}

fn text_term(text: &str) -> SearchTerm {
    let condition: &str =
        if text.contains(' ') { &format!("{MATCHES_TEXT_SQL} or {MATCHES_TEXT_PAIR_SQL}") } else { MATCHES_TEXT_SQL };
    SearchTerm::without_index(condition, vec![text.to_owned()])
}

fn event_type_term(name: &str) -> SearchTerm {
    let (condition, name) = match name.strip_suffix('*') {
        Some(start) => (
            concat!("pg_catalog.starts_with(pg_catalog.lower(", event_type_sql!(), "), pg_catalog.lower($0[1]))"),
            start,
        ),
        None => (concat!("pg_catalog.lower(", event_type_sql!(), ") = pg_catalog.lower($0[1])"), name),
    };
    SearchTerm::without_index(condition, vec![name.to_owned()])
}

async fn customer_endpoint_ids(connection: &mut PgConnection, customer: &str) -> Result<Vec<String>, sqlx::Error> {
    let endpoints = sqlx::query_scalar("select e.id::text from postrider.webhook_endpoints e where e.owner = $1");
    endpoints.bind(customer).fetch_all(connection).await
}

/// The deliveries of the receivers that a text names: among `endpoints`, or else among all.
async fn receiver_term(
    connection: &mut PgConnection,
    text: &str,
    endpoints: Option<&[String]>,
) -> Result<SearchTerm, sqlx::Error> {
    let found = match endpoints {
        Some(ids) => {
            let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
            filter_by_id_name_or_url(receivers::find(&webhook::Endpoints, connection, &ids, None).await?, text)
        }
        None => find_registered_receivers(connection, &[text.to_owned()]).await?,
    };
    let gone = removed::find_by_name(connection, text)
        .await?
        .into_iter()
        .filter(|receiver| receiver.is_whole)
        .map(|receiver| receiver.id);
    let owners = found.into_iter().map(|receiver| receiver.id).chain(gone).chain(literal_owner_ids(text));
    Ok(SearchTerm::from_owners(owners.filter(|owner| endpoints.is_none_or(|ids| ids.contains(owner))).collect()))
}

/// The owners that a text names by itself. Channels of the host register no receivers, and removed ones keep their
/// deliveries.
fn literal_owner_ids(text: &str) -> Vec<String> {
    text.parse::<Uuid>().ok().map(|id| id.to_string()).into_iter().chain([text.to_owned()]).collect()
}

/// The receivers that have one of `texts` as their id, name or URL, in any letter case.
async fn find_registered_receivers(
    connection: &mut PgConnection,
    texts: &[String],
) -> Result<Vec<Receiver>, sqlx::Error> {
    let kinds: [&dyn receivers::Receivers; 4] =
        [&logout::Clients, &scim::Destinations, &ssf::Streams, &webhook::Endpoints];
    receivers::find_by_id_name_or_url(&kinds, connection, texts).await
}

fn filter_by_id_name_or_url(mut receivers: Vec<Receiver>, text: &str) -> Vec<Receiver> {
    let text = text.to_lowercase();
    receivers.retain(|Receiver { id, name, url, .. }| {
        let url = url.as_deref().and_then(|url| url.split('?').next());
        [Some(id.as_str()), Some(name), url].into_iter().flatten().any(|known| known.to_lowercase() == text)
    });
    receivers
}

async fn recipient_term(connection: &mut PgConnection, to: &str) -> Result<SearchTerm, sqlx::Error> {
    let to = &*input::extract_address(to);
    // The page masks an address as `…@example.com`.
    if let Some(domain) = to.trim_start_matches('…').strip_prefix('@') {
        let key = indexes::ADDRESS.key;
        let condition = format!(
            "{IS_MAIL_SQL} and pg_catalog.split_part({key}, '@', -1) = any (array(
                 select pg_catalog.unnest(postrider.lower_forms(words => k.key)) from pg_catalog.unnest($0) as k (key)))"
        );
        let addresses = address_spellings(&format!("a@{domain}"));
        let domains = addresses.iter().filter_map(|address| address.strip_prefix("a@")).map(str::to_owned);
        return Ok(SearchTerm::without_index(&condition, domains.collect()));
    }
    let RecipientIdentifiers { addresses, accounts } = RecipientIdentifiers::resolve(connection, to).await?;
    // An announcement names only its account, and goes to the primary address.
    let of_account = match to.contains('@') {
        true => "d.channel = 'announcement' and not d.payload ? 'message'",
        false => IS_MAIL_SQL,
    };
    Ok(SearchTerm::from_index_keys(&indexes::ADDRESS, addresses)
        .and_where(IS_MAIL_SQL)
        .or_owners_where(accounts, of_account))
}

/// A logout or a security event has the host's id as its subject, and a SCIM change the UUID that is made of it. A mail
/// has that UUID as its owner, or names no account and goes to one of the account's addresses.
async fn account_term(connection: &mut PgConnection, id: &str) -> Result<SearchTerm, sqlx::Error> {
    let AccountIdentifiers { account, names } = AccountIdentifiers::resolve(connection, id).await?;
    Ok(SearchTerm::from_index_keys(&indexes::ADDRESS, names)
        .and_where(NAMES_NO_ACCOUNT_SQL)
        .or_in_index_where(&indexes::SUBJECT, &format!("d.subject = any ($0) and {HAS_ACCOUNT_AS_SUBJECT_SQL}"))
        .or_owners_where(vec![account], IS_MAIL_SQL))
}

/// Postrider's own `Message-ID` begins with the id of its delivery. Other programs put a UUID there too.
async fn delivery_in_message_id(connection: &mut PgConnection, bare: &str) -> Result<Option<Uuid>, sqlx::Error> {
    let Some(id) = bare.split('@').next().and_then(|id| id.parse().ok()) else { return Ok(None) };
    Ok(queue::get(connection, DeliveryId::from_uuid(id)).await?.map(|row| row.id))
}
