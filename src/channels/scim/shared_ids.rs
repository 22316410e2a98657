//! A change for one subject would reach another if both were linked to the same remote id. So a new link deletes the others to
//! its id. No unique index enforces that, because earlier releases have stored such links, and still do during an upgrade. An
//! attempt that meets them asks the destination whose resource it is.

use postrider_actors::{Lease, Outcome, Reason};
use sqlx::{Connection, PgConnection};

use super::body::{BodySelection, Resource};
use super::dirty::mark_memberships_dirty;
use super::link_proof::LinkJudge;
use super::links::{delete_link, subjects_by_remote_id};
use super::provision::{DesiredAndLink, Provisioner, StepResult, is_gone, read_error_outcome};
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;

/// Deletes the links of this kind to `remote_id`, except that of `owner`. Returns whether there were any.
/// A `lease` fences this, for an attempt whose own link is fenced too.
pub(super) async fn unlink_others(
    connection: &mut PgConnection,
    destination: DestinationId,
    kind: Subject,
    remote_id: &str,
    owner: Option<Subject>,
    lease: Option<&Lease>,
) -> Result<bool, sqlx::Error> {
    let linked = subjects_by_remote_id(connection, destination, kind.kind(), &[remote_id]).await?;
    let others: Vec<Subject> = linked.into_values().flatten().filter(|subject| Some(*subject) != owner).collect();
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
         hold it and run `scim sync --read`"
    );
    Ok(true)
}

/// The ids among `members` that several accounts are linked to.
async fn find_shared_members(
    connection: &mut PgConnection,
    destination: DestinationId,
    members: &RemoteIds,
) -> Result<Vec<String>, sqlx::Error> {
    let mut shared = Vec::new();
    for part in members.chunks() {
        let found: Vec<String> = sqlx::query_scalar(
            "select l.remote_id from postrider_identity.scim_links l
              where l.destination_id = $1 and l.remote_id = any (string_to_array($2, E'\\n')) and l.kind = 'user'
              group by l.remote_id
             having count(*) > 1",
        )
        .bind(destination)
        .bind(part)
        .persistent(false)
        .fetch_all(&mut *connection)
        .await?;
        shared.extend(found);
    }
    Ok(shared)
}

impl Provisioner<'_> {
    /// Leaves at most one link to each id that a request about `subject` would name. Returns whether `state` is out of date now.
    pub(super) async fn resolve_shared_ids(&mut self, subject: Subject, state: &DesiredAndLink) -> StepResult<bool> {
        let (content, link) = state;
        let destination = self.destination.id;
        let own = link.as_ref().filter(|link| link.is_shared);
        if let Some(link) = own {
            self.keep_owners_link(subject, &link.remote_id).await?;
        }
        // Check a group that seems up to date too. The ids stay the same if one of two members with one id leaves.
        let members = match content {
            Some(content) if !content.members.is_empty() => self
                .reads
                .with_connection(async |connection| {
                    find_shared_members(connection, destination, &content.members).await
                })
                .await
                .map_err(read_error_outcome)?,
            _ => Vec::new(),
        };
        for remote_id in &members {
            self.keep_owners_link(Subject::ANY_USER, remote_id).await?;
        }
        Ok(own.is_some() || !members.is_empty())
    }

    /// `None` if the resource is gone. A refusal ends the attempt, because it does not tell whose the resource is.
    async fn read_shared_resource(&self, kind: Subject, remote_id: &str) -> StepResult<Option<Resource>> {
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

    /// Reads a resource, and deletes the links of all subjects but the one that it belongs to.
    async fn keep_owners_link(&mut self, kind: Subject, remote_id: &str) -> StepResult<()> {
        let remote = self.read_shared_resource(kind, remote_id).await?;
        let destination = self.destination.id;
        let judge = LinkJudge { directory: self.directory, destination, links_by_name: self.links_by_name };
        let unlink = self.reads.with_connection(async |connection| {
            let mut linked = subjects_by_remote_id(connection, destination, kind.kind(), &[remote_id]).await?;
            let linked = linked.remove(remote_id).unwrap_or_default();
            let owner = match &remote {
                Some(remote) => judge.find_owner(connection, &linked, remote_id, remote).await?,
                None => None,
            };
            unlink_others(connection, destination, kind, remote_id, owner.map(|owner| owner.subject), None).await
        });
        let has_unlinked =
            self.reads.with_visibility_checks(super::REQUIRED_TABLES, unlink).await.map_err(read_error_outcome)?;
        self.has_progressed |= has_unlinked;
        if let Subject::User(_) = kind {
            self.reassigned.push(remote_id.to_owned());
        }
        Ok(())
    }
}
