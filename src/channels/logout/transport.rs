//! Sends one logout token.

use std::sync::Arc;

use async_trait::async_trait;
use chrono::Utc;
use postrider_actors::{Attempted, DeliveryId, Lease, Outcome, Reason, ReplyCode, Transport};
use uuid::Uuid;

use super::payload::RecordedPayload;
use super::repeat::may_have_arrived;
use super::{FORM_CONTENT_TYPE, LOGOUT_TOKEN_TYPE, LogoutSubject, LogoutToken, logout_token_form};
use crate::channels::defer_to_newer_replica;
use crate::channels::offload::SigningThreads;
use crate::channels::start_queue::{StartQueue, defer_for_overload};
use crate::keys::signing::ISSUED_AT_BACKDATE;
use crate::keys::signing::SigningKeys;
use crate::model::error_kinds::PROBABLY_LOGGED_OUT;
use crate::outbound::header::{CONTENT_TYPE, HeaderValue};
use crate::outbound::{Destination, HeaderMap, HttpsClient, judge, pass_on_trace};
use crate::queue::{Effect, Reads};

pub(super) struct LogoutTransport {
    pub(super) client: Arc<HttpsClient>,
    pub(super) signer: Signer,
    pub(super) threads: SigningThreads,
    pub(super) starts: StartQueue,
    pub(super) reads: Reads,
}

#[async_trait]
impl Transport<Effect> for LogoutTransport {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        let Some(payload) = RecordedPayload::parse(&lease.delivery.payload) else {
            return defer_to_newer_replica().into();
        };
        let Ok(destination) = Destination::parse_with(&lease.delivery.destination, self.client.policy()) else {
            return Outcome::failed(Reason::RefusedDestination).into();
        };

        let token = match self.sign_token(lease.delivery.id, payload.clone()).await {
            Ok(token) => token,
            Err(outcome) => return outcome.into(),
        };
        if let Err(error) = self.starts.wait_for_processor().await {
            return defer_for_overload(error).into();
        }

        let mut headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(FORM_CONTENT_TYPE))]);
        pass_on_trace(&mut headers, &lease.delivery);
        let response = self.client.post(&destination, headers, logout_token_form(&token).into()).await;

        let outcome = match judge(&response) {
            Outcome::Failed { reason: Reason::Code(code) } if code.get() == 400 => {
                self.classify_bad_request(lease, &payload, code).await
            }
            outcome => outcome,
        };
        // The operator can list statuses that are retried although they would fail the delivery.
        match (outcome, response) {
            (Outcome::Failed { reason }, Ok(reply)) if self.client.is_retry_status(reply.status) => {
                Outcome::Retry { reason, not_before: reply.retry_after }.into()
            }
            _ => outcome.into(),
        }
    }
}

impl LogoutTransport {
    async fn sign_token(&self, delivery: DeliveryId, recorded: RecordedPayload) -> Result<String, Outcome> {
        let algorithm = recorded.payload.algorithm;
        let signer = self.signer.clone();
        let signing = self.threads.sign_token(algorithm, move || signer.sign_token(delivery, &recorded));
        match signing.await.map_err(defer_for_overload)? {
            Ok(token) => Ok(token),
            // Earlier releases recorded a logout without a sub and a sid. No attempt can send it.
            Err(Reason::UnreadablePayload) => Err(Outcome::failed(Reason::UnreadablePayload)),
            // An operator can fix the keys, so the delivery waits for them.
            Err(reason) => Err(Outcome::retry(reason)),
        }
    }

    /// Judges a 400 response. It can mean that the token is not accepted, that the logout failed at the client, or that
    /// the client has seen this `jti` before.
    async fn classify_bad_request(&self, lease: &Lease, payload: &RecordedPayload, code: ReplyCode) -> Outcome {
        let is_repeat = !payload.options.jti_per_attempt && may_have_arrived(&self.reads, lease).await;
        let reason = Reason::Code(if is_repeat { code.with_kind(&PROBABLY_LOGGED_OUT) } else { code });
        if payload.options.retry_400 { Outcome::retry(reason) } else { Outcome::failed(reason) }
    }
}

/// Signs tokens for the issuer.
#[derive(Clone)]
pub(super) struct Signer {
    pub(super) issuer: Arc<str>,
    pub(super) keys: SigningKeys,
}

impl Signer {
    /// Signs the token of one attempt. Only `iat` and `exp` differ between the attempts, unless the client needs
    /// another `jti` for each.
    fn sign_token(&self, delivery: DeliveryId, recorded: &RecordedPayload) -> Result<String, Reason> {
        let RecordedPayload { payload, options } = recorded;
        let subject = LogoutSubject::new(payload.sub.as_deref(), payload.sid.as_deref())
            .map_err(|_| Reason::UnreadablePayload)?;
        let client_id = &payload.client_id;
        let token = LogoutToken {
            issuer: &self.issuer,
            client_id,
            subject,
            delivery,
            issued_at: Utc::now() - ISSUED_AT_BACKDATE,
        };
        let typ = (!options.omit_typ).then_some(LOGOUT_TOKEN_TYPE);
        // An attempt's number can occur twice if the database server crashes, so it would not do.
        let jti = match options.jti_per_attempt {
            true => format!("{delivery}.{}", Uuid::new_v4().simple()),
            false => delivery.to_string(),
        };
        token.sign_with_overrides(&self.keys, payload.algorithm, typ, jti)
    }
}
