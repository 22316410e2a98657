//! Stores what an attempt has observed at the destination, and decides whether groups must be sent again.

use postrider_actors::{Lease, Outcome, QueueError};
use sqlx::PgConnection;

use super::content::is_enabled;
use super::dirty::{HandledMarkCounts, mark_memberships_dirty};
use super::group_refresh::refresh_groups;
use super::links::{RemoteObservation, store_observations};
use super::provision::Provisioner;
use super::shared_ids::unlink_others;
use super::subject::Subject;
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::DestinationId;
use crate::queue::{Effect, Reads};

/// The result of an attempt's requests. [`Provisioner`] explains the fields that come from it.
pub(super) struct AttemptReport {
    pub(super) destination: DestinationId,
    pub(super) subject: Subject,
    /// The marks that the subject's link had when the attempt began.
    pub(super) marks: HandledMarkCounts,
    pub(super) has_sent_request: bool,
    pub(super) is_revocation: bool,
    pub(super) left_out: Vec<String>,
    outcome: Outcome,
    is_retry: bool,
    observations: Vec<RemoteObservation>,
    has_arrived: bool,
    may_be_disabled: bool,
    lost: Vec<String>,
    newly_linked: Vec<Subject>,
    reassigned: Vec<String>,
}

impl AttemptReport {
    pub(super) fn new(
        mut provisioner: Provisioner<'_>,
        subject: Subject,
        outcome: Outcome,
        marks: HandledMarkCounts,
    ) -> Self {
        // The attempt may have ended in the middle of a write, or between two batches of members.
        if let Some((written, link)) = provisioner.unconfirmed_write.take() {
            provisioner.observe(RemoteObservation::Linked(written, link.invalidate_with_etag(None)));
        }
        provisioner.note_interrupted_group(outcome);
        provisioner.save_member_progress(None);

        Self {
            destination: provisioner.destination.id,
            subject,
            marks,
            has_sent_request: provisioner.peer.has_sent_request.into_inner(),
            is_revocation: provisioner.is_revocation,
            left_out: provisioner.left_out,
            outcome,
            is_retry: provisioner.is_retry,
            observations: provisioner.observations,
            has_arrived: provisioner.has_arrived,
            may_be_disabled: provisioner.may_be_disabled,
            lost: provisioner.lost,
            newly_linked: provisioner.newly_linked,
            reassigned: provisioner.reassigned,
        }
    }

    /// Stores the observations. Returns the effect that records deliveries for the affected groups, if there are any.
    pub(super) async fn store(
        &self,
        reads: &Reads,
        lease: &Lease,
        directory: &dyn ProvisioningDirectory,
    ) -> Result<Option<Effect>, QueueError> {
        let concerns_groups = self.concerns_groups();
        if self.observations.is_empty() && !concerns_groups {
            return Ok(None);
        }

        let stored = reads.with_own_statements(async |connection| {
            let mut dirty = self.write_links(connection, lease).await?;
            if !concerns_groups {
                return Ok(None);
            }

            dirty.extend(self.reassigned.iter().map(String::as_str));
            dirty.extend(self.enabled_id().filter(|_| !self.may_be_disabled && self.is_retry));
            refresh_groups(connection, self.destination, self.subject, &dirty, &self.left_out, directory.tables()).await
        });
        stored.await
    }

    /// Writes the observations into the links. Returns the remote ids whose memberships it has marked dirty.
    async fn write_links(&self, connection: &mut PgConnection, lease: &Lease) -> Result<Vec<&str>, sqlx::Error> {
        let destination = self.destination;

        // This comes first, because a link no longer tells afterwards that its user was lost or disabled.
        let mut dirty = self.possible_leavers();
        for remote_id in &dirty {
            mark_memberships_dirty(&mut *connection, destination, remote_id).await?;
        }

        for observation in &self.observations {
            if let RemoteObservation::Linked(owner, link) = observation
                && self.newly_linked.contains(owner)
                && unlink_others(connection, destination, *owner, &link.remote_id, &[*owner], Some(lease)).await?
                && matches!(owner, Subject::User(_))
            {
                dirty.push(&link.remote_id);
            }
        }

        let handled = self.handled_marks();
        store_observations(connection, lease, destination, &self.observations, &self.newly_linked, handled).await?;
        Ok(dirty)
    }

    /// Whether any group may have to be sent again.
    fn concerns_groups(&self) -> bool {
        if !self.reassigned.is_empty() {
            return true;
        }

        let has_succeeded = self.outcome == Outcome::Succeeded;
        match self.subject {
            // Only this attempt knows of an arrival, whatever its outcome is. An earlier attempt may have ended between
            // the writing of its observations and the search for groups.
            Subject::User(_) => {
                self.has_arrived || !self.possible_leavers().is_empty() || (has_succeeded && self.is_retry)
            }
            Subject::Group(_) => {
                let lacks_members = |observation: &RemoteObservation| match observation {
                    RemoteObservation::Linked(_, link) => !link.missing.is_empty(),
                    _ => false,
                };
                !self.left_out.is_empty() || (has_succeeded && self.observations.iter().any(lacks_members))
            }
        }
    }

    /// The remote ids of users who may have left their groups, because they were lost or disabled at the destination.
    fn possible_leavers(&self) -> Vec<&str> {
        let enabled_again = self.enabled_id().filter(|_| self.may_be_disabled);
        self.lost.iter().map(String::as_str).chain(enabled_again).collect()
    }

    /// The subject's remote id, if the attempt has observed that its resource is enabled.
    fn enabled_id(&self) -> Option<&str> {
        self.observations.iter().find_map(|observation| match observation {
            RemoteObservation::Linked(owner, link) if *owner == self.subject && is_enabled(link) => {
                Some(link.remote_id.as_str())
            }
            _ => None,
        })
    }

    /// The marks to remove from the subject's link. A user keeps them until the delivery is finished.
    fn handled_marks(&self) -> HandledMarkCounts {
        // Groups wait for a member whose link is dirty. They would wait in vain after a failed revocation.
        let is_failed_revocation = self.is_revocation && matches!(self.outcome, Outcome::Failed { .. });
        let is_finished = self.outcome == Outcome::Succeeded || is_failed_revocation;
        if is_finished || matches!(self.subject, Subject::Group(_)) { self.marks } else { HandledMarkCounts::default() }
    }
}
