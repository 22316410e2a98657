//! Makes one attempt of a delivery: decides whether to send it, and returns the outcome.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use postrider_actors::internal::attempt_deadline;
use postrider_actors::{Attempted, Lease, Outcome, Reason, RunningAttempt};

use super::authorization::OAuthClients;
use super::content::is_enabled;
use super::destinations::{ScimDestination, read_with_method};
use super::dirty::{HandledMarkCounts, mark_memberships_dirty};
use super::failed_revocations::ordering_effect;
use super::group_refresh::refresh_groups;
use super::links::{RemoteObservation, store_observations};
use super::method::MethodChoice;
use super::order::StoredPayload;
use super::peer::{RequestPurpose, ScimPeer};
use super::provision::{Provisioner, read_error_outcome};
use super::quirks::QuirkCache;
use super::send_decision::{SendDecision, decide_send, destination_id};
use super::shared_ids::unlink_others;
use super::subject::Subject;
use crate::channels::origin::defer_to_other_directory;
use crate::channels::start_queue::{StartQueue, defer_for_overload};
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::DestinationId;
use crate::identity::reference_lookups::track;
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

/// The operator's settings that an attempt needs.
pub(crate) struct AttemptSettings {
    pub(super) linking_by_name: Vec<DestinationId>,
    pub(super) has_rate_limit: bool,
}

/// The client, the secrets and the quirks of destinations, for every attempt.
pub(crate) struct ScimSender {
    client: HttpsClient,
    secrets: Arc<dyn Secrets>,
    oauth_clients: OAuthClients,
    quirks: QuirkCache,
    starts: StartQueue,
}

impl ScimSender {
    pub(crate) fn new(client: HttpsClient, secrets: Arc<dyn Secrets>) -> Self {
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
        running: Option<&RunningAttempt>,
        StoredPayload { subject, external_id }: StoredPayload,
        settings: &AttemptSettings,
    ) -> Attempted<Effect> {
        let decision = reads
            .with_connection(async |connection| track(decide_send(connection, directory, reads, lease, subject)).await);
        let decision =
            match self.starts.read_in_turn(reads.with_visibility_checks(super::REQUIRED_TABLES, decision)).await {
                Ok(decision) => decision,
                Err(error) => return defer_for_overload(error).into(),
            };
        let (destination, method, state, earlier_failures) = match decision {
            Ok(SendDecision::Send { destination, method, state, earlier_failures }) => {
                (destination, method, state, earlier_failures)
            }
            Ok(SendDecision::OtherDirectory) => {
                return defer_to_other_directory(reads, lease, directory.tables()).into();
            }
            Ok(SendDecision::End(attempted)) => return attempted,
            Err(error) => return read_error_outcome(error).into(),
        };
        let id = destination.id;
        let peer = match self.peer_for_attempt(&destination, lease) {
            Ok(peer) => peer,
            Err(outcome) => return outcome.into(),
        };
        let link = state.1.as_ref();
        let handled = HandledMarkCounts::new(subject, link);
        let may_be_disabled = link.is_some_and(|link| !is_enabled(link));
        let mut provisioner = Provisioner {
            directory,
            reads,
            peer,
            method: MethodChoice::new(method, destination.patches),
            destination,
            links_by_name: settings.linking_by_name.contains(&id),
            has_rate_limit: settings.has_rate_limit,
            removed_external_id: external_id,
            created: None,
            age: lease.age,
            is_retry: lease.attempt > 1,
            prefetched_state: Some(*state),
            observations: Vec::new(),
            visited: Vec::new(),
            has_progressed: false,
            unconfirmed_write: None,
            member_sync: None,
            has_arrived: false,
            may_lack_address: false,
            lost: Vec::new(),
            left_out: Vec::new(),
            newly_linked: Vec::new(),
            reassigned: Vec::new(),
            may_be_disabled,
            is_revocation: false,
            is_sending_revocation: false,
        };
        // End the attempt before the engine does. The observations so far are then written, so that a slow destination
        // is brought up to date over several attempts.
        let timeout = self.client.total_timeout() * 8 / 10;
        let outcome = reconcile_with_timeout(timeout, &mut provisioner, subject, lease, running).await;
        let outcome = match outcome {
            // The next attempt goes on from there, so this one does not count.
            Outcome::Retry { reason, not_before } if provisioner.has_progressed => {
                Outcome::Deferred { reason, wait: not_before.unwrap_or_default() }
            }
            Outcome::Retry { reason: reason @ Reason::AuthenticationFailed, .. } => {
                tracing::warn!(
                    destination = %id,
                    "a destination refuses its authorization; deliveries wait for a new one"
                );
                let counted = lease.attempt_since_retry <= MAX_COUNTED_AUTH_FAILURES;
                if counted { outcome } else { Outcome::Deferred { reason, wait: UNAUTHORIZED_DEFERRAL_DELAY } }
            }
            Outcome::Retry { reason, .. }
                if TokenError::is_from_issuer(reason) && lease.attempt_since_retry > MAX_COUNTED_AUTH_FAILURES =>
            {
                Outcome::Deferred { reason, wait: UNAUTHORIZED_DEFERRAL_DELAY }
            }
            Outcome::Failed { reason }
                if provisioner.may_lack_address
                    && is_conflict(reason)
                    && lease.attempt_since_retry <= MAX_CONFLICT_RETRIES =>
            {
                Outcome::retry(reason)
            }
            outcome => provisioner.peer.retry_if_configured(outcome),
        };
        if let Some((subject, link)) = provisioner.unconfirmed_write.take() {
            provisioner.observe(RemoteObservation::Linked(subject, link.invalidate_with_etag(None)));
        }
        provisioner.save_member_progress(None);
        let Provisioner {
            observations,
            has_arrived,
            lost,
            mut left_out,
            newly_linked,
            reassigned,
            may_be_disabled,
            is_revocation,
            peer,
            ..
        } = provisioner;
        // Restoring a user marks the user's memberships dirty. Another restore could go on for ever, without any wait.
        if !left_out.is_empty() && handled.members > 0 && lease.attempt == 1 {
            tracing::warn!(
                destination = %id,
                group = %subject.id(),
                "a group is sent without a member whom the destination has lost; `scim sync --read` restores her"
            );
            left_out.clear();
        }
        let has_succeeded = outcome == Outcome::Succeeded;
        // An earlier attempt may have sent the change.
        let is_unsent = has_succeeded && lease.attempt == 1 && !peer.has_sent_request.into_inner();
        let ended = |refresh| {
            let effect = Effect::chain(refresh, ordering_effect(lease, outcome, is_revocation, earlier_failures));
            if is_unsent { Effect::not_sent(&UP_TO_DATE, effect) } else { Attempted { outcome, effect } }
        };
        let enabled = observations.iter().find_map(|observation| match observation {
            RemoteObservation::Linked(of, link) if *of == subject && is_enabled(link) => Some(link.remote_id.as_str()),
            _ => None,
        });
        // A user who was lost or disabled there may have left her groups.
        let mut dirty: Vec<&str> = lost.iter().map(String::as_str).collect();
        dirty.extend(enabled.filter(|_| may_be_disabled));
        // Groups wait for a member whose link is dirty. They would wait in vain after a failed revocation.
        let is_finished = has_succeeded || (is_revocation && matches!(outcome, Outcome::Failed { .. }));
        let handled =
            if is_finished || matches!(subject, Subject::Group(_)) { handled } else { HandledMarkCounts::default() };
        let concerns_groups = match subject {
            _ if !reassigned.is_empty() => true,
            // Only this attempt knows of an arrival, whatever its outcome is. An earlier attempt may have ended between
            // the writing of its observations and the search for groups.
            Subject::User(_) => has_arrived || !dirty.is_empty() || (has_succeeded && lease.attempt > 1),
            Subject::Group(_) => {
                let lacks_members = |observation: &RemoteObservation| match observation {
                    RemoteObservation::Linked(_, link) => !link.missing.is_empty(),
                    _ => false,
                };
                !left_out.is_empty() || (has_succeeded && observations.iter().any(lacks_members))
            }
        };
        if observations.is_empty() && !concerns_groups {
            return ended(None);
        }
        let written = reads.with_connection(async |connection| {
            // This comes first, because her link no longer tells afterwards that she was lost or disabled.
            for remote_id in &dirty {
                mark_memberships_dirty(&mut *connection, id, remote_id).await?;
            }
            for observation in &observations {
                if let RemoteObservation::Linked(owner, link) = observation
                    && newly_linked.contains(owner)
                    && unlink_others(&mut *connection, id, *owner, &link.remote_id, &[*owner], Some(lease)).await?
                    && matches!(owner, Subject::User(_))
                {
                    dirty.push(&link.remote_id);
                }
            }
            store_observations(&mut *connection, lease, id, &observations, &newly_linked, handled).await?;
            dirty.extend(reassigned.iter().map(String::as_str));
            dirty.extend(enabled.filter(|_| !may_be_disabled && lease.attempt > 1));
            match concerns_groups {
                true => refresh_groups(connection, id, subject, &dirty, &left_out, directory.tables()).await,
                false => Ok(None),
            }
        });
        match written.await {
            Ok(effect) => ended(effect),
            Err(error) => read_error_outcome(error).into(),
        }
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

fn is_conflict(reason: Reason) -> bool {
    reason == Reason::Uniqueness || matches!(reason, Reason::Code(status) if status.get() == 409)
}

/// A proof can triple the requests, and a later attempt would have to repeat them all. So it triples `timeout` too.
async fn reconcile_with_timeout(
    timeout: Duration,
    provisioner: &mut Provisioner<'_>,
    subject: Subject,
    lease: &Lease,
    running: Option<&RunningAttempt>,
) -> Outcome {
    let reads = provisioner.reads;
    let needed_proof = Arc::clone(&provisioner.peer.needed_proof);
    let out_of_time = async {
        sleep_by_attempt_clock(timeout, running).await;
        let Some(running) = running.filter(|_| needed_proof.load(Ordering::Relaxed)) else { return };
        running.keep_slot();
        // The rest is for writing the attempt's observations.
        if matches!(reads.extend(lease, running, timeout * 3).await, Ok(true)) {
            sleep_by_attempt_clock(timeout * 2, Some(running)).await;
        }
    };
    tokio::select! {
        biased;
        result = provisioner.reconcile(subject) => result.err().unwrap_or(Outcome::Succeeded),
        () = out_of_time => Outcome::retry(Reason::Timeout),
    }
}

/// Sleeps for `time`, and for as much longer as the reads between the requests have moved the attempt's deadline.
async fn sleep_by_attempt_clock(mut time: Duration, running: Option<&RunningAttempt>) {
    let Some(running) = running else { return tokio::time::sleep(time).await };
    while !time.is_zero() {
        let deadline = attempt_deadline(running);
        tokio::time::sleep(time).await;
        time = attempt_deadline(running) - deadline;
    }
}
