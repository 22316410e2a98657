//! Sends one HTTP request with its headers and its authorization.

use std::sync::atomic::Ordering;

use postrider_actors::{Outcome, Reason};
use tokio::time::Instant;

use super::{RequestPurpose, ResponseResult, ScimPeer};
use crate::channels::scim::body::BodySelection;
use crate::channels::scim::response::{MEDIA_TYPE, ScimResponse, UNAUTHORIZED_RETRY_DELAY};
use crate::model::mutex::IgnorePoison;
use crate::outbound::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue, IF_MATCH};
use crate::outbound::oauth::{FETCH_RETRY_DELAY, TokenError};
use crate::outbound::{Bytes, Destination, HeaderMap, Method, Reply, judge, pass_on_trace, set_last_code};

impl ScimPeer<'_> {
    /// Sends a request and reads its response, which may be a proxy's.
    pub(super) async fn exchange(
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
