//! Sends requests to one destination (RFC 7644 3).

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use chrono::{DateTime, Utc};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use postrider_actors::{Delivery, Outcome, Reason};
use serde_json::Value;

use super::answer::Answer;
use super::body::{Body, Keep, Resource, Wanted};
use super::content::filter_string;
use super::errors::UNCONFIRMED_DELETION;
use super::pace::Pace;
use super::quirks::{Quirk, Quirks};
use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;
use crate::model::mutex::IgnorePoison;
use crate::outbound::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue, IF_MATCH};
use crate::outbound::{Bytes, Destination, HeaderMap, HttpsClient, Method, judge, pass_on_trace};

const MEDIA_TYPE: HeaderValue = HeaderValue::from_static("application/scim+json");

/// The number of resources to ask for with each page of a list, and the most pages to read.
const PAGE: (u32, u32) = (200, 50);

/// The endpoints and queries that can show that a destination is running. One is not enough, because some destinations answer 404 for
/// an empty list, and some have no configuration.
const PROBES: [(&str, Option<&str>); 3] = [
    ("Users", Some("count=1")),
    ("ServiceProviderConfig", None),
    ("Groups", Some("count=1&excludedAttributes=members")),
];

/// A destination with its authorization.
pub(super) struct Peer<'a> {
    pub(super) client: &'a HttpsClient,
    pub(super) id: DestinationId,
    pub(super) base: Destination,
    pub(super) authorization: HeaderValue,
    pub(super) purpose: Purpose<'a>,
    pub(super) quirks: &'a Quirks,
    /// Set by the first request.
    pub(super) was_asked: AtomicBool,
    /// A 404 has needed proof, which takes further requests.
    pub(super) needed_proof: Arc<AtomicBool>,
    /// The id of the resource whose 404 the last request has proven.
    pub(super) proven_missing: Mutex<Option<String>>,
    /// A retry for each refusal whose status the operator has named. It applies only if that refusal ends the attempt, because
    /// many refusals have a remedy within the attempt.
    pub(super) retries: Mutex<Vec<Outcome>>,
}

/// The work that requests belong to.
pub(super) enum Purpose<'a> {
    /// An attempt. The queue keeps to the destination's rate, and repeats the whole attempt.
    Attempt(&'a Delivery),
    /// A comparison, which only reads. It waits and repeats each request by itself.
    Comparison(Pace),
}

/// An answer, or the outcome of the whole attempt if there was none.
pub(super) type Answered = Result<Answer, Outcome>;

/// A resource at the destination.
pub(super) struct Found {
    pub(super) id: String,
    pub(super) etag: Option<String>,
    pub(super) external_id: Option<String>,
    pub(super) created: Option<DateTime<Utc>>,
    pub(super) emails: Vec<String>,
    /// Whether the search has found others too.
    pub(super) is_one_of_several: bool,
}

/// The result of a search or a page.
enum Searched {
    Found(Found),
    /// None of the `listed` resources is the wanted one. `comparable` ones have the attribute that is searched for, and
    /// there are `total` ones, also on other pages.
    NotAmong {
        listed: u64,
        comparable: u64,
        total: u64,
    },
}

/// The reason that a search gave no result.
pub(super) enum Unanswered {
    /// The destination cannot search by this attribute.
    Unsupported(Outcome),
    /// Something else. The outcome ends the attempt.
    Ended(Outcome),
}

impl From<Outcome> for Unanswered {
    fn from(outcome: Outcome) -> Self {
        Self::Ended(outcome)
    }
}

impl From<Unanswered> for Outcome {
    fn from(unanswered: Unanswered) -> Self {
        let (Unanswered::Unsupported(outcome) | Unanswered::Ended(outcome)) = unanswered;
        outcome
    }
}

impl Peer<'_> {
    pub(super) fn quirk(&self) -> Quirk {
        self.quirks.of(self.id)
    }

    pub(super) fn note_quirk(&self, note: impl FnOnce(&mut Quirk)) {
        self.quirks.note(self.id, note);
    }

    /// Turns a failure into a retry if the operator has named its status.
    pub(super) fn retry_if_named(&self, outcome: Outcome) -> Outcome {
        let Outcome::Failed { reason: failure } = outcome else { return outcome };
        let is_for_failure = |retry: &Outcome| matches!(retry, Outcome::Retry { reason, .. } if *reason == failure);
        self.retries.locked().iter().copied().rfind(is_for_failure).unwrap_or(outcome)
    }

    pub(super) async fn create(&self, subject: Subject, resource: &Value) -> Answered {
        self.send(Method::POST, &[subject.endpoint()], None, None, Some(resource.to_string()), Keep::Nothing).await
    }

    /// Sends a PUT or PATCH that applies only if the resource still has the version `etag`.
    pub(super) async fn write(
        &self,
        method: Method,
        subject: Subject,
        id: &str,
        etag: Option<&str>,
        body: String,
    ) -> Answered {
        self.send(method, &[subject.endpoint(), id], None, etag, Some(body), Keep::Nothing).await
    }

    pub(super) async fn delete(&self, subject: Subject, id: &str) -> Answered {
        self.send(Method::DELETE, &[subject.endpoint(), id], None, None, None, Keep::Nothing).await
    }

    /// Reads a resource. A group's members are left out if nothing is kept.
    pub(super) async fn read(&self, subject: Subject, id: &str, keep: Keep<'_>) -> Answered {
        let query = without_members(subject).filter(|_| matches!(keep, Keep::Nothing));
        self.send(Method::GET, &[subject.endpoint(), id], query, None, None, keep).await
    }

    /// Sends a query (RFC 7644 3.4.2) for resources of the same kind as `subject`.
    pub(super) async fn query(&self, subject: Subject, query: &str, keep: Keep<'_>) -> Answered {
        let path = [subject.endpoint()];
        if let Some(without) = without_members(subject) {
            let query = format!("{query}&{without}");
            let answer = self.send(Method::GET, &path, Some(&query), None, None, keep).await?;
            if !is_unsupported(&answer) {
                return Ok(answer);
            }
        }
        self.send(Method::GET, &path, Some(query), None, None, keep).await
    }

    pub(super) async fn find(&self, subject: Subject, wanted: Wanted<'_>) -> Result<Option<Found>, Unanswered> {
        match self.search(subject, &filter(wanted.attribute, wanted.value), wanted).await? {
            Searched::Found(found) => Ok(Some(found)),
            Searched::NotAmong { listed, comparable, total } if comparable >= listed && listed >= total => Ok(None),
            // It has ignored the filter, or does not show the attribute.
            Searched::NotAmong { .. } => Err(Unanswered::Unsupported(Outcome::retry(Reason::Protocol))),
        }
    }

    /// Finds the resource with the subject's `externalId` among all resources, for a destination that cannot search by
    /// it.
    pub(super) async fn find_in_list(&self, subject: Subject, id: &str) -> Result<Option<Found>, Outcome> {
        let (size, most) = PAGE;
        let (mut seen, mut compared) = (0, 0);
        for _ in 0..most {
            let page = format!("startIndex={}&count={size}", seen + 1);
            match self.search(subject, &page, Wanted::by("externalId", id)).await {
                Ok(Searched::Found(found)) => return Ok(Some(found)),
                Ok(Searched::NotAmong { listed, comparable, total }) => {
                    (seen, compared) = (seen + listed, compared + comparable);
                    // Accounts that others have created have no externalId. If none has one, none is shown.
                    if seen >= total && (compared > 0 || seen == 0) {
                        return Ok(None);
                    } else if seen >= total || listed == 0 {
                        break;
                    }
                }
                Err(Unanswered::Unsupported(_)) => break,
                Err(Unanswered::Ended(outcome)) => return Err(outcome),
            }
        }
        Err(Outcome::failed(Reason::declared(&UNCONFIRMED_DELETION)))
    }

    /// Looks for a resource in the answer to a query (RFC 7644 3.4.2). A 404 means that there is none. Some destinations
    /// return other resources too, and some return the resources without a list around them.
    async fn search(&self, subject: Subject, query: &str, wanted: Wanted<'_>) -> Result<Searched, Unanswered> {
        let answer = self.query(subject, query, Keep::Found(wanted)).await?;
        match answer.status() {
            204 | 404 => return Ok(Searched::NotAmong { listed: 0, comparable: 0, total: 0 }),
            200..=299 => {}
            _ if is_unsupported(&answer) => return Err(Unanswered::Unsupported(answer.outcome())),
            _ => return Err(answer.outcome().into()),
        }
        let body = answer.body.map_err(|unreadable| unreadable.outcome())?;
        let Body { listed, comparable, total, has_several: is_one_of_several, .. } = body;
        match body.found {
            Some(Resource { id: Some(id), external_id, version, created, emails, .. }) => {
                Ok(Searched::Found(Found { id, etag: version, external_id, created, emails, is_one_of_several }))
            }
            // It is there, so it is neither created again nor taken for deleted.
            Some(_) => Err(Outcome::retry(Reason::Protocol).into()),
            None => Ok(Searched::NotAmong { listed, comparable, total: total.unwrap_or(listed) }),
        }
    }

    /// Whether the destination declares support for PATCH (RFC 7643 5). `None` without such a declaration.
    pub(super) async fn declares_patch(&self) -> Result<Option<bool>, Outcome> {
        let answer = self.send(Method::GET, &["ServiceProviderConfig"], None, None, None, Keep::Nothing).await?;
        match answer.outcome() {
            Outcome::Succeeded => Ok(answer.body.ok().and_then(|body| body.patches)),
            outcome @ Outcome::Retry { .. } => Err(outcome),
            _ => Ok(None),
        }
    }

    /// Sends a request. A 404 is returned only if it is the destination's own, so callers may act on it.
    ///
    /// A proxy may answer 404 to everything while the destination restarts. So the destination must answer another request,
    /// and then give the 404 again, because it may have come back in between. That proof also covers a GET of the same resource
    /// which follows at once. A second proof would exceed a low rate limit in every attempt.
    async fn send(
        &self,
        method: Method,
        path: &[&str],
        query: Option<&str>,
        etag: Option<&str>,
        body: Option<String>,
        keep: Keep<'_>,
    ) -> Answered {
        let body = body.map(Bytes::from);
        let resource = path.get(1).copied();
        let is_proven =
            self.proven_missing.locked().take().is_some_and(|id| method == Method::GET && resource == Some(&id));
        let answer = self.exchange(method.clone(), path, query, etag, body.clone(), keep).await?;
        if answer.status() != 404 || answer.is_empty_list() || is_proven {
            return Ok(answer);
        }
        self.needed_proof.store(true, Ordering::Relaxed);
        if !self.is_present().await? {
            return Err(Outcome::Retry { reason: Reason::Code(answer.status), not_before: answer.retry_after });
        }
        let answer = self.exchange(method, path, query, etag, body, keep).await?;
        if answer.status() == 404 {
            *self.proven_missing.locked() = resource.map(str::to_owned);
        }
        Ok(answer)
    }

    /// Whether the destination itself answers one of the [`PROBES`].
    async fn is_present(&self) -> Result<bool, Outcome> {
        for (endpoint, query) in PROBES {
            let answer = self.exchange(Method::GET, &[endpoint], query, None, None, Keep::Nothing).await?;
            if answer.status() == 204 || is_unsupported(&answer) {
                return Ok(true);
            }
            match answer.outcome() {
                // A maintenance page may have the status 200, but it is no JSON.
                Outcome::Succeeded if answer.body.is_ok() => return Ok(true),
                // Some destinations fail at a list without a filter, and answer the next probe.
                outcome @ Outcome::Retry { .. }
                    if answer.retry_after.is_some() || !matches!(answer.status(), 500 | 502 | 504) =>
                {
                    return Err(outcome);
                }
                _ if answer.is_empty_list() => return Ok(true),
                _ => {}
            }
        }
        Ok(false)
    }

    async fn exchange(
        &self,
        method: Method,
        path: &[&str],
        query: Option<&str>,
        etag: Option<&str>,
        body: Option<Bytes>,
        keep: Keep<'_>,
    ) -> Answered {
        let destination = self.base.below(path, query).map_err(|_| Outcome::failed(Reason::RefusedDestination))?;
        let mut headers = HeaderMap::from_iter([(ACCEPT, MEDIA_TYPE), (AUTHORIZATION, self.authorization.clone())]);
        headers.extend(body.as_ref().map(|_| (CONTENT_TYPE, MEDIA_TYPE)));
        headers.extend(etag.and_then(|etag| HeaderValue::from_str(etag).ok()).map(|etag| (IF_MATCH, etag)));
        let body = body.unwrap_or_default();
        self.was_asked.store(true, Ordering::Relaxed);
        let mut repeats = 0;
        loop {
            match &self.purpose {
                Purpose::Attempt(delivery) => pass_on_trace(&mut headers, delivery),
                Purpose::Comparison(pace) => pace.turn().await,
            }
            let answered = match self.client.send(method.clone(), &destination, headers.clone(), body.clone()).await {
                Ok(reply) => Ok(Answer::read(reply, keep).await),
                Err(reason) => Err(judge(&Err(reason))),
            };
            if let Ok(answer) = &answered
                && self.client.retries(answer.status)
                && let Outcome::Failed { reason } = answer.outcome()
            {
                self.retries.locked().push(Outcome::Retry { reason, not_before: answer.retry_after });
            }
            let is_refused = answered.as_ref().is_ok_and(|answer| matches!(answer.status(), 400 | 406));
            match &self.purpose {
                Purpose::Comparison(pace) if pace.repeats(&answered, repeats) => repeats += 1,
                // Microsoft Entra ID refuses a DELETE that asks for JSON. Others may refuse one that does not.
                _ if is_refused && method == Method::DELETE && headers.remove(ACCEPT).is_some() => {}
                _ => return answered,
            }
        }
    }
}

/// The query for the resources whose `attribute` is `value`.
pub(super) fn filter(attribute: &str, value: &str) -> String {
    let filter = format!("{attribute} eq {}", filter_string(value));
    format!("filter={}", utf8_percent_encode(&filter, NON_ALPHANUMERIC))
}

/// Whether a request has ended with a 404 that may be a proxy's.
pub(super) fn is_unconfirmed(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Retry { reason: Reason::Code(status), .. } if status.get() == 404)
}

/// Whether the destination does not know such a search.
pub(super) fn is_unsupported(answer: &Answer) -> bool {
    matches!(answer.status(), 400 | 405 | 422 | 501)
}

/// Leaves out a group's members, which can take long to arrive: only the id is needed.
const fn without_members(subject: Subject) -> Option<&'static str> {
    match subject {
        Subject::User(_) => None,
        Subject::Group(_) => Some("excludedAttributes=members"),
    }
}
