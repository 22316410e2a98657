//! Sends requests to one destination (RFC 7644 3).

mod exchange;
mod proof;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use chrono::{DateTime, Utc};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use postrider_actors::{Delivery, Outcome, Reason};
use serde_json::Value;

use super::authorization::Authorization;
use super::body::{BodyError, BodySelection, ParsedBody, Resource, SearchFilter};
use super::content::quote_filter_value;
use super::pace::RequestPacer;
use super::quirks::{DestinationQuirks, QuirkCache};
use super::response::ScimResponse;
use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;
use crate::model::error_kinds::{NOT_SCIM, UNCONFIRMED_DELETION};
use crate::model::mutex::IgnorePoison;
use crate::outbound::{Bytes, Destination, HttpsClient, Method};

/// The outcome if a web page or a proxy has answered in the destination's place.
pub(super) const NOT_SCIM_RETRY: Outcome = Outcome::retry(Reason::declared(&NOT_SCIM));

/// The number of resources to ask for with each page of a list, and the most pages to read.
const PAGE_SIZE_AND_MAX_PAGES: (u32, u32) = (200, 50);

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
