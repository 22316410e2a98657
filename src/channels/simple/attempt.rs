//! The delivery's id and the HTTPS requests that the function of a simple channel gets.

use std::fmt;
use std::sync::Arc;

use postrider_actors::internal::in_attempt;
use postrider_actors::{DeliveryId, Reason, RunningAttempt};
use serde::Serialize;
use url::form_urlencoded;

use crate::model::error_kinds::UNSENDABLE_REQUEST;
use crate::outbound::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use crate::outbound::{Destination, HeaderMap, HttpsClient, Reply};

/// One attempt to send a [`SimpleMessage`](super::SimpleMessage). [`judge_provider`](super::judge_provider) turns the
/// result of a request into the outcome. You can move the attempt into a task that you spawn and await.
///
/// ```
/// use postrider::channels::simple::{Attempt, Outcome, judge_provider};
///
/// async fn send(to: &str, text: &str, attempt: Attempt) -> Outcome {
///     let id = attempt.id().to_string();
///     let form = [("To", to), ("Body", text)];
///     judge_provider(&attempt.post_form("https://sms.example/messages", &[("idempotency-key", &id)], &form).await)
/// }
/// ```
#[non_exhaustive]
pub struct Attempt {
    pub(super) id: DeliveryId,
    pub(super) client: Arc<HttpsClient>,
    pub(super) running: RunningAttempt,
}

impl Attempt {
    /// The delivery's id, which is the same in every attempt. Pass it to the provider, so that the provider can ignore
    /// a repeat.
    pub fn id(&self) -> DeliveryId {
        self.id
    }

    /// The guarded client of the current settings, for other methods and other kinds of bodies. Await its requests in
    /// the function's own task: from a spawned task, their status codes do not reach the delivery's history.
    pub fn client(&self) -> &HttpsClient {
        &self.client
    }

    /// Posts `body` as JSON, once, and returns the response, whatever its status.
    ///
    /// # Errors
    /// The URL is refused, a header or the body is not valid, or there was no response.
    pub async fn post_json(&self, url: &str, headers: &[(&str, &str)], body: &impl Serialize) -> Result<Reply, Reason> {
        let body =
            serde_json::to_vec(body).map_err(|_| self.report_unsendable("the body cannot be written as JSON"))?;
        self.post(url, headers, "application/json", body).await
    }

    /// Like [`post_json`](Self::post_json), with `fields` as `application/x-www-form-urlencoded`.
    ///
    /// # Errors
    /// The URL is refused, a header is not valid, or there was no response.
    pub async fn post_form(
        &self,
        url: &str,
        headers: &[(&str, &str)],
        fields: &[(&str, &str)],
    ) -> Result<Reply, Reason> {
        let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        self.post(url, headers, "application/x-www-form-urlencoded", body.into_bytes()).await
    }

    async fn post(
        &self,
        url: &str,
        headers: &[(&str, &str)],
        content_type: &'static str,
        body: Vec<u8>,
    ) -> Result<Reply, Reason> {
        let destination = Destination::parse_with(url, self.client.policy()).map_err(|error| {
            tracing::warn!(delivery = %self.id, %error, "the provider's URL is refused");
            Reason::RefusedDestination
        })?;
        let mut map = HeaderMap::new();
        for &(name, value) in headers {
            let name =
                HeaderName::try_from(name).map_err(|_| self.report_unsendable("the name of a header is not valid"))?;
            let value = HeaderValue::try_from(value).map_err(|_| {
                self.report_unsendable(&format!("the header {name} has a line break or a control character"))
            })?;
            map.append(name, value);
        }
        map.entry(CONTENT_TYPE).or_insert(HeaderValue::from_static(content_type));
        in_attempt(&self.running, self.client.post(&destination, map, body.into())).await
    }

    fn report_unsendable(&self, cause: &str) -> Reason {
        let next = "correct the channel's function or its settings, and retry the delivery";
        tracing::warn!(delivery = %self.id, cause, next, "cannot send a request to the provider");
        Reason::declared(&UNSENDABLE_REQUEST)
    }
}

impl fmt::Debug for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attempt").field("id", &self.id).finish_non_exhaustive()
    }
}
