//! Reads a destination's response. Only the status, a few attributes and the kind of an error are kept, no other text.

use std::time::Duration;

use percent_encoding::percent_decode_str;
use postrider_actors::{Outcome, Reason, ReplyCode};

use super::body::{BodyError, BodyReader, BodySelection, ParsedBody, validate_identifier};
use crate::outbound::header::{CONTENT_ENCODING, CONTENT_TYPE, ETAG, HeaderMap, LOCATION};
use crate::outbound::{Reply, classify};

pub(super) const MEDIA_TYPE: &str = "application/scim+json";

/// The maximum size of a body. A group with 100,000 members has some 20 million.
const MAX_BODY_BYTES: usize = 64 * 1024 * 1024;

/// How long all deliveries to a destination wait after it has refused the authorization, unless it asks for another
/// time.
pub(super) const UNAUTHORIZED_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The wait after a destination has refused a request because of its rate and not said for how long.
const RATE_LIMIT_RETRY_DELAY: Duration = Duration::from_secs(60);

/// A response with the parts that matter.
pub(super) struct ScimResponse {
    pub(super) status: ReplyCode,
    pub(super) retry_after: Option<Duration>,
    etag: Option<String>,
    location: Option<String>,
    has_scim_media_type: bool,
    /// The request was a repeat, and an earlier one may have been carried out. So a refusal proves nothing.
    pub(super) may_follow_success: bool,
    /// Most requests succeed whatever it says.
    pub(super) body: Result<ParsedBody, BodyError>,
}

impl ScimResponse {
    pub(super) async fn read(reply: Reply, keep: BodySelection<'_>) -> Self {
        // GitHub says so without Retry-After when a rate limit is used up.
        let is_used_up = reply.headers().get("x-ratelimit-remaining").is_some_and(|left| left == "0");
        let status = reply.status;
        let retry_after = reply.retry_after.or(is_used_up.then_some(RATE_LIMIT_RETRY_DELAY));
        let header =
            |headers: &HeaderMap, name| headers.get(name).and_then(|value| validate_identifier(value.to_str().ok()?));
        let etag = header(reply.headers(), ETAG);
        let location = header(reply.headers(), LOCATION);
        let has_scim_media_type =
            header(reply.headers(), CONTENT_TYPE).is_some_and(|kind| kind.starts_with(MEDIA_TYPE));
        let body = read_body(reply, keep).await;
        Self { status, retry_after, etag, location, has_scim_media_type, may_follow_success: false, body }
    }

    pub(super) const fn status(&self) -> u16 {
        self.status.get()
    }

    /// Whether the body is a SCIM list with a total of 0. Some destinations send it with 404, and no proxy does.
    pub(super) fn is_empty_list(&self) -> bool {
        self.body.as_ref().is_ok_and(|body| body.total == Some(0))
    }

    /// The body of a successful response, if it is the resource with this id.
    pub(super) fn resource_with_id(&self, id: &str) -> Option<&ParsedBody> {
        let body = self.body.as_ref().ok().filter(|_| self.outcome() == Outcome::Succeeded)?;
        body.resource.id.as_ref().is_some_and(|theirs| theirs.eq_ignore_ascii_case(id)).then_some(body)
    }

    /// Whether the body is SCIM by its media type or its schema, which no proxy's error page is.
    pub(super) fn is_scim_error(&self) -> bool {
        self.body.as_ref().is_ok_and(|body| body.is_error || self.has_scim_media_type)
    }

    /// An error of the server, or of a proxy before it, does not say whether the change was made.
    pub(super) const fn is_conclusive(&self) -> bool {
        self.status() < 500 || self.status() == 501
    }

    /// Whether this is a success without any sign of SCIM.
    pub(super) fn may_be_from_proxy(&self) -> bool {
        matches!(self.status(), 200..=299) && self.status() != 204 && matches!(self.body, Err(BodyError::Invalid))
    }

    pub(super) fn shows_disabled_user(&self) -> bool {
        self.body.as_ref().is_ok_and(|body| body.is_active == Some(false))
    }

    /// Whether the destination does not find the resource or the member that a change names.
    pub(super) fn is_no_target(&self) -> bool {
        matches!(self.status(), 404 | 410) || self.error_reason() == Some(Reason::NoTarget)
    }

    /// Whether the destination wants no further request for now.
    pub(super) fn asks_for_pause(&self) -> bool {
        matches!(self.outcome(), Outcome::Retry { not_before: Some(_), .. }) || matches!(self.status(), 429 | 503)
    }

    /// The body of a successful response. Any other response, or an unreadable body, gives the attempt's outcome.
    pub(super) fn into_body(self) -> Result<ParsedBody, Outcome> {
        match self.outcome() {
            Outcome::Succeeded => self.body.map_err(BodyError::outcome),
            outcome => Err(outcome),
        }
    }

    /// The outcome if no further request can help: by the table of all HTTP channels, with the kind of a SCIM error as
    /// reason. Two refusals pass by themselves. A 401 ends when the token is replaced, here or there. A 403 with
    /// Retry-After is how some destinations limit the rate of requests.
    pub(super) fn outcome(&self) -> Outcome {
        match (classify(self.status, self.retry_after), self.status(), self.retry_after) {
            (_, 401, asked) => {
                let not_before = Some(asked.unwrap_or(UNAUTHORIZED_RETRY_DELAY));
                Outcome::Retry { reason: Reason::AuthenticationFailed, not_before }
            }
            (Outcome::Failed { reason }, 403, not_before @ Some(_)) => Outcome::Retry { reason, not_before },
            (Outcome::Failed { reason }, ..) => Outcome::failed(self.error_reason().unwrap_or(reason)),
            (outcome, ..) => outcome,
        }
    }

    /// The kind of a SCIM error (RFC 7644 3.12).
    pub(super) fn error_reason(&self) -> Option<Reason> {
        Some(match self.body.as_ref().ok()?.error.as_deref()? {
            "invalidFilter" => Reason::InvalidFilter,
            "tooMany" => Reason::TooMany,
            "uniqueness" => Reason::Uniqueness,
            "mutability" => Reason::Mutability,
            "invalidSyntax" => Reason::InvalidSyntax,
            "invalidPath" => Reason::InvalidPath,
            "noTarget" => Reason::NoTarget,
            "invalidValue" => Reason::InvalidValue,
            "invalidVers" => Reason::InvalidVersion,
            "sensitive" => Reason::Sensitive,
            _ => return None,
        })
    }

    /// The version of the resource that was written or read.
    pub(super) fn etag(&self) -> Option<String> {
        self.etag.clone().or_else(|| self.body.as_ref().ok()?.resource.version.clone())
    }

    /// The id of the created resource. It is taken from the body, or else from the Location header, which is not used
    /// otherwise.
    pub(super) fn resource_id(&self) -> Option<String> {
        let of_location = || {
            let last = self.location.as_deref()?.trim_end_matches('/').rsplit('/').next()?;
            validate_identifier(&percent_decode_str(last.split(['?', '#']).next()?).decode_utf8().ok()?)
        };
        self.body.as_ref().ok().and_then(|body| body.resource.id.clone()).or_else(of_location)
    }
}

async fn read_body(mut reply: Reply, keep: BodySelection<'_>) -> Result<ParsedBody, BodyError> {
    let codings = reply.headers().get_all(CONTENT_ENCODING);
    if codings.iter().any(|coding| !coding.as_bytes().trim_ascii().eq_ignore_ascii_case(b"identity")) {
        return Err(BodyError::Compressed);
    }
    reply.set_body_limit(2 * MAX_BODY_BYTES); // the framing counts too
    let mut reader = BodyReader::new(keep);
    let mut left = MAX_BODY_BYTES;
    while let Some(part) = reply.next_chunk().await.map_err(BodyError::Truncated)? {
        left = left.checked_sub(part.len()).ok_or(BodyError::TooLarge)?;
        reader.read(&part)?;
    }
    reader.finish()
}
