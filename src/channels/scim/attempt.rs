//! Makes one attempt of a delivery: decides whether to send it, and returns the outcome.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use postrider_actors::internal::{attempt_deadline, update_report};
use postrider_actors::{Attempted, Lease, Outcome, Reason, RunningAttempt};

use super::assignment::members::{FollowUpRecorder, defer_unfinished};
use super::attempt_start::destination_id;
use super::authorization::OAuthClients;
use super::destinations::{ScimDestination, read_with_method};
use super::failed_revocations::replace_failures;
use super::order::StoredPayload;
use super::peer::{RequestPurpose, ScimPeer};
use super::provision::{AttemptSettings, Provisioner, StartingPoint, read_error_outcome};
use super::quirks::QuirkCache;
use super::send_decision::{SendDecision, decide_send};
use super::subject::Subject;
use super::subject_state::DesiredAndLink;
use crate::channels::origin::defer_to_other_directory;
use crate::channels::start_queue::{StartQueue, defer_for_overload};
use crate::identity::directory::ProvisioningDirectory;
use crate::keys::secrets::{SecretError, Secrets};
use crate::model::error_kinds::UP_TO_DATE;
use crate::outbound::oauth::TokenError;
use crate::outbound::{Destination, DestinationError, HttpsClient};
use crate::queue::{Effect, Reads};

/// A delivery whose authorization was refused this often waits without counting further attempts, so that it follows
/// soon after the token was replaced.
const MAX_COUNTED_AUTH_FAILURES: u32 = 3;
/// The wait between those attempts.
const UNAUTHORIZED_DEFERRAL_DELAY: Duration = Duration::from_secs(60);

/// A conflict that may be about an address is retried this often, so that its unknown holder has time to give it up.
const MAX_CONFLICT_RETRIES: u32 = 3;

/// The client, the secrets and the quirks of destinations, for every attempt.
pub(crate) struct ScimSender {
    client: Arc<HttpsClient>,
    secrets: Arc<dyn Secrets>,
    oauth_clients: OAuthClients,
    quirks: QuirkCache,
    starts: StartQueue,
}

impl ScimSender {
    pub(crate) fn new(client: Arc<HttpsClient>, secrets: Arc<dyn Secrets>) -> Self {
        Self {
            client,
            secrets,
            oauth_clients: OAuthClients::default(),
            quirks: QuirkCache::default(),
            starts: StartQueue::default(),
        }
    }

    /// Brings `subject` up to date at the delivery's destination.
    pub(crate) async fn attempt(
        &self,
        directory: &dyn ProvisioningDirectory,
        reads: &Reads,
        lease: &Lease,
        StoredPayload { subject, external_id }: StoredPayload,
        settings: &AttemptSettings,
    ) -> Attempted<Effect> {
        let decision = self.starts.read_in_turn(decide_send(directory, reads, lease, subject)).await;
        let (start, earlier_failures) = match decision {
            Ok(Ok(SendDecision::Send { start, earlier_failures })) => (start, earlier_failures),
            Ok(Ok(SendDecision::OtherDirectory)) => {
                return defer_to_other_directory(reads, lease, directory.tables()).into();
            }
            Ok(Ok(SendDecision::End(attempted))) => return attempted,
            Ok(Err(error)) => return read_error_outcome(error).into(),
            Err(overload) => return defer_for_overload(overload).into(),
        };

        // The group is sent after its new members, so their deliveries must exist first.
        if start.is_assigned && matches!(subject, Subject::Group(_)) {
            let recorder = FollowUpRecorder::new(reads, start.destination.id, directory.tables());
            match Box::pin(recorder.record_changed_members(subject.id())).await {
                Ok(true) => {}
                Ok(false) => return defer_unfinished().into(),
                Err(error) => return read_error_outcome(error).into(),
            }
        }

        let peer = match self.peer_for_attempt(&start.destination, lease) {
            Ok(peer) => peer,
            Err(outcome) => return outcome.into(),
        };
        let StartingPoint { destination, method, is_assigned, state } = *start;
        let mut provisioner =
            Provisioner::new(directory, reads, peer, lease, settings, (destination, method, is_assigned), external_id);

        // End the attempt before the engine does. The links are then stored, so that a slow destination
        // is brought up to date over several attempts.
        let timeout = self.client.total_timeout() * 8 / 10;
        let outcome = reconcile_with_timeout(timeout, &mut provisioner, subject, state).await;
        warn_if_unauthorized(outcome, &provisioner);
        let outcome = adjust_outcome(outcome, lease, &provisioner);

        let has_sent_request = provisioner.peer.has_sent_request.load(Ordering::Relaxed);
        let group_refresh = match provisioner.store_links(subject).await.map_err(read_error_outcome) {
            Ok(group_refresh) => group_refresh,
            // A deferral counts no attempt, and only a retry looks for the groups that this attempt has affected.
            Err(_) if has_sent_request => return Outcome::retry(Reason::Database).into(),
            Err(deferral) => return deferral.into(),
        };

        let effect = Effect::chain(group_refresh, replace_failures(outcome, earlier_failures));
        // Only a first attempt can know that nothing was sent, because an earlier one may have sent the change.
        if outcome == Outcome::Succeeded && lease.attempt == 1 && !has_sent_request {
            update_report(lease.running(), |report| report.not_sent = Some(&UP_TO_DATE));
        }
        Attempted { outcome, effect }
    }

    /// Sends a test message, which shows whether the URL and the authorization work.
    pub(crate) async fn send_test(&self, reads: &Reads, lease: &Lease) -> Result<Outcome, Outcome> {
        reads.require_visible(&["scim_destinations"]).await.map_err(read_error_outcome)?;
        let found = reads.with_connection(async |connection| read_with_method(connection, destination_id(lease)).await);
        let removed = Outcome::Cancelled { reason: Reason::ReceiverRemoved };
        let (destination, _) = found.await.map_err(read_error_outcome)?.ok_or(removed)?;
        self.peer_for_attempt(&destination, lease)?.test().await.map(|()| Outcome::Succeeded)
    }

    /// Prepares the requests of an attempt. An operator can fix a missing secret, so the delivery waits for that; a
    /// refused URL fails it.
    fn peer_for_attempt<'a>(
        &'a self,
        destination: &ScimDestination,
        lease: &'a Lease,
    ) -> Result<ScimPeer<'a>, Outcome> {
        self.build_peer(destination, RequestPurpose::Attempt(&lease.delivery)).map_err(
            |setup_error| match setup_error {
                PeerSetupError::Url(_) => Outcome::failed(Reason::RefusedDestination),
                PeerSetupError::Secret(error) => {
                    tracing::warn!(
                        destination = %destination.id,
                        secret = %destination.secret,
                        error = %error,
                        "the destination's secret is not available; its deliveries are retried"
                    );
                    Outcome::retry(Reason::Secret)
                }
            },
        )
    }

    /// Prepares requests to the destination.
    pub(super) fn build_peer<'a>(
        &'a self,
        destination: &ScimDestination,
        purpose: RequestPurpose<'a>,
    ) -> Result<ScimPeer<'a>, PeerSetupError> {
        let base = Destination::parse_with(&destination.base_url, self.client.policy()).map_err(PeerSetupError::Url)?;
        let authorization =
            self.oauth_clients.resolve(&*self.secrets, &destination.secret).map_err(PeerSetupError::Secret)?;
        Ok(ScimPeer {
            needed_proof: Arc::default(),
            proven_missing: Mutex::default(),
            client: &self.client,
            id: destination.id,
            base,
            authorization,
            purpose,
            quirk_cache: &self.quirks,
            has_sent_request: false.into(),
            retries: Mutex::default(),
        })
    }
}

/// The setting of a destination that keeps this process from sending requests to it.
pub(super) enum PeerSetupError {
    Url(DestinationError),
    Secret(SecretError),
}

fn warn_if_unauthorized(outcome: Outcome, provisioner: &Provisioner<'_>) {
    if matches!(outcome, Outcome::Retry { reason: Reason::AuthenticationFailed, .. }) && !provisioner.has_progressed {
        tracing::warn!(
            destination = %provisioner.destination.id,
            "a destination refuses its authorization; deliveries wait for a new one"
        );
    }
}

/// Decides whether an attempt that did not succeed counts, and whether it is retried.
fn adjust_outcome(outcome: Outcome, lease: &Lease, provisioner: &Provisioner<'_>) -> Outcome {
    let attempts = lease.attempt_since_retry;
    match outcome {
        // The next attempt goes on from there, so this one does not count.
        Outcome::Retry { reason, not_before } if provisioner.has_progressed => {
            Outcome::Deferred { reason, wait: not_before.unwrap_or_default() }
        }
        Outcome::Retry { reason, .. } if is_about_authorization(reason) && attempts > MAX_COUNTED_AUTH_FAILURES => {
            Outcome::Deferred { reason, wait: UNAUTHORIZED_DEFERRAL_DELAY }
        }
        Outcome::Failed { reason }
            if provisioner.may_lack_address && is_conflict(reason) && attempts <= MAX_CONFLICT_RETRIES =>
        {
            Outcome::retry(reason)
        }
        outcome => provisioner.peer.retry_if_configured(outcome),
    }
}

fn is_about_authorization(reason: Reason) -> bool {
    reason == Reason::AuthenticationFailed || TokenError::is_from_issuer(reason)
}

fn is_conflict(reason: Reason) -> bool {
    reason == Reason::Uniqueness || matches!(reason, Reason::Code(status) if status.get() == 409)
}

/// A proof can triple the requests, and a later attempt would have to repeat them all. So it triples `timeout` too.
async fn reconcile_with_timeout(
    timeout: Duration,
    provisioner: &mut Provisioner<'_>,
    subject: Subject,
    state: DesiredAndLink,
) -> Outcome {
    let (reads, lease) = (provisioner.reads, provisioner.lease);
    let running = lease.running();
    let needed_proof = Arc::clone(&provisioner.peer.needed_proof);
    let out_of_time = async {
        sleep_by_attempt_clock(timeout, running).await;
        if !needed_proof.load(Ordering::Relaxed) {
            return;
        }
        running.keep_slot();
        // The rest is for storing the links.
        if matches!(reads.extend(lease, timeout * 3).await, Ok(true)) {
            sleep_by_attempt_clock(timeout * 2, running).await;
        }
    };
    tokio::select! {
        biased;
        result = provisioner.reconcile(subject, state) => result.err().unwrap_or(Outcome::Succeeded),
        () = out_of_time => Outcome::retry(Reason::Timeout),
    }
}

/// Sleeps for `time`, and for as much longer as the reads between the requests have moved the attempt's deadline.
async fn sleep_by_attempt_clock(mut time: Duration, running: &RunningAttempt) {
    while !time.is_zero() {
        let deadline = attempt_deadline(running);
        tokio::time::sleep(time).await;
        time = attempt_deadline(running) - deadline;
    }
}
