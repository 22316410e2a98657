//! Gets the endpoints that attempts need. A message is never signed by a state that is older than itself, so one that
//! follows a rotation has the new secret.
//!
//! The claim of a lone message returns its endpoint too. Otherwise one statement reads the endpoints of all attempts
//! that wait, and they are kept for a second. If that read fails or its attempt is dropped, the next attempt reads for
//! all the others.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use aws_lc_rs::digest::{SHA256, digest};
use postrider_actors::internal::wait_locally;
use postrider_actors::{Delivery, Lease, QueueError};
use sqlx::PgConnection;
use tokio::sync::oneshot;
use uuid::Uuid;

use super::EndpointId;
use super::credentials::{Credentials, credential_columns};
use crate::keys::hex;
use crate::model::mutex::IgnorePoison;
use crate::queue::{Reads, read_timeout_error};

/// An attempt that begins this long after a change of its endpoint sees the change.
const CACHE_TTL: Duration = Duration::from_secs(1);

/// Selects [`TargetEndpoint`]s from the endpoints `e`.
macro_rules! select_targets_sql {
    () => {
        concat!(
            "select ",
            credential_columns!(),
            ", e.customer_url, e.owner as customer,
                    array(select pg_catalog.encode(r.digest, 'hex')
                            from pg_catalog.unnest(e.redirected_urls) r (digest)) as redirected_urls,
                    pg_catalog.date_part('epoch', pg_catalog.statement_timestamp())::bigint as now,
                    pg_catalog.date_part('epoch', pg_catalog.statement_timestamp() - e.failing_since)::bigint
                        as failing_for
               from postrider.webhook_endpoints e"
        )
    };
}

/// The endpoint of the delivery `d`, as JSON. A host can enqueue for an owner that is no UUID, and its cast would fail
/// the claim. Planner hint: the array and the order choose the primary key, also while the table is small.
pub(super) const ENDPOINT_OF_OWNER_SQL: &str = concat!(
    "(select pg_catalog.row_to_json(target)::text from (",
    select_targets_sql!(),
    " where e.id = any (array[case when d.owner like '________-____-____-____-____________'
                                    and pg_catalog.translate(d.owner, '0123456789abcdef', '') = '----'
                                   then d.owner::uuid end])
      order by e.id) target)"
);

/// The part of an endpoint that a send needs.
#[derive(Debug, serde::Deserialize, sqlx::FromRow)]
pub(crate) struct TargetEndpoint {
    #[serde(flatten)]
    #[sqlx(flatten)]
    pub(super) credentials: Credentials,
    /// The database's time, in seconds since 1970. Receivers refuse a message whose time is minutes off.
    pub(crate) now: i64,
    /// For how many seconds it has accepted nothing; `None` if the last attempt succeeded.
    pub(super) failing_for: Option<i64>,
    /// The last URL that a customer's token set.
    customer_url: Option<String>,
    customer: String,
    /// The SHA-256, in hex, of each earlier URL whose deliveries follow the endpoint.
    redirected_urls: Vec<String>,
}

impl TargetEndpoint {
    /// The endpoint's URL, if `delivery` has an earlier one and follows it. This is the rule of `follows!` in
    /// `receivers/endpoint_redirect.rs`, without a statement for each attempt.
    pub(super) fn redirected_url(&self, delivery: &Delivery) -> Option<&str> {
        let follows = delivery.destination != self.credentials.url
            && delivery.subject.as_ref() == Some(&self.customer)
            && self.redirected_urls.contains(&hex(digest(&SHA256, delivery.destination.as_bytes()).as_ref()));
        follows.then_some(self.credentials.url.as_str())
    }

    /// Whether an operator is known to have chosen `url`. Once a customer has set a URL, that holds only for a later
    /// one.
    pub(super) fn is_operator_url(&self, url: &str) -> bool {
        self.customer_url.as_ref().is_none_or(|customers| url == self.credentials.url && url != customers)
    }
}

pub(crate) struct EndpointCache {
    pub(super) reads: Reads,
    state: Mutex<CacheState>,
    /// One attempt reads at a time, for the waiters in here. They stay until a read has succeeded.
    read_lock: tokio::sync::Mutex<Vec<Waiter>>,
}

/// An attempt that waits for its endpoint. It gets the result directly, because the cache may have dropped the entry
/// by the time that the attempt runs.
struct Waiter {
    id: EndpointId,
    reply: oneshot::Sender<Option<Arc<TargetEndpoint>>>,
}

#[derive(Default)]
struct CacheState {
    entries: HashMap<EndpointId, (Arc<TargetEndpoint>, Instant)>,
    /// These came after the last read began, so its result may be older than their messages.
    new_waiters: Vec<Waiter>,
    /// The next read also includes these endpoints, which are in use and expire soon.
    to_refresh: HashSet<EndpointId>,
}

impl EndpointCache {
    pub(crate) fn new(reads: Reads) -> Self {
        Self { reads, state: Mutex::default(), read_lock: tokio::sync::Mutex::default() }
    }

    /// The endpoint of a delivery, or `None` if it was removed.
    pub(super) async fn get_for_lease(&self, lease: &Lease) -> Result<Option<Arc<TargetEndpoint>>, QueueError> {
        let details = self.reads.take_owner_details(lease, CACHE_TTL);
        if let Some(target) = details.and_then(|json| serde_json::from_str(&json).ok()) {
            return Ok(Some(Arc::new(target)));
        }

        // An owner that is not a UUID gives the nil id, which no endpoint has.
        let id = EndpointId(Uuid::try_parse(&lease.delivery.owner).unwrap_or_default());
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
        let (reply, mut result) = oneshot::channel();
        self.state.locked().new_waiters.push(Waiter { id, reply });
        let mut waiters = tokio::select! {
            biased;
            Ok(target) = &mut result => return Ok(target),
            turn = wait_locally(self.read_lock.lock()) => turn.map_err(read_timeout_error)?,
        };
        if let Some(target) = self.get_cached(id, asked_at, age) {
            return Ok(Some(target));
        }
        wait_locally(Box::pin(self.read_for_all(id, &mut waiters))).await.map_err(read_timeout_error)?
    }

    /// Answers all waiters with one read, and returns the reader's `own` endpoint.
    async fn read_for_all(
        &self,
        own: EndpointId,
        waiters: &mut Vec<Waiter>,
    ) -> Result<Option<Arc<TargetEndpoint>>, QueueError> {
        // The other attempts of the same claim are about to start, and can share this read.
        tokio::task::yield_now().await;
        let connection = self.reads.acquire_for_one_statement().await;
        // Take the new waiters before the read begins, so that its result is not older than their messages.
        waiters.append(&mut self.state.locked().new_waiters);
        waiters.retain(|waiter| !waiter.reply.is_closed());
        let mut connection = connection?;

        let mut wanted = std::mem::take(&mut self.state.locked().to_refresh);
        wanted.extend(waiters.iter().map(|waiter| waiter.id).chain([own]));
        let wanted: Vec<Uuid> = wanted.into_iter().map(|id| id.0).collect();

        let now = Instant::now();
        let targets = read_endpoints(connection.get()?, &wanted).await;
        let targets: HashMap<_, _> =
            connection.end(targets)?.into_iter().map(|target| (target.credentials.id, Arc::new(target))).collect();

        let mut state = self.state.locked();
        state.entries.retain(|_, (_, read_at)| now - *read_at < CACHE_TTL);
        state.entries.extend(targets.iter().map(|(id, target)| (*id, (Arc::clone(target), now))));
        drop(state);
        for waiter in waiters.drain(..) {
            let _ = waiter.reply.send(targets.get(&waiter.id).cloned());
        }
        Ok(targets.get(&own).cloned())
    }

    /// Makes the next attempt read the endpoint, because an outcome changes it.
    pub(super) fn invalidate(&self, id: EndpointId) {
        self.state.locked().entries.remove(&id);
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
    sqlx::query_as(concat!(select_targets_sql!(), " where e.id = any ($1)")).bind(ids).fetch_all(connection).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_customer_has_set_a_url_only_a_later_one_is_an_operators() {
        let trusted = |customer_url: Option<&str>, current: &str| {
            let (id, url, sealed) = (EndpointId(uuid::Uuid::nil()), current.to_owned(), Default::default());
            let credentials = Credentials { id, url, generation: 1, rotations: 0, header_names: Vec::new(), sealed };
            let target = TargetEndpoint {
                credentials,
                now: 0,
                failing_for: None,
                customer_url: customer_url.map(Into::into),
                customer: "acme".to_owned(),
                redirected_urls: Vec::new(),
            };
            ["first", "second", "third"].map(|url| target.is_operator_url(url))
        };
        assert_eq!(trusted(None, "third"), [true, true, true]);
        assert_eq!(trusted(Some("second"), "second"), [false, false, false]);
        assert_eq!(trusted(Some("second"), "third"), [false, false, true]);
    }
}
