//! A change for one subject would reach another if both were linked to the same remote id. So a new link deletes the
//! others to its id. No unique index enforces that, because earlier releases have stored such links, and still do
//! during an upgrade. An attempt that meets them asks the destination whose resource it is.
//!
//! If nothing shows whose it is, the link is kept in doubt, with the dirty mark `id`. Each attempt then reads the
//! resource again, and fails without a change until it finds a proof. A revocation that fails so names who may still
//! have access.

use postrider_actors::{Lease, Outcome, Reason};
use sqlx::{Connection, PgConnection};

use super::body::{BodySelection, Resource};
use super::content::{ACTIVE_ATTRIBUTE, DesiredResource};
use super::dirty::{ID_ATTRIBUTE, mark_memberships_dirty};
use super::link_proof::{LinkJudge, LinkVerdict};
use super::links::{ResourceLink, delete_link, subjects_by_remote_id};
use super::provision::{Provisioner, StepResult, is_gone, read_error_outcome};
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use super::subject_state::{DesiredAndLink, read_subject_states};
use crate::identity::directory::ids::DestinationId;
use crate::model::error_kinds::{ACCESS_REMAINS, UNPROVEN_LINK};

/// An attempt reads no list, so this mark tells it that the destination shows an `externalId` for other resources.
const SHOWS_EXTERNAL_IDS_MARK: &str = "others have externalId";

fn has_mark(link: &ResourceLink, attribute: &str) -> bool {
    link.dirty.attributes.iter().any(|marked| marked == attribute)
}

/// Puts a link in doubt. The marks name no attribute that is sent, so a replica of 0.10.0 sends nothing for them.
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
        mark_memberships_dirty(&mut transaction, destination, remote_id).await?;
    }
    transaction.commit().await?;

    tracing::warn!(
        destination = %destination,
        "a destination has given out an id twice, as after a restore, so changes may reach the wrong person; \
         hold it and repair it, as \"After a restore of the destination\" in docs/scim.md says"
    );
    Ok(true)
}

/// The remote ids that would keep their access if `resource` were the subject's and stayed as it is.
fn find_unrevoked(content: Option<&DesiredResource>, link: &ResourceLink, resource: &Resource) -> RemoteIds {
    match content {
        Some(group) if matches!(group.subject, Subject::Group(_)) => group.leavers(link),
        Some(user) if !user.is_disabled() => RemoteIds::default(),
        _ if resource.attributes.values_at(ACTIVE_ATTRIBUTE) == ["false"] => RemoteIds::default(),
        _ => [link.remote_id.as_str()].into_iter().collect(),
    }
}

impl Provisioner<'_> {
    /// Finds the owner of each remote id that a request about `subject` would name. Fails if the subject's own link
    /// stays in doubt. Returns whether `state` is out of date now.
    pub(super) async fn resolve_shared_ids(&mut self, subject: Subject, state: &DesiredAndLink) -> StepResult<bool> {
        let (content, link) = state;
        let doubted_link = link.as_ref().filter(|link| link.is_shared || has_mark(link, ID_ATTRIBUTE));
        if let Some(link) = doubted_link {
            match self.read_linked_resource(subject, &link.remote_id).await? {
                // The next request finds the resource gone too. With its link, a deletion needs no search.
                None if !link.is_shared => {}
                remote => {
                    let in_doubt = self.settle_links(subject, &link.remote_id, remote.as_ref()).await?;
                    if let Some(remote) = remote.filter(|_| in_doubt.contains(&subject)) {
                        let unrevoked = find_unrevoked(content.as_ref(), link, &remote);
                        return Err(self.fail_in_doubt(subject, &unrevoked, content.is_none()).await);
                    }
                }
            }
        }

        // Check a group that seems up to date too. The ids stay the same if one of two members with one id leaves.
        let shared_member_ids = content.as_ref().map(|content| content.shared_members.clone()).unwrap_or_default();
        for remote_id in shared_member_ids.iter() {
            let remote = self.read_linked_resource(Subject::ANY_USER, remote_id).await?;
            self.settle_links(Subject::ANY_USER, remote_id, remote.as_ref()).await?;
        }
        Ok(doubted_link.is_some() || !shared_member_ids.is_empty())
    }

    /// `None` if the resource is gone. A refusal ends the attempt, because it does not tell whose the resource is.
    async fn read_linked_resource(&self, kind: Subject, remote_id: &str) -> StepResult<Option<Resource>> {
        let response = self.peer.read(kind, remote_id, BodySelection::Resources).await?;
        if is_gone(&response) {
            return Ok(None);
        }
        let resource = response.into_body()?.resource;
        if !resource.id.as_ref().is_some_and(|theirs| theirs.eq_ignore_ascii_case(remote_id)) {
            return Err(Outcome::retry(Reason::Protocol));
        }
        Ok(Some(resource))
    }

    /// Deletes the links to `remote` that are lost, and marks those that are in doubt. Returns the subjects whose links
    /// are in doubt.
    async fn settle_links(
        &mut self,
        kind: Subject,
        remote_id: &str,
        remote: Option<&Resource>,
    ) -> StepResult<Vec<Subject>> {
        let destination = self.destination.id;
        let judge = LinkJudge { directory: self.directory, destination, links_by_name: self.links_by_name };
        let settle = self.reads.with_connection(async |connection| {
            let mut subjects_by_id = subjects_by_remote_id(connection, destination, kind.kind(), &[remote_id]).await?;
            let linked = subjects_by_id.remove(remote_id).unwrap_or_default();
            let candidates = match remote {
                Some(remote) => {
                    let states = read_subject_states(connection, self.directory, destination, &linked).await?;
                    let linked = linked.into_iter().zip(states).collect();
                    judge.find_candidates(connection, linked, remote_id, remote).await?
                }
                None => Vec::new(),
            };

            let mut kept = Vec::new();
            let mut in_doubt = Vec::new();
            for candidate in candidates {
                let shows_external_ids = has_mark(&candidate.link, SHOWS_EXTERNAL_IDS_MARK);
                match candidate.proof.verdict(shows_external_ids) {
                    LinkVerdict::Lost => continue,
                    LinkVerdict::InDoubt => {
                        mark_in_doubt(connection, destination, candidate.subject, remote_id, shows_external_ids)
                            .await?;
                        in_doubt.push(candidate.subject);
                    }
                    LinkVerdict::Proven => {}
                }
                kept.push(candidate.subject);
            }
            let no_lease = None;
            let has_unlinked = unlink_others(connection, destination, kind, remote_id, &kept, no_lease).await?;
            Ok((has_unlinked, in_doubt))
        });
        let (has_unlinked, in_doubt) =
            self.reads.with_visibility_checks(super::REQUIRED_TABLES, settle).await.map_err(read_error_outcome)?;

        self.has_progressed |= has_unlinked;
        if matches!(kind, Subject::User(_)) && (has_unlinked || in_doubt.is_empty()) {
            self.reassigned.push(remote_id.to_owned());
        }
        Ok(in_doubt)
    }

    /// The outcome for a subject whose link is in doubt. Notes the `unrevoked` ids in that link, where operators read
    /// them.
    async fn fail_in_doubt(&mut self, subject: Subject, unrevoked: &RemoteIds, is_deletion: bool) -> Outcome {
        // The subject may only be the holder of a name that the delivery needs.
        self.is_revocation |= !unrevoked.is_empty() && self.visited.first() == Some(&subject);
        let error = if self.is_revocation { &ACCESS_REMAINS } else { &UNPROVEN_LINK };

        let noted = self.reads.with_connection(async |connection| {
            sqlx::query(
                "update postrider_identity.scim_links l
                    set keeps_access = string_to_array($3, E'\\n'), revocation = jsonb_build_object('is_deletion', $4)
                  where l.destination_id = $1 and l.subject = $2",
            )
            .bind(self.destination.id)
            .bind(subject.id())
            .bind(unrevoked.lines())
            .bind(is_deletion)
            .execute(connection)
            .await
        });
        noted.await.map_or_else(read_error_outcome, |_| Outcome::failed(Reason::declared(error)))
    }
}
