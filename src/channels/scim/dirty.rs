//! Dirty marks on a link: the parts of a resource that may differ at the destination. The columns are called
//! `doubted_*`.
//!
//! An attempt writes its whole link when it ends, so it would overwrite a correction that was made meanwhile. Others
//! therefore only append marks, and an attempt removes as many as it has read. A mark does not say what is right. The
//! attempt reads that from the host, so an outdated mark costs a request and does no harm. A mark outlasts a delivery
//! that is cancelled, expires or is sent by an older release, and the next synchronisation finds it.
//!
//! Statements that lock several links lock those of users first, and each kind in the order of its subjects.

use sqlx::PgConnection;
use sqlx::types::Json;
use uuid::Uuid;

use super::links::{ResourceLink, invalidate_digest};
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;

/// The mark that stands for all attributes but [`MEMBERS_ATTRIBUTE`].
pub(super) const ALL_ATTRIBUTES: &str = "*";
/// The mark of a link that is [in doubt](super::shared_ids). Statements name it too. The attempt that finds a proof
/// sends all attributes.
pub(super) const ID_ATTRIBUTE: &str = "id";
/// The mark that has a group's members replaced, or else read and corrected.
pub(super) const MEMBERS_ATTRIBUTE: &str = "members";

#[derive(Debug, Clone, Default, PartialEq, Eq, sqlx::FromRow)]
pub(super) struct DirtyMarks {
    /// The names of attributes to send again.
    #[sqlx(rename = "doubted_attributes")]
    pub(super) attributes: Vec<String>,
    /// The remote ids of users who may or may not be in the group.
    #[sqlx(rename = "doubted_members", try_from = "String")]
    pub(super) members: RemoteIds,
    /// The length of the stored list of members, which can name one several times.
    #[sqlx(rename = "doubted_entries")]
    entries: i32,
}

/// How many entries an attempt has read of each list of marks on its subject.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct HandledMarkCounts {
    subject: Option<Subject>,
    pub(super) attributes: i32,
    pub(super) members: i32,
}

impl HandledMarkCounts {
    pub(super) fn new(subject: Subject, link: Option<&ResourceLink>) -> Self {
        link.map_or_else(Self::default, |ResourceLink { dirty, .. }| Self {
            subject: Some(subject),
            attributes: i32::try_from(dirty.attributes.len()).unwrap_or_default(),
            members: dirty.entries,
        })
    }

    /// An attempt may also write the link of a name's holder. That link keeps its marks for a delivery of its own.
    pub(super) fn for_subject(self, subject: Subject) -> Self {
        if self.subject == Some(subject) { self } else { Self::default() }
    }
}

impl ResourceLink {
    pub(super) fn is_dirty(&self) -> bool {
        let has_marks = !self.dirty.attributes.is_empty() || !self.dirty.members.is_empty();
        has_marks || self.unread_members.is_some() || !self.keeps_access.is_empty()
    }

    /// Returns a link that differs from any content in the dirty attributes.
    pub(super) fn invalidate_dirty_attributes(mut self) -> Self {
        let dirty = std::mem::take(&mut self.dirty.attributes);
        // The names stay, so that an attribute that the host has dropped is still removed.
        for (name, digest) in self.content.iter_mut() {
            if dirty.iter().any(|dirty| dirty == name || dirty == ALL_ATTRIBUTES || dirty == ID_ATTRIBUTE) {
                invalidate_digest(name, digest);
            }
        }
        if dirty.iter().any(|dirty| dirty == MEMBERS_ATTRIBUTE) {
            self.unread_members = Some(Json::default());
        }
        // An operator's retry or repair tries every form of a revocation again.
        self.revocation.given_up.clear();
        Self { etag: None, ..self }
    }
}

/// Also makes a revocation begin with its first request again, because a restore may have undone the last one.
pub(super) async fn mark_dirty(
    connection: &mut PgConnection,
    destination: DestinationId,
    subject: Subject,
    attributes: &[String],
    members: &RemoteIds,
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "update postrider_identity.scim_links l
            set doubted_attributes = l.doubted_attributes || $3,
                doubted_members = l.doubted_members || string_to_array($4, E'\\n'),
                revocation = l.revocation - 'last'
          where l.destination_id = $1 and l.subject = $2",
    )
    .bind(destination)
    .bind(subject.id())
    .bind(attributes)
    .bind(members.lines())
    .execute(connection)
    .await
    .map(drop)
}

/// Marks all attributes and members of `subjects`.
pub(super) async fn mark_all_dirty(
    connection: &mut PgConnection,
    destination: DestinationId,
    subjects: &[Subject],
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "update postrider_identity.scim_links l
            set doubted_attributes = l.doubted_attributes || case l.kind when 'group' then array[$3, $4] else array[$3] end,
                revocation = l.revocation - 'last'
          where l.destination_id = $1
            and l.subject = any (array(select locked.subject from postrider_identity.scim_links locked
                                        where locked.destination_id = $1 and locked.subject = any ($2)
                                        order by locked.kind = 'group', locked.subject
                                          for no key update))",
    )
    .bind(destination)
    .bind(subjects.iter().map(|subject| subject.id()).collect::<Vec<_>>())
    .bind(ALL_ATTRIBUTES)
    .bind(MEMBERS_ATTRIBUTE)
    .persistent(false)
    .execute(connection)
    .await
    .map(drop)
}

/// Marks a user's membership in each group that was sent with that user.
pub(super) async fn mark_memberships_dirty(
    connection: &mut PgConnection,
    destination: DestinationId,
    remote_id: &str,
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "update postrider_identity.scim_links l
            set doubted_members = l.doubted_members || $2::text
          where l.destination_id = $1
            and l.subject = any (array(select locked.subject from postrider_identity.scim_links locked
                                        where locked.destination_id = $1 and locked.kind = 'group'
                                          and locked.members @> array[$2::text]
                                        order by locked.subject
                                          for no key update))",
    )
    .bind(destination)
    .bind(remote_id)
    .persistent(false)
    .execute(connection)
    .await
    .map(drop)
}

pub(super) async fn groups_with_dirty_member(
    connection: &mut PgConnection,
    destination: DestinationId,
    remote_id: &str,
) -> Result<Vec<Uuid>, sqlx::Error> {
    sqlx::query_scalar(
        "select l.subject from postrider_identity.scim_links l
          where l.destination_id = $1 and l.kind = 'group' and l.doubted_members @> array[$2::text]",
    )
    .bind(destination)
    .bind(remote_id)
    .fetch_all(connection)
    .await
}
