//! Gets the endpoints that attempts need. A message is never signed by a state that is older than itself, so one that
//! follows a rotation has the new secret.
//!
//! One statement reads the endpoints of all attempts that wait, and they are kept for a second. A new message is
//! younger than that, so its claim says whether the kept endpoint is still the present one.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use aws_lc_rs::digest::{SHA256, digest};
use chrono::{DateTime, Utc};
use postrider_actors::internal::wait_locally;
use postrider_actors::{Delivery, Lease, QueueError};
use sqlx::PgConnection;
use uuid::Uuid;

use super::credentials::{Credentials, UnsealError, credential_columns};
use super::secret::Signer;
use super::{EndpointId, EndpointSecret, WebhookKey};
use crate::channels::shared_read::{Batch, Joined, SharedRead};
use crate::model::mutex::IgnorePoison;
use crate::outbound::{AddressPolicy, Destination};
use crate::queue::{Reads, read_timeout_error};

/// A message that is claimed this long after a change of its endpoint sees the change.
const CACHE_TTL: Duration = Duration::from_secs(1);
/// How long an endpoint is used while the claims find its row unchanged. It depends on the time too: the secret from
/// before a rotation signs this much longer.
const UNCHANGED_TTL: Duration = Duration::from_secs(60);
/// A cache with more endpoints keeps none beyond [`CACHE_TTL`].
const MAX_LONG_LIVED_ENTRIES: usize = 10_000;

/// The version of a new delivery's endpoint, for the claim. In a backlog, the cache serves without it. An owner that is
/// no UUID must not fail the claim of all others.
pub(super) const ENDPOINT_VERSION_SQL: &str = "
    case when d.status_since > statement_timestamp() - interval '1 second'
         then (select e.xmin::text::bigint
                 from postrider.webhook_endpoints e
                where e.id = case when translate(d.owner, '0123456789abcdef', '0000000000000000')
                                       = '00000000-0000-0000-0000-000000000000'
                                  then d.owner::uuid end) end";

/// The part of an endpoint that a send needs.
#[derive(Debug, sqlx::FromRow)]
pub(crate) struct TargetEndpoint {
    #[sqlx(flatten)]
    pub(super) credentials: Credentials,
    /// The database's time of the read, in seconds since 1970.
    now: i64,
    /// The transaction that has last changed the row.
    version: i64,
    /// For how many seconds it has accepted nothing; `None` if the last attempt succeeded.
    pub(super) failing_for: Option<i64>,
    /// The last URL that a customer's token set.
    customer_url: Option<String>,
    customer: String,
    /// The SHA-256, in hex, of each earlier URL whose deliveries follow the endpoint.
    redirected_urls: Vec<String>,
    /// The first attempt computes these two for the others of its read. They would take a tenth of each attempt's CPU.
    #[sqlx(skip)]
    current_destination: OnceLock<Option<Destination>>,
    #[sqlx(skip)]
    signers: OnceLock<Option<Vec<Signer>>>,
}

impl TargetEndpoint {
    /// The database's time, in seconds since 1970. Receivers refuse a message whose time is minutes off.
    pub(super) fn timestamp(&self, lease: &Lease) -> i64 {
        lease.facts.claimed_at.map_or(self.now, |at| DateTime::<Utc>::from(at).timestamp().max(self.now))
    }

    /// The endpoint's URL, if `delivery` has an earlier one and follows it. This is the rule of `follows!` in
    /// `receivers/endpoint_redirect.rs`, without a statement for each attempt.
    pub(super) fn redirected_url(&self, delivery: &Delivery) -> Option<&str> {
        let follows = delivery.destination != self.credentials.url
            && delivery.subject.as_ref() == Some(&self.customer)
            && self.redirected_urls.contains(&hex::encode(digest(&SHA256, delivery.destination.as_bytes())));
        follows.then_some(self.credentials.url.as_str())
    }

    /// The destination for `url`, or `None` if the client's `policy` refuses it.
    pub(super) fn destination(&self, url: &str, policy: &AddressPolicy) -> Option<Cow<'_, Destination>> {
        let parse = || {
            let mut destination = Destination::parse_with(url, policy).ok()?;
            if !self.is_operator_url(url) {
                destination.deny_private_networks();
            }
            Some(destination)
        };

        if url == self.credentials.url {
            self.current_destination.get_or_init(parse).as_ref().map(Cow::Borrowed)
        } else {
            parse().map(Cow::Owned)
        }
    }

    /// The secrets that sign `delivery`. A former customer's message gets that customer's last secret. Its server knows
    /// no later one, and could pass a later one's signature on to the present customer.
    pub(super) fn signers(&self, key: &WebhookKey, delivery: &Delivery) -> Result<Cow<'_, [Signer]>, UnsealError> {
        let prepare = |secrets: Vec<EndpointSecret>| secrets.iter().map(EndpointSecret::to_signer).collect::<Vec<_>>();
        let other_customer = delivery.subject.as_ref().filter(|subject| **subject != self.customer);
        if let Some(generation) = other_customer.and_then(|name| self.credentials.former_generations.get(name)) {
            return self.credentials.secrets(key, *generation).map(prepare).map(Cow::Owned);
        }

        let signers = self.signers.get_or_init(|| self.credentials.signing_secrets(key).map(prepare).ok());
        signers.as_deref().map(Cow::Borrowed).ok_or(UnsealError)
    }

    /// Whether an operator is known to have chosen `url`. Once a customer has set a URL, that holds only for a later
    /// one.
    fn is_operator_url(&self, url: &str) -> bool {
        self.customer_url.as_ref().is_none_or(|customers| url == self.credentials.url && url != customers)
    }
}

pub(crate) struct EndpointCache {
    pub(super) reads: Reads,
    state: Mutex<CacheState>,
    /// A waiter gets its result from here, because the cache may have dropped the entry by the time that it runs.
    shared: SharedRead<EndpointId, Option<Arc<TargetEndpoint>>>,
}

#[derive(Default)]
struct CacheState {
    entries: HashMap<EndpointId, (Arc<TargetEndpoint>, Instant)>,
    /// The next read also includes these endpoints, which are in use and expire soon.
    to_refresh: HashSet<EndpointId>,
    swept_at: Option<Instant>,
}

impl CacheState {
    fn remove_expired(&mut self, now: Instant) {
        if self.swept_at.is_none_or(|at| now - at >= CACHE_TTL) {
            let ttl = if self.entries.len() > MAX_LONG_LIVED_ENTRIES { CACHE_TTL } else { UNCHANGED_TTL };
            self.entries.retain(|_, (_, read_at)| now - *read_at < ttl);
            self.swept_at = Some(now);
        }
    }
}

impl EndpointCache {
    pub(crate) fn new(reads: Reads) -> Self {
        Self { reads, state: Mutex::default(), shared: SharedRead::default() }
    }

    /// The endpoint of a delivery, or `None` if it was removed.
    pub(super) async fn get_for_lease(&self, lease: &Lease) -> Result<Option<Arc<TargetEndpoint>>, QueueError> {
        // An owner that is not a UUID gives the nil id, which no endpoint has.
        let id = EndpointId(Uuid::try_parse(&lease.delivery.owner).unwrap_or_default());
        if let Some(target) = lease.facts.receiver_version.and_then(|version| self.get_unchanged(id, version)) {
            return Ok(Some(target));
        }

        let target = match self.get(id, lease.age).await? {
            // The delivery may have just been redirected, and then needs the headers of the new URL.
            Some(cached) if cached.credentials.url != lease.delivery.destination => {
                self.get(id, Duration::ZERO).await?
            }
            target => target,
        };
        if target.is_none() {
            self.reads.require_visible(&["webhook_endpoints"]).await?;
        }
        Ok(target)
    }

    /// The endpoint for a message of this `age`. The result `None` is never cached, because it cancels a delivery.
    async fn get(&self, id: EndpointId, age: Duration) -> Result<Option<Arc<TargetEndpoint>>, QueueError> {
        let asked_at = Instant::now();
        if let Some(target) = self.get_cached(id, asked_at, age) {
            return Ok(Some(target));
        }

        let batch = match self.shared.join(id).await.map_err(read_timeout_error)? {
            Joined::Answered(target) => return Ok(target),
            Joined::Reader(batch) => batch,
        };
        if let Some(target) = self.get_cached(id, asked_at, age) {
            return Ok(Some(target));
        }
        Box::pin(self.read_for_all(batch)).await
    }

    async fn read_for_all(
        &self,
        mut batch: Batch<'_, EndpointId, Option<Arc<TargetEndpoint>>>,
    ) -> Result<Option<Arc<TargetEndpoint>>, QueueError> {
        let (mut connection, asked_for) = batch.begin(self.reads.acquire_for_one_statement()).await?;
        let mut wanted = std::mem::take(&mut self.state.locked().to_refresh);
        wanted.extend(asked_for);
        let wanted: Vec<Uuid> = wanted.into_iter().map(|id| id.0).collect();

        let now = Instant::now();
        let targets = wait_locally(read_endpoints(connection.get()?, &wanted)).await.map_err(read_timeout_error)?;
        let targets: HashMap<_, _> =
            connection.end(targets)?.into_iter().map(|target| (target.credentials.id, Arc::new(target))).collect();

        let mut state = self.state.locked();
        state.remove_expired(now);
        state.entries.extend(targets.iter().map(|(id, target)| (*id, (Arc::clone(target), now))));
        drop(state);
        Ok(batch.answer(|id| targets.get(&id).cloned()))
    }

    /// Makes the next attempt read the endpoint, because an outcome changes it.
    pub(super) fn invalidate(&self, id: EndpointId) {
        self.state.locked().entries.remove(&id);
    }

    fn get_unchanged(&self, id: EndpointId, version: i64) -> Option<Arc<TargetEndpoint>> {
        let state = self.state.locked();
        let (target, read_at) = state.entries.get(&id)?;
        (target.version == version && read_at.elapsed() < UNCHANGED_TTL).then(|| Arc::clone(target))
    }

    fn get_cached(&self, id: EndpointId, asked_at: Instant, age: Duration) -> Option<Arc<TargetEndpoint>> {
        let mut state = self.state.locked();
        let cached = state
            .entries
            .get(&id)
            .map(|(target, read_at)| (Arc::clone(target), asked_at.saturating_duration_since(*read_at)));
        let cached = cached.filter(|(_, cached_for)| *cached_for <= age.min(CACHE_TTL));
        if cached.as_ref().is_some_and(|(_, cached_for)| *cached_for > CACHE_TTL / 2) {
            state.to_refresh.insert(id);
        }
        cached.map(|(target, _)| target)
    }
}

async fn read_endpoints(connection: &mut PgConnection, ids: &[Uuid]) -> Result<Vec<TargetEndpoint>, sqlx::Error> {
    sqlx::query_as(concat!(
        "select ",
        credential_columns!(),
        ", e.customer_url, e.owner as customer, e.xmin::text::bigint as version,
                array(select pg_catalog.encode(r.digest, 'hex')
                        from pg_catalog.unnest(e.redirected_urls) r (digest)) as redirected_urls,
                pg_catalog.date_part('epoch', pg_catalog.statement_timestamp())::bigint as now,
                pg_catalog.date_part('epoch', pg_catalog.statement_timestamp() - e.failing_since)::bigint as failing_for
           from postrider.webhook_endpoints e
          where e.id = any ($1)"
    ))
    .bind(ids)
    .fetch_all(connection)
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_customer_has_set_a_url_only_a_later_one_is_an_operators() {
        let trusted = |customer_url: Option<&str>, current: &str| {
            let (id, url, sealed) = (EndpointId(uuid::Uuid::nil()), current.to_owned(), Default::default());
            let credentials = Credentials {
                id,
                url,
                generation: 1,
                rotations: 0,
                former_generations: Default::default(),
                header_names: Vec::new(),
                sealed,
            };
            let target = TargetEndpoint {
                credentials,
                now: 0,
                version: 0,
                failing_for: None,
                customer_url: customer_url.map(Into::into),
                customer: "acme".to_owned(),
                redirected_urls: Vec::new(),
                current_destination: OnceLock::new(),
                signers: OnceLock::new(),
            };
            ["first", "second", "third"].map(|url| target.is_operator_url(url))
        };
        assert_eq!(trusted(None, "third"), [true, true, true]);
        assert_eq!(trusted(Some("second"), "second"), [false, false, false]);
        assert_eq!(trusted(Some("second"), "third"), [false, false, true]);
    }
}
