//! A change for one subject would reach another if both were linked to the same remote id. So a new link deletes the
//! others to its id. No unique index enforces that, because earlier releases have stored such links. An attempt
//! that meets them asks the destination whose resource it is.
//!
//! If nothing shows whose it is, the link is kept in doubt, with the dirty mark `id`. Each attempt then reads the
//! resource again, and fails without a change until it finds a proof. A revocation that fails so names who may still
//! have access.
//!
//! A destination that numbers its resources may have been restored without our knowledge. So an attempt judges such a
//! link before it changes the resource.

use postrider_actors::{Lease, Outcome, Reason};
use sqlx::{Connection, PgConnection};

use super::body::{BodySelection, ParsedBody, Resource};
use super::content::EXTERNAL_ID_ATTRIBUTE;
use super::dirty::{ID_ATTRIBUTE, MembershipDoubt, mark_memberships_dirty};
use super::link_proof::{LinkJudge, LinkVerdict, is_numbered_id};
use super::links::{ResourceLink, delete_link, subjects_by_remote_id};
use super::provision::{Change, Provisioner, StepResult, is_gone, read_error_outcome};
use super::shown::{Shown, Source};
use super::subject::Subject;
use super::subject_state::{DesiredAndLink, read_subject_states};
use crate::identity::directory::ids::DestinationId;
use crate::model::error_kinds::{ACCESS_REMAINS, UNPROVEN_LINK};

/// An attempt reads no list, so this mark tells it that the destination shows an `externalId` for other resources.
const SHOWS_EXTERNAL_IDS_MARK: &str = "others have externalId";

fn has_mark(link: &ResourceLink, attribute: &str) -> bool {
    link.dirty.attributes.iter().any(|marked| marked == attribute)
}

/// Puts a link in doubt.
pub(super) async fn mark_in_doubt(
    connection: &mut PgConnection,
    destination: DestinationId,
    subject: Subject,
    remote_id: &str,
    shows_external_ids: bool,
) -> Result<(), sqlx::Error> {
    let mut marks = vec![ID_ATTRIBUTE];
    marks.extend(shows_external_ids.then_some(SHOWS_EXTERNAL_IDS_MARK));

    sqlx::query(
        "update postrider_identity.scim_links l set doubted_attributes = l.doubted_attributes || $4
          where l.destination_id = $1 and l.subject = $2 and l.remote_id = $3 and not l.doubted_attributes @> $4",
    )
    .bind(destination)
    .bind(subject.id())
    .bind(remote_id)
    .bind(marks)
    .execute(connection)
    .await
    .map(drop)
}

/// Deletes the links of this kind to `remote_id`, except those of `kept`. Returns whether there were any.
/// With a `lease`, links are deleted only while its claim token is valid, just as the attempt's own link is written.
pub(super) async fn unlink_others(
    connection: &mut PgConnection,
    destination: DestinationId,
    kind: Subject,
    remote_id: &str,
    kept: &[Subject],
    lease: Option<&Lease>,
) -> Result<bool, sqlx::Error> {
    let linked = subjects_by_remote_id(connection, destination, kind.kind(), &[remote_id]).await?;
    let others: Vec<Subject> = linked.into_values().flatten().filter(|subject| !kept.contains(subject)).collect();
    if others.is_empty() {
        return Ok(false);
    }

    let mut transaction = connection.begin().await?;
    let mut has_deleted = false;
    for other in others {
        has_deleted |= delete_link(&mut transaction, destination, other, remote_id, lease).await?;
    }
    if !has_deleted {
        return transaction.rollback().await.map(|()| false);
    }

    // The groups that were sent with this id may have meant another user.
    if let Subject::User(_) = kind {
        mark_memberships_dirty(&mut transaction, destination, remote_id, MembershipDoubt::Reassigned).await?;
    }
    transaction.commit().await?;

    tracing::warn!(
        destination = %destination,
        "a destination has given out an id twice, as after a restore, so changes may reach the wrong person; \
         hold it and repair it, as \"After a restore of the destination\" in docs/scim.md says"
    );
    Ok(true)
}

impl Provisioner<'_> {
    /// Finds the owner of each member's id that several accounts are linked to. Returns whether `state` is out of date
    /// now. A group that seems up to date needs this too: the ids stay the same if one of two members with one id
    /// leaves.
    pub(super) async fn resolve_shared_members(&mut self, (content, _): &DesiredAndLink) -> StepResult<bool> {
        let Some(content) = content else { return Ok(false) };
        for remote_id in content.shared_members.iter() {
            let remote = self.read_linked_resource(Subject::ANY_USER, remote_id).await?;
            self.settle_links(Subject::ANY_USER, remote_id, remote.as_ref().map(|body| &body.resource), true).await?;
        }
        Ok(!content.shared_members.is_empty())
    }

    /// Reads the resource if its link needs a proof. Returns whether the link stays, and fails if it stays in doubt.
    pub(super) async fn prove_link(&mut self, change: &mut Change<'_>, link: &ResourceLink) -> StepResult<bool> {
        let (desired, subject) = (change.desired, change.desired.subject);
        let is_doubted = link.is_shared || has_mark(link, ID_ATTRIBUTE);
        let shown = if is_doubted {
            let body = self.read_linked_resource(subject, &link.remote_id).await?;
            body.map_or_else(Shown::gone, |body| Shown::from_body(Source::Read, body, None))
        } else if is_numbered_id(&link.remote_id) && !desired.is_in_sync(link) {
            self.read_resource(change, selection(subject)).await?
        } else {
            return Ok(true);
        };

        // A resource that seems gone may only be new, and the next request tells. A destination that refuses the read
        // shows nothing to go by.
        let theirs = shown.resource.as_ref().and_then(|resource| resource.external_id.as_deref());
        let is_proven =
            theirs.is_some_and(|id| id == desired.external_id() || link.was_sent(EXTERNAL_ID_ATTRIBUTE, id));
        if link.is_shared || (shown.resource.is_some() && (is_doubted || !is_proven)) {
            let verdicts = self.settle_links(subject, &link.remote_id, shown.resource.as_ref(), is_doubted).await?;
            match verdicts.into_iter().find(|(kept, _)| *kept == subject) {
                Some((_, LinkVerdict::Proven)) => {}
                Some(_) => return Err(self.fail_in_doubt(change, &shown)),
                None => {
                    self.known(change).note_gone();
                    return self.close_if_gone(change).await.map(|_| false);
                }
            }
        }

        if let Subject::User(_) = subject {
            self.note_shown(change, shown);
        }
        Ok(true)
    }

    /// Whether `user` is still the one that this id was linked to. An id without a link is none of Postrider's.
    pub(super) async fn is_own_user(&self, remote_id: &str, user: &Resource) -> StepResult<bool> {
        let judging = self.reads.with_connection(async |connection| {
            let (linked, verdicts) = self.judge_links(connection, Subject::ANY_USER, remote_id, Some(user)).await?;
            Ok(linked == 0 || verdicts.iter().any(|(_, verdict, _)| *verdict == LinkVerdict::Proven))
        });
        judging.await.map_err(read_error_outcome)
    }

    /// `None` if the resource is gone. A refusal ends the attempt, because it does not tell whose the resource is.
    async fn read_linked_resource(&self, kind: Subject, remote_id: &str) -> StepResult<Option<ParsedBody>> {
        let response = self.peer.read(kind, remote_id, selection(kind)).await?;
        if is_gone(&response) {
            return Ok(None);
        }
        let is_resource = response.resource_with_id(remote_id).is_some();
        let body = response.into_body()?;
        if is_resource { Ok(Some(body)) } else { Err(Outcome::retry(Reason::Protocol)) }
    }

    /// Returns the number of links to `remote_id`, and those that are not lost. Each of these comes with its verdict,
    /// and with whether the destination shows an `externalId` for others.
    async fn judge_links(
        &self,
        connection: &mut PgConnection,
        kind: Subject,
        remote_id: &str,
        remote: Option<&Resource>,
    ) -> Result<(usize, Vec<(Subject, LinkVerdict, bool)>), sqlx::Error> {
        let destination = self.destination.id;
        let mut subjects_by_id = subjects_by_remote_id(connection, destination, kind.kind(), &[remote_id]).await?;
        let linked = subjects_by_id.remove(remote_id).unwrap_or_default();
        let count = linked.len();
        let Some(remote) = remote else { return Ok((count, Vec::new())) };

        let judge = LinkJudge { directory: self.directory, destination, links_by_name: self.links_by_name() };
        let states = read_subject_states(connection, self.directory, destination, &linked).await?;
        let candidates =
            judge.find_candidates(connection, linked.into_iter().zip(states).collect(), remote_id, remote).await?;
        let verdicts = candidates.into_iter().map(|candidate| {
            let shows_external_ids = has_mark(&candidate.link, SHOWS_EXTERNAL_IDS_MARK);
            (candidate.subject, candidate.proof.verdict(shows_external_ids), shows_external_ids)
        });
        Ok((count, verdicts.filter(|(_, verdict, _)| *verdict != LinkVerdict::Lost).collect()))
    }

    /// Deletes the links to `remote` that are lost, and marks those that are in doubt. Returns the links that stay.
    /// `was_doubted` says that groups may have been sent without this user.
    async fn settle_links(
        &mut self,
        kind: Subject,
        remote_id: &str,
        remote: Option<&Resource>,
        was_doubted: bool,
    ) -> StepResult<Vec<(Subject, LinkVerdict)>> {
        let destination = self.destination.id;
        let settle = self.reads.with_connection(async |connection| {
            let (_, verdicts) = self.judge_links(connection, kind, remote_id, remote).await?;
            for &(subject, verdict, shows_external_ids) in &verdicts {
                if verdict == LinkVerdict::InDoubt {
                    mark_in_doubt(connection, destination, subject, remote_id, shows_external_ids).await?;
                }
            }

            let kept: Vec<Subject> = verdicts.iter().map(|(subject, ..)| *subject).collect();
            let no_lease = None;
            Ok((unlink_others(connection, destination, kind, remote_id, &kept, no_lease).await?, verdicts))
        });
        let (has_unlinked, verdicts) =
            self.reads.with_visibility_checks(super::REQUIRED_TABLES, settle).await.map_err(read_error_outcome)?;

        self.has_progressed |= has_unlinked;
        let is_cleared = was_doubted && verdicts.iter().all(|(_, verdict, _)| *verdict == LinkVerdict::Proven);
        if matches!(kind, Subject::User(_)) && (has_unlinked || is_cleared) {
            self.follow_up.reassigned.push(remote_id.to_owned());
        }
        Ok(verdicts.into_iter().map(|(subject, verdict, _)| (subject, verdict)).collect())
    }

    /// The outcome for a subject whose link stays in doubt. The link keeps its marks, and names who may have access.
    fn fail_in_doubt(&mut self, change: &Change<'_>, shown: &Shown) -> Outcome {
        let open = &mut self.links[change.link];
        if shown.is_active == Some(false) {
            open.known.forget_members(&open.known.keeps_access().clone());
        }

        // The subject may only be the holder of a name that the delivery needs.
        let is_revocation =
            !open.known.keeps_access().is_empty() && self.visited.first() == Some(&change.desired.subject);
        Outcome::failed(Reason::declared(if is_revocation { &ACCESS_REMAINS } else { &UNPROVEN_LINK }))
    }
}

/// A proof needs none of a group's members. The read of a user also serves a PUT.
const fn selection(kind: Subject) -> BodySelection<'static> {
    match kind {
        Subject::User(_) => BodySelection::Whole,
        Subject::Group(_) => BodySelection::Nothing,
    }
}
