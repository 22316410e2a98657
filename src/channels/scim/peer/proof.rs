//! Makes sure that a 404 or an empty success is the destination's own, and not a proxy's.

use std::sync::atomic::Ordering;
use std::time::Duration;

use postrider_actors::{Outcome, Reason};

use super::{NOT_SCIM_RETRY, RequestPurpose, ResponseResult, ScimPeer, is_unsupported};
use crate::channels::scim::body::BodySelection;
use crate::channels::scim::response::ScimResponse;
use crate::channels::scim::subject::Subject;
use crate::model::http_statuses::is_gateway_error;
use crate::model::mutex::IgnorePoison;
use crate::outbound::{Bytes, Method};

/// The endpoints and queries that can show that a destination is running. One is not enough, because some destinations
/// answer 404 for an empty list, and some have no configuration.
const LIVENESS_PROBES: [(&str, Option<&str>); 3] = [
    ("Users", Some("count=1")),
    ("ServiceProviderConfig", None),
    ("Groups", Some("count=1&excludedAttributes=members")),
];

/// The shortest and the longest time that a request of a proof waits for the destination's rate limit.
const MIN_AND_MAX_PROOF_PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));

/// The state of a destination, as the probes show it.
#[derive(PartialEq)]
enum Liveness {
    Down,
    Up,
    /// It may have come back only now, because a probe has met a proxy or has waited within an attempt.
    UpAgain,
}

/// The reaction of a proof to a short rate limit.
#[derive(Clone, Copy, PartialEq)]
enum OnRateLimit {
    EndAttempt,
    Wait,
}

impl ScimPeer<'_> {
    /// Like [`Self::write`], but makes sure that a success is the destination's own.
    ///
    /// A proxy that has lost its route sends an empty 200 or a web page to every request. Some destinations confirm a
    /// change in the same way, but answer a read with JSON. The route may have come back before that read, so the
    /// change is sent again, unless the destination is known to confirm like this and no probe has met a proxy.
    pub(in crate::channels::scim) async fn write_with_proof(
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
    pub(in crate::channels::scim) fn allow_time_for_proof(&self) {
        self.needed_proof.store(true, Ordering::Relaxed);
    }

    /// Lets a 404 to the next read of this resource stand without proof, because the destination has confirmed its
    /// deletion.
    pub(in crate::channels::scim) fn expect_missing(&self, id: &str) {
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
    pub(super) async fn send(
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
        let on_rate_limit = match method {
            Method::GET | Method::DELETE if is_scim_error => OnRateLimit::Wait,
            _ => OnRateLimit::EndAttempt,
        };

        let liveness = self.probe(on_rate_limit).await?;
        if liveness == Liveness::Down {
            if is_scim_error {
                self.update_quirks(|quirks| quirks.had_outage_with_scim_404 = true);
            }
            return Err(Outcome::Retry { reason: Reason::Code(response.status), not_before: response.retry_after });
        }

        if !is_scim_error || liveness == Liveness::UpAgain || self.quirks().had_outage_with_scim_404 {
            response = send().await?;
            if self.wait_out_rate_limit(&response, on_rate_limit).await {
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
    pub(in crate::channels::scim) async fn is_alive(&self) -> Result<bool, Outcome> {
        Ok(self.probe(OnRateLimit::EndAttempt).await? != Liveness::Down)
    }

    async fn probe(&self, on_rate_limit: OnRateLimit) -> Result<Liveness, Outcome> {
        let mut alive = Liveness::Up;
        for (endpoint, query) in LIVENESS_PROBES {
            let path = [endpoint];
            let send = || self.exchange(Method::GET, &path, query, None, None, BodySelection::Nothing);
            let mut response = send().await?;
            if self.wait_out_rate_limit(&response, on_rate_limit).await {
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
    async fn wait_out_rate_limit(&self, response: &ScimResponse, on_rate_limit: OnRateLimit) -> bool {
        let Outcome::Retry { not_before, .. } = response.outcome() else { return false };
        let (min_pause, max_pause) = MIN_AND_MAX_PROOF_PAUSE;
        let pause = not_before.unwrap_or_default().max(min_pause);

        let has_waited_already = matches!(self.purpose, RequestPurpose::Comparison(_));
        let may_wait = on_rate_limit == OnRateLimit::Wait && !has_waited_already;
        let should_wait = may_wait && response.asks_for_pause() && pause <= max_pause;
        if should_wait {
            tokio::time::sleep(pause).await;
        }
        should_wait
    }
}
