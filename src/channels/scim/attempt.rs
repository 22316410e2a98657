//! Makes one attempt of a delivery: decides whether to send it, and returns the outcome.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use postrider_actors::{Attempted, Lease, Outcome, Reason, RunningAttempt};
use sqlx::PgConnection;
use uuid::Uuid;

use super::arrival::refresh_groups;
use super::body::Keep;
use super::content::is_enabled;
use super::destinations::{ChangeMethod, ScimDestination, with_method};
use super::doubts::{Heeded, doubt_memberships};
use super::foreign::needs_other_tables;
use super::links::{Learnt, write_all};
use super::order::StoredPayload;
use super::peer::{Peer, Purpose};
use super::provision::{Compared, Provisioner, compare, unreadable};
use super::quirks::Quirks;
use super::subject::Subject;
use crate::channels::origin::leave_to_others;
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::DestinationId;
use crate::identity::lookups::watched;
use crate::keys::secrets::{SecretError, Secrets};
use crate::model::not_sent::UP_TO_DATE;
use crate::outbound::{Destination, DestinationError, HttpsClient};
use crate::queue::{Effect, Reads, newer_waits};

/// A delivery that is older than this is sent even if a newer one is pending. Otherwise a subject that changes all the
/// time would never be sent.
const LONGEST_SUPERSEDED: Duration = Duration::from_secs(600);

/// A delivery whose authorization was refused this often waits without counting further attempts, so that it follows
/// soon after the token was replaced.
const COUNTED_REFUSALS: u32 = 3;
/// The wait between those attempts.
const WHILE_UNAUTHORIZED: Duration = Duration::from_secs(60);

/// A conflict that may be about an address is retried this often, so that its unknown holder has time to give it up.
const RETRIED_CONFLICTS: u32 = 3;

/// The client, the secrets and the quirks of destinations, for every attempt.
pub(crate) struct Sending {
    client: HttpsClient,
    secrets: Arc<dyn Secrets>,
    quirks: Quirks,
}

impl Sending {
    pub(crate) fn new(client: HttpsClient, secrets: Arc<dyn Secrets>) -> Self {
        Self { client, secrets, quirks: Quirks::default() }
    }

    /// Brings `subject` up to date at the delivery's destination.
    pub(crate) async fn attempt(
        &self,
        directory: &dyn ProvisioningDirectory,
        reads: &Reads,
        lease: &Lease,
        running: Option<&RunningAttempt>,
        StoredPayload { subject, external_id }: StoredPayload,
        linking_by_name: &[DestinationId],
    ) -> Attempted<Effect> {
        let looked =
            reads.with_connection(async |connection| watched(look(connection, directory, reads, lease, subject)).await);
        let (destination, method, compared) = match reads.with_visibility_checks(super::TABLES, looked).await {
            Ok(Look::Send(destination, method, compared)) => (destination, method, compared),
            Ok(Look::Foreign) => return leave_to_others(reads, lease, directory.tables()).into(),
            Ok(Look::End(outcome)) => return outcome.into(),
            Err(error) => return unreadable(error).into(),
        };
        let id = destination.id;
        let peer = match self.peer_of(&destination, lease) {
            Ok(peer) => peer,
            Err(outcome) => return outcome.into(),
        };
        let link = compared.1.as_ref();
        let (heeded, may_be_disabled) = (Heeded::of(subject, link), link.is_some_and(|link| !is_enabled(link)));
        let mut provisioner = Provisioner {
            directory,
            reads,
            peer,
            destination,
            may_change_method: method == ChangeMethod::Automatic,
            links_by_name: linking_by_name.contains(&id),
            removed_as: external_id,
            created: None,
            refusal: None,
            age: lease.age,
            is_repeated: lease.attempt > 1,
            compared: Some(*compared),
            learnt: Vec::new(),
            begun: Vec::new(),
            has_advanced: false,
            unanswered: None,
            member_change: None,
            has_arrived: false,
            may_lack_address: false,
            lost: Vec::new(),
            left_out: Vec::new(),
            may_be_disabled,
        };
        // End the attempt before the engine does. The facts learnt so far are then written, so that a slow destination is
        // brought up to date over several attempts.
        let time = self.client.total_timeout() * 8 / 10;
        let outcome = bring_within(time, &mut provisioner, subject, lease, running).await;
        let outcome = match outcome {
            // The next attempt goes on from there, so this one does not count.
            Outcome::Retry { reason, not_before } if provisioner.has_advanced => {
                Outcome::Deferred { reason, wait: not_before.unwrap_or_default() }
            }
            Outcome::Retry { reason: reason @ Reason::AuthenticationFailed, .. } => {
                tracing::warn!(destination = %id, "a destination refuses its authorization; deliveries wait for a new one");
                let counted = lease.attempt_since_retry <= COUNTED_REFUSALS;
                if counted { outcome } else { Outcome::Deferred { reason, wait: WHILE_UNAUTHORIZED } }
            }
            Outcome::Failed { reason }
                if provisioner.may_lack_address
                    && is_conflict(reason)
                    && lease.attempt_since_retry <= RETRIED_CONFLICTS =>
            {
                Outcome::retry(reason)
            }
            outcome => provisioner.peer.retry_if_named(outcome),
        };
        if let Some((subject, link)) = provisioner.unanswered.take() {
            provisioner.learn(Learnt::Has(subject, link.changed_there(None)));
        }
        provisioner.note_members(None);
        let Provisioner { learnt, has_arrived, lost, mut left_out, may_be_disabled, peer, .. } = provisioner;
        // A restored user puts her memberships in doubt. To restore her again could go on for ever, without any wait.
        if !left_out.is_empty() && heeded.members > 0 && lease.attempt == 1 {
            tracing::warn!(destination = %id, group = %subject.id(), "a group is sent without a member whom the destination has lost; `scim sync --read` restores her");
            left_out.clear();
        }
        let has_succeeded = outcome == Outcome::Succeeded;
        // An earlier attempt may have sent the change.
        let is_unsent = has_succeeded && lease.attempt == 1 && !peer.was_asked.into_inner();
        let ended =
            |effect| if is_unsent { Effect::not_sent(&UP_TO_DATE, effect) } else { Attempted { outcome, effect } };
        let enabled = learnt.iter().find_map(|one| match one {
            Learnt::Has(of, link) if *of == subject && is_enabled(link) => Some(link.remote_id.as_str()),
            _ => None,
        });
        // A user who was lost or disabled there may have left her groups.
        let mut doubted: Vec<&str> = lost.iter().map(String::as_str).collect();
        doubted.extend(enabled.filter(|_| may_be_disabled));
        // Groups wait for a member while she is in doubt.
        let heeded = if has_succeeded || matches!(subject, Subject::Group(_)) { heeded } else { Heeded::default() };
        let concerns_groups = match subject {
            // Only this attempt knows of an arrival, whatever its outcome is. An earlier attempt may have ended between
            // the writing of its facts and the search for groups.
            Subject::User(_) => has_arrived || !doubted.is_empty() || (has_succeeded && lease.attempt > 1),
            Subject::Group(_) => {
                let lacks_members = |one: &Learnt| matches!(one, Learnt::Has(_, link) if !link.missing.is_empty());
                !left_out.is_empty() || (has_succeeded && learnt.iter().any(lacks_members))
            }
        };
        if learnt.is_empty() && !concerns_groups {
            return ended(None);
        }
        let written = reads.with_connection(async |connection| {
            // This comes first, because her link no longer tells afterwards that she was lost or disabled.
            for remote_id in &doubted {
                doubt_memberships(&mut *connection, id, remote_id).await?;
            }
            write_all(&mut *connection, lease, id, &learnt, heeded).await?;
            doubted.extend(enabled.filter(|_| !may_be_disabled && lease.attempt > 1));
            match concerns_groups {
                true => refresh_groups(connection, id, subject, &doubted, &left_out, directory.tables()).await,
                false => Ok(None),
            }
        });
        match written.await {
            Ok(effect) => ended(effect),
            Err(error) => unreadable(error).into(),
        }
    }

    /// Sends a test message, which shows whether the URL and the authorization work.
    pub(crate) async fn test(&self, reads: &Reads, lease: &Lease) -> Result<Outcome, Outcome> {
        reads.require_visible(&["scim_destinations"]).await.map_err(unreadable)?;
        let found = reads.with_connection(async |connection| with_method(connection, owner(lease)).await);
        let removed = Outcome::Cancelled { reason: Reason::ReceiverRemoved };
        let (destination, _) = found.await.map_err(unreadable)?.ok_or(removed)?;
        // Unlike the service's configuration, a list of users needs authorization everywhere.
        Ok(self.peer_of(&destination, lease)?.query(Subject::ANY_USER, "count=1", Keep::Nothing).await?.outcome())
    }

    /// Prepares the requests of an attempt. An operator can fix a missing secret, so the delivery waits for that; a
    /// refused URL fails it.
    fn peer_of<'a>(&'a self, destination: &ScimDestination, lease: &'a Lease) -> Result<Peer<'a>, Outcome> {
        self.peer(destination, Purpose::Attempt(&lease.delivery)).map_err(|unusable| match unusable {
            Unusable::Url(_) => Outcome::failed(Reason::RefusedDestination),
            Unusable::Secret(error) => {
                let (id, name) = (destination.id, &destination.secret);
                tracing::warn!(destination = %id, secret = %name, error = %error, "the destination's secret is not available; its deliveries are retried");
                Outcome::retry(Reason::Secret)
            }
        })
    }

    /// Prepares requests to the destination.
    pub(super) fn peer<'a>(
        &'a self,
        destination: &ScimDestination,
        purpose: Purpose<'a>,
    ) -> Result<Peer<'a>, Unusable> {
        let base = Destination::parse_with(&destination.base_url, self.client.policy()).map_err(Unusable::Url)?;
        let secret = self.secrets.resolve(&destination.secret).map_err(Unusable::Secret)?;
        Ok(Peer {
            needed_proof: Arc::default(),
            proven_missing: Mutex::default(),
            client: &self.client,
            id: destination.id,
            base,
            authorization: secret.header_value(),
            purpose,
            quirks: &self.quirks,
            was_asked: false.into(),
            retries: Mutex::default(),
        })
    }
}

/// The setting of a destination that keeps this process from sending requests to it.
pub(super) enum Unusable {
    Url(DestinationError),
    Secret(SecretError),
}

fn is_conflict(reason: Reason) -> bool {
    reason == Reason::Uniqueness || matches!(reason, Reason::Code(status) if status.get() == 409)
}

/// An owner that is not a UUID gives the nil id, which no destination has.
fn owner(lease: &Lease) -> DestinationId {
    DestinationId(Uuid::try_parse(&lease.delivery.owner).unwrap_or_default())
}

enum Look {
    /// Send to this destination. Also has the wanted state and the link, so that they are read only once.
    Send(ScimDestination, ChangeMethod, Box<Compared>),
    /// The subject is in other tables than this process reads.
    Foreign,
    End(Outcome),
}

/// Decides whether to send now.
async fn look(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    reads: &Reads,
    lease: &Lease,
    subject: Subject,
) -> Result<Look, sqlx::Error> {
    let id = owner(lease);
    let Some((destination, method)) = with_method(&mut *connection, id).await? else {
        return Ok(Look::End(Outcome::Cancelled { reason: Reason::ReceiverRemoved }));
    };
    // Always send the first delivery about a subject, because groups wait for it. Repeat an attempt that may have
    // changed the resource without noting it.
    let compared = compare(&mut *connection, directory, id, subject).await?;
    let (wanted, _) = &compared;
    if needs_other_tables(connection, directory, reads, lease, id, subject, wanted.is_some()).await? {
        return Ok(Look::Foreign);
    }
    let may_be_superseded = lease.attempt == 1 && lease.age < LONGEST_SUPERSEDED && compared.1.is_some();
    if may_be_superseded && newer_waits(connection, &lease.delivery).await? {
        return Ok(Look::End(Outcome::Cancelled { reason: Reason::Superseded }));
    }
    Ok(Look::Send(destination, method, Box::new(compared)))
}

/// The proof of a 404 triples the requests, and a later attempt would have to repeat them all. So it triples the `time` too.
async fn bring_within(
    time: Duration,
    provisioner: &mut Provisioner<'_>,
    subject: Subject,
    lease: &Lease,
    running: Option<&RunningAttempt>,
) -> Outcome {
    let reads = provisioner.reads;
    let needed_proof = Arc::clone(&provisioner.peer.needed_proof);
    let out_of_time = async {
        tokio::time::sleep(time).await;
        let Some(running) = running.filter(|_| needed_proof.load(Ordering::Relaxed)) else { return };
        running.keep_slot();
        // The rest is for writing what the attempt has learnt.
        if matches!(reads.extend(lease, running, time * 3).await, Ok(true)) {
            tokio::time::sleep(time * 2).await;
        }
    };
    tokio::select! {
        biased;
        brought = provisioner.bring(subject) => brought.err().unwrap_or(Outcome::Succeeded),
        () = out_of_time => Outcome::retry(Reason::Timeout),
    }
}
