//! Sends requests to one destination (RFC 7644 3).

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono::{DateTime, Utc};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use postrider_actors::{Delivery, Outcome, Reason};
use serde_json::Value;
use tokio::time::Instant;

use super::authorization::Authorization;
use super::body::{BodyError, BodySelection, ParsedBody, Resource, SearchFilter};
use super::content::quote_filter_value;
use super::pace::RequestPacer;
use super::quirks::{DestinationQuirks, QuirkCache};
use super::response::{MEDIA_TYPE, ScimResponse, UNAUTHORIZED_RETRY_DELAY};
use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;
use crate::model::error_kinds::{NOT_SCIM, UNCONFIRMED_DELETION};
use crate::model::http_statuses::is_gateway_error;
use crate::model::mutex::IgnorePoison;
use crate::outbound::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue, IF_MATCH};
use crate::outbound::oauth::{FETCH_RETRY_DELAY, TokenError};
use crate::outbound::{Bytes, Destination, HeaderMap, HttpsClient, Method, Reply, judge, pass_on_trace, set_last_code};

/// The outcome if a web page or a proxy has answered in the destination's place.
pub(super) const NOT_SCIM_RETRY: Outcome = Outcome::retry(Reason::declared(&NOT_SCIM));

/// The number of resources to ask for with each page of a list, and the most pages to read.
const PAGE_SIZE_AND_MAX_PAGES: (u32, u32) = (200, 50);

/// The endpoints and queries that can show that a destination is running. One is not enough, because some destinations
/// answer 404 for an empty list, and some have no configuration.
const LIVENESS_PROBES: [(&str, Option<&str>); 3] = [
    ("Users", Some("count=1")),
    ("ServiceProviderConfig", None),
    ("Groups", Some("count=1&excludedAttributes=members")),
];

/// The shortest and the longest time that a request of a proof waits for the destination's rate limit.
const MIN_AND_MAX_PROOF_PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));

/// A destination with its authorization.
pub(super) struct ScimPeer<'a> {
    pub(super) client: &'a HttpsClient,
    pub(super) id: DestinationId,
    pub(super) base: Destination,
    pub(super) authorization: Authorization,
    pub(super) purpose: RequestPurpose<'a>,
    pub(super) quirk_cache: &'a QuirkCache,
    /// Set by the first request.
    pub(super) has_sent_request: AtomicBool,
    /// The attempt has needed proof of a 404 or of a revocation, which takes further requests.
    pub(super) needed_proof: Arc<AtomicBool>,
    /// The id of the resource whose 404 the last request has proven.
    pub(super) proven_missing: Mutex<Option<String>>,
    /// A retry for each refusal whose status the operator has named. It applies only if that refusal ends the attempt,
    /// because many refusals have a remedy within the attempt.
    pub(super) retries: Mutex<Vec<Outcome>>,
}

/// The work that requests belong to.
pub(super) enum RequestPurpose<'a> {
    /// An attempt. The queue keeps to the destination's rate, and repeats the whole attempt.
    Attempt(&'a Delivery),
    /// A comparison, which only reads. It waits and repeats each request by itself.
    Comparison(RequestPacer),
}

/// A response, or the outcome of the whole attempt if there was none.
pub(super) type ResponseResult = Result<ScimResponse, Outcome>;

/// A resource at the destination.
pub(super) struct FoundResource {
    pub(super) id: String,
    pub(super) etag: Option<String>,
    pub(super) external_id: Option<String>,
    pub(super) created: Option<DateTime<Utc>>,
    pub(super) emails: Vec<String>,
    /// Whether the search has found others too.
    pub(super) is_one_of_several: bool,
}

/// The result of a search or a page.
enum SearchResult {
    Found(FoundResource),
    /// None of the `listed` resources is the wanted one. `comparable` ones have the attribute that is searched for, and
    /// there are `total` ones, also on other pages.
    NotFound {
        listed: u64,
        comparable: u64,
        total: u64,
    },
}

/// The state of a destination, as the probes show it.
#[derive(PartialEq)]
enum Liveness {
    Down,
    Up,
    /// It may have come back only now, because a probe has met a proxy or has waited within an attempt.
    UpAgain,
}

/// The reaction of a probe to a short rate limit.
#[derive(PartialEq)]
enum OnRateLimit {
    EndAttempt,
    Wait,
}

/// The reason that a search gave no result.
pub(super) enum SearchError {
    /// The destination cannot search by this attribute.
    Unsupported(Outcome),
    /// Something else. The outcome ends the attempt.
    Failed(Outcome),
}

impl From<Outcome> for SearchError {
    fn from(outcome: Outcome) -> Self {
        Self::Failed(outcome)
    }
}

impl From<SearchError> for Outcome {
    fn from(error: SearchError) -> Self {
        let (SearchError::Unsupported(outcome) | SearchError::Failed(outcome)) = error;
        outcome
    }
}

impl ScimPeer<'_> {
    pub(super) fn quirks(&self) -> DestinationQuirks {
        self.quirk_cache.get(self.id)
    }

    pub(super) fn update_quirks(&self, update: impl FnOnce(&mut DestinationQuirks)) {
        self.quirk_cache.update(self.id, update);
    }

    /// Turns a failure into a retry if the operator has named its status.
    pub(super) fn retry_if_configured(&self, outcome: Outcome) -> Outcome {
        let Outcome::Failed { reason: failure } = outcome else { return outcome };
        let is_for_failure = |retry: &Outcome| matches!(retry, Outcome::Retry { reason, .. } if *reason == failure);
        self.retries.locked().iter().copied().rfind(is_for_failure).unwrap_or(outcome)
    }

    pub(super) async fn create(&self, subject: Subject, resource: &Value) -> ResponseResult {
        self.send(
            Method::POST,
            &[subject.endpoint()],
            None,
            None,
            Some(resource.to_string().into()),
            BodySelection::Nothing,
        )
        .await
    }

    /// Sends a PUT or PATCH that applies only if the resource still has the version `etag`.
    pub(super) async fn write(
        &self,
        method: Method,
        subject: Subject,
        id: &str,
        etag: Option<&str>,
        body: Bytes,
    ) -> ResponseResult {
        self.send(method, &[subject.endpoint(), id], None, etag, Some(body), BodySelection::Members).await
    }

    pub(super) async fn delete(&self, subject: Subject, id: &str) -> ResponseResult {
        self.send(Method::DELETE, &[subject.endpoint(), id], None, None, None, BodySelection::Nothing).await
    }

    /// Reads a resource. A group's members are left out if nothing is kept.
    pub(super) async fn read(&self, subject: Subject, id: &str, selection: BodySelection<'_>) -> ResponseResult {
        let query = exclude_members_query(subject).filter(|_| matches!(selection, BodySelection::Nothing));
        self.send(Method::GET, &[subject.endpoint(), id], query, None, None, selection).await
    }

    /// Sends a query (RFC 7644 3.4.2) for resources of the same kind as `subject`.
    pub(super) async fn query(&self, subject: Subject, query: &str, selection: BodySelection<'_>) -> ResponseResult {
        let path = [subject.endpoint()];
        if let Some(without) = exclude_members_query(subject) {
            let query = format!("{query}&{without}");
            let response = self.send(Method::GET, &path, Some(&query), None, None, selection).await?;
            if !is_unsupported(&response) {
                return Ok(response);
            }
        }
        self.send(Method::GET, &path, Some(query), None, None, selection).await
    }

    /// Like [`Self::query`], but keeps all of the response.
    pub(super) async fn query_whole(&self, subject: Subject, query: &str) -> ResponseResult {
        self.send(Method::GET, &[subject.endpoint()], Some(query), None, None, BodySelection::Whole).await
    }

    pub(super) async fn find(
        &self,
        subject: Subject,
        wanted: SearchFilter<'_>,
    ) -> Result<Option<FoundResource>, SearchError> {
        match self.search(subject, &equality_filter(wanted.attribute, wanted.value), wanted).await? {
            SearchResult::Found(found) => Ok(Some(found)),
            SearchResult::NotFound { listed, comparable, total } if comparable >= listed && listed >= total => Ok(None),
            // It has ignored the filter, or does not show the attribute.
            SearchResult::NotFound { .. } => Err(SearchError::Unsupported(Outcome::retry(Reason::Protocol))),
        }
    }

    /// Finds the resource with the subject's `externalId` among all resources, for a destination that cannot search by
    /// it.
    pub(super) async fn find_in_list(&self, subject: Subject, id: &str) -> Result<Option<FoundResource>, Outcome> {
        let (size, max_pages) = PAGE_SIZE_AND_MAX_PAGES;
        let mut seen = 0;
        let mut compared = 0;
        for _ in 0..max_pages {
            let page = format!("startIndex={}&count={size}", seen + 1);
            match self.search(subject, &page, SearchFilter::new("externalId", id)).await {
                Ok(SearchResult::Found(found)) => return Ok(Some(found)),
                Ok(SearchResult::NotFound { listed, comparable, total }) => {
                    (seen, compared) = (seen + listed, compared + comparable);
                    // Accounts that others have created have no externalId. If none has one, none is shown.
                    if seen >= total && (compared > 0 || seen == 0) {
                        return Ok(None);
                    } else if seen >= total || listed == 0 {
                        break;
                    }
                }
                Err(SearchError::Unsupported(_)) => break,
                Err(SearchError::Failed(outcome)) => return Err(outcome),
            }
        }
        Err(Outcome::failed(Reason::declared(&UNCONFIRMED_DELETION)))
    }

    /// Looks for a resource in the response to a query (RFC 7644 3.4.2). A 404 means that there is none. Some
    /// destinations return other resources too, and some return the resources without a list around them.
    async fn search(
        &self,
        subject: Subject,
        query: &str,
        wanted: SearchFilter<'_>,
    ) -> Result<SearchResult, SearchError> {
        let response = self.query(subject, query, BodySelection::Matching(wanted)).await?;
        match response.status() {
            204 | 404 => return Ok(SearchResult::NotFound { listed: 0, comparable: 0, total: 0 }),
            200..=299 => {}
            _ if is_unsupported(&response) => return Err(SearchError::Unsupported(response.outcome())),
            _ => return Err(response.outcome().into()),
        }

        let body = response.body.map_err(|error| error.outcome())?;
        let ParsedBody { listed, comparable, total, has_several: is_one_of_several, .. } = body;
        match body.found {
            Some(Resource { id: Some(id), external_id, version, created, emails, .. }) => {
                Ok(SearchResult::Found(FoundResource {
                    id,
                    etag: version,
                    external_id,
                    created,
                    emails,
                    is_one_of_several,
                }))
            }
            // The resource exists but has no id, so it must neither be created again nor count as deleted.
            Some(_) => Err(Outcome::retry(Reason::Protocol).into()),
            None => Ok(SearchResult::NotFound { listed, comparable, total: total.unwrap_or(listed) }),
        }
    }

    /// Whether the destination declares support for PATCH (RFC 7643 5). `None` without such a declaration.
    pub(super) async fn declares_patch(&self) -> Result<Option<bool>, Outcome> {
        let response =
            self.send(Method::GET, &["ServiceProviderConfig"], None, None, None, BodySelection::Nothing).await?;
        match response.outcome() {
            Outcome::Succeeded => Ok(response.body.ok().and_then(|body| body.supports_patch)),
            outcome @ Outcome::Retry { .. } => Err(outcome),
            _ => Ok(None),
        }
    }

    /// Checks that the URL leads to SCIM and that the authorization works. Unlike the service's configuration, a list
    /// of users needs authorization everywhere.
    pub(super) async fn test(&self) -> Result<(), Outcome> {
        let response = self.query(Subject::ANY_USER, "count=1", BodySelection::Nothing).await?;

        match (response.outcome(), &response.body) {
            (Outcome::Succeeded, _) if response.status() == 204 => Ok(()),
            (Outcome::Succeeded, Ok(body)) if body.has_list || body.total.is_some() || body.resource.id.is_some() => {
                Ok(())
            }
            (Outcome::Succeeded, Ok(_) | Err(BodyError::Invalid)) => Err(NOT_SCIM_RETRY),
            (Outcome::Succeeded, Err(error)) => Err(error.outcome()),
            (outcome, _) => Err(outcome),
        }
    }

    /// Like [`Self::write`], but makes sure that a success is the destination's own.
    ///
    /// A proxy that has lost its route sends an empty 200 or a web page to every request. Some destinations confirm a
    /// change in the same way, but answer a read with JSON. The route may have come back before that read, so the
    /// change is sent again, unless the destination is known to confirm like this and no probe has met a proxy.
    pub(super) async fn write_with_proof(
        &self,
        method: Method,
        subject: Subject,
        id: &str,
        etag: Option<&str>,
        body: Bytes,
    ) -> ResponseResult {
        let response = self.write(method.clone(), subject, id, etag, body.clone()).await?;
        if !response.may_be_from_proxy() {
            return Ok(response);
        }

        self.allow_time_for_proof();
        match self.probe(OnRateLimit::EndAttempt).await? {
            Liveness::Down => return Err(NOT_SCIM_RETRY),
            Liveness::Up if self.quirks().confirms_without_json => return Ok(response),
            Liveness::Up | Liveness::UpAgain => {}
        }

        // The first request may have changed the version.
        let mut repeated = self.write(method, subject, id, None, body).await?;
        repeated.may_follow_success = true;
        self.update_quirks(|quirks| quirks.confirms_without_json |= repeated.may_be_from_proxy());
        Ok(repeated)
    }

    /// Gives the attempt more time. A destination that is fast enough for a change must not fail at its proof.
    pub(super) fn allow_time_for_proof(&self) {
        self.needed_proof.store(true, Ordering::Relaxed);
    }

    /// Lets a 404 to the next read of this resource stand without proof, because the destination has confirmed its
    /// deletion.
    pub(super) fn expect_missing(&self, id: &str) {
        *self.proven_missing.locked() = Some(id.to_owned());
    }

    /// Sends a request. A 404 is returned only if it is the destination's own, so callers may act on it.
    ///
    /// A proxy may answer 404 to everything while the destination restarts. So the destination must answer another
    /// request, and then give the 404 again, because it may have come back in between. That proof also covers a GET of
    /// the same resource which follows at once. A second proof would exceed a low rate limit in every attempt.
    ///
    /// A 404 with a SCIM error is no proxy's, so the probe is enough. It is needed because some servers give such a 404
    /// for each path, such as below a wrong base URL. The 404 is repeated only after [`Liveness::UpAgain`], or if this
    /// process remembers such an outage. Otherwise the last 404 of an outage can still be believed.
    ///
    /// A GET or DELETE with a SCIM error waits out a rate limit for a second, or for a short `Retry-After`. Otherwise
    /// the limit must allow four requests in a row. If an empty destination answers 404 to every query, a deletion is
    /// retried until it has a resource again. A load balancer that sends only some requests to a server without the
    /// application can defeat the proof. So can a server that answers a probe below a wrong base URL.
    async fn send(
        &self,
        method: Method,
        path: &[&str],
        query: Option<&str>,
        etag: Option<&str>,
        body: Option<Bytes>,
        selection: BodySelection<'_>,
    ) -> ResponseResult {
        let resource = path.get(1).copied();
        let is_proven =
            self.proven_missing.locked().take().is_some_and(|id| method == Method::GET && resource == Some(&id));
        let send = || self.exchange(method.clone(), path, query, etag, body.clone(), selection);
        let mut response = send().await?;
        if response.status() != 404 || response.is_empty_list() || is_proven {
            return Ok(response);
        }

        self.allow_time_for_proof();
        let is_scim_error = response.is_scim_error();
        // A pause makes a repeat necessary, and another method's repeat could create a duplicate.
        let may_wait = is_scim_error && matches!(method, Method::GET | Method::DELETE);
        let liveness = self.probe(if may_wait { OnRateLimit::Wait } else { OnRateLimit::EndAttempt }).await?;
        if liveness == Liveness::Down {
            if is_scim_error {
                self.update_quirks(|quirks| quirks.had_outage_with_scim_404 = true);
            }
            return Err(Outcome::Retry { reason: Reason::Code(response.status), not_before: response.retry_after });
        }

        if !is_scim_error || liveness == Liveness::UpAgain || self.quirks().had_outage_with_scim_404 {
            response = send().await?;
            if may_wait && self.wait_out_rate_limit(&response).await {
                let may_follow_success = !response.is_conclusive();
                response = send().await?;
                response.may_follow_success = may_follow_success;
            }
        }

        if response.status() == 404 {
            *self.proven_missing.locked() = resource.map(str::to_owned);
        }
        Ok(response)
    }

    /// Whether the destination itself answers one of the [`LIVENESS_PROBES`]. A success with JSON, a 204, an empty SCIM
    /// list and a refusal of the query as unsupported all count.
    pub(super) async fn is_alive(&self) -> Result<bool, Outcome> {
        Ok(self.probe(OnRateLimit::EndAttempt).await? != Liveness::Down)
    }

    async fn probe(&self, on_rate_limit: OnRateLimit) -> Result<Liveness, Outcome> {
        let mut alive = Liveness::Up;
        for (endpoint, query) in LIVENESS_PROBES {
            let path = [endpoint];
            let send = || self.exchange(Method::GET, &path, query, None, None, BodySelection::Nothing);
            let mut response = send().await?;
            if on_rate_limit == OnRateLimit::Wait && self.wait_out_rate_limit(&response).await {
                alive = Liveness::UpAgain;
                response = send().await?;
            }

            if response.status() == 204 || is_unsupported(&response) {
                return Ok(alive);
            }
            match response.outcome() {
                // A maintenance page may have the status 200, but it is no JSON.
                Outcome::Succeeded if response.body.is_ok() => return Ok(alive),
                // Some destinations fail at a list without a filter, and answer the next probe.
                outcome @ Outcome::Retry { .. }
                    if response.retry_after.is_some()
                        || !(response.status() == 500 || is_gateway_error(response.status())) =>
                {
                    return Err(outcome);
                }
                _ if response.is_empty_list() => return Ok(alive),
                _ if response.may_be_from_proxy() => alive = Liveness::UpAgain,
                _ => {}
            }
        }
        Ok(Liveness::Down)
    }

    /// Waits if a request of a proof has met a short rate limit, and returns whether it has waited. The request before
    /// may have used up the limit, and would do so in each later attempt too.
    async fn wait_out_rate_limit(&self, response: &ScimResponse) -> bool {
        let Outcome::Retry { not_before, .. } = response.outcome() else { return false };
        let (min_pause, max_pause) = MIN_AND_MAX_PROOF_PAUSE;
        let pause = not_before.unwrap_or_default().max(min_pause);

        let has_waited_already = matches!(self.purpose, RequestPurpose::Comparison(_));
        let should_wait = response.asks_for_pause() && pause <= max_pause && !has_waited_already;
        if should_wait {
            tokio::time::sleep(pause).await;
        }
        should_wait
    }

    async fn exchange(
        &self,
        method: Method,
        path: &[&str],
        query: Option<&str>,
        etag: Option<&str>,
        body: Option<Bytes>,
        selection: BodySelection<'_>,
    ) -> ResponseResult {
        let destination = self.base.below(path, query).map_err(|_| Outcome::failed(Reason::RefusedDestination))?;
        let mut headers = HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static(MEDIA_TYPE))]);
        headers.extend(body.as_ref().map(|_| (CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE))));
        headers.extend(etag.and_then(|etag| HeaderValue::from_str(etag).ok()).map(|etag| (IF_MATCH, etag)));
        let body = body.unwrap_or_default();

        self.has_sent_request.store(true, Ordering::Relaxed);
        let mut comparison_retries = 0;
        loop {
            match &self.purpose {
                RequestPurpose::Attempt(delivery) => pass_on_trace(&mut headers, delivery),
                RequestPurpose::Comparison(pacer) => pacer.wait_until_ready().await,
            }
            let result = match self.send_authorized(&method, &destination, &headers, &body).await {
                Ok(reply) => Ok(ScimResponse::read(reply, selection).await),
                Err(outcome) => Err(outcome),
            };

            // The operator has named this status for retries. The retry is only noted here, because the attempt may
            // still find a remedy for the refusal.
            if let Ok(response) = &result
                && self.client.is_retry_status(response.status)
                && let Outcome::Failed { reason } = response.outcome()
            {
                self.retries.locked().push(Outcome::Retry { reason, not_before: response.retry_after });
            }

            let is_refused = result.as_ref().is_ok_and(|response| matches!(response.status(), 400 | 406));
            match &self.purpose {
                RequestPurpose::Comparison(pacer) if pacer.try_schedule_retry(&result, comparison_retries) => {
                    comparison_retries += 1
                }
                // Microsoft Entra ID refuses a DELETE that asks for JSON. Others may refuse one that does not.
                _ if is_refused && method == Method::DELETE && headers.remove(ACCEPT).is_some() => {}
                _ => return result,
            }
        }
    }

    /// Sends a request. It gets the `Authorization` header anew each time, because a comparison can outlast a token. If
    /// the destination refuses a token from before this call, the request is repeated with a new token.
    async fn send_authorized(
        &self,
        method: &Method,
        destination: &Destination,
        headers: &HeaderMap,
        body: &Bytes,
    ) -> Result<Reply, Outcome> {
        let began = Instant::now();
        loop {
            let (authorization, token) = self.authorization.header(self.client).await.map_err(|error| {
                // The history must not show an earlier request's status beside this error.
                set_last_code(None);
                // All deliveries to the destination wait, because none of them would get a token.
                let wait = if error == TokenError::Refused { UNAUTHORIZED_RETRY_DELAY } else { FETCH_RETRY_DELAY };
                Outcome::Retry { reason: error.reason(), not_before: Some(wait) }
            })?;

            let mut headers = headers.clone();
            headers.insert(AUTHORIZATION, authorization);
            let sent = self.client.send(method.clone(), destination, headers, body.clone()).await;
            let reply = sent.map_err(|reason| judge(&Err(reason)))?;

            if reply.status.get() == 403 && reply.retry_after.is_none() {
                self.authorization.note_forbidden();
            }
            let Some(refused_token) = token.filter(|_| reply.status.get() == 401) else { return Ok(reply) };
            self.authorization.forget(&refused_token);
            if refused_token.received_at >= began {
                return Ok(reply);
            }
        }
    }
}

/// The query for the resources whose `attribute` is `value`.
pub(super) fn equality_filter(attribute: &str, value: &str) -> String {
    let filter = format!("{attribute} eq {}", quote_filter_value(value));
    format!("filter={}", utf8_percent_encode(&filter, NON_ALPHANUMERIC))
}

/// Whether a request has ended with a 404 that may be a proxy's.
pub(super) fn is_unconfirmed_404(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Retry { reason: Reason::Code(status), .. } if status.get() == 404)
}

/// Whether the destination does not know such a search.
pub(super) fn is_unsupported(response: &ScimResponse) -> bool {
    matches!(response.status(), 400 | 405 | 422 | 501)
}

/// Leaves out a group's members, which can take long to arrive: only the id is needed.
const fn exclude_members_query(subject: Subject) -> Option<&'static str> {
    match subject {
        Subject::User(_) => None,
        Subject::Group(_) => Some("excludedAttributes=members"),
    }
}
