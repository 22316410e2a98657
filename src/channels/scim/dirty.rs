//! Dirty marks on a link: the parts of a resource that may differ at the destination. The columns are called
//! `doubted_*`.
//!
//! An attempt writes its whole link, so it would overwrite a correction that was made meanwhile. Others
//! therefore only append marks, and an attempt removes as many as it has read. A mark does not say what is right. The
//! attempt reads that from the host, so an outdated mark costs a request and does no harm. A mark outlasts a delivery
//! that is cancelled or expires, and the next synchronisation finds it.
//!
//! Statements that lock several links lock those of users first, and each kind in the order of its subjects.

use sqlx::PgConnection;
use uuid::Uuid;

use super::links::ResourceLink;
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use crate::identity::directory::ids::{AccountId, DestinationId};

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
    pub(super) entries: i32,
}

impl ResourceLink {
    pub(super) fn is_dirty(&self) -> bool {
        let has_marks = !self.dirty.attributes.is_empty() || !self.dirty.members.is_empty();
        let is_unfinished = !self.keeps_access.is_empty() || !self.revocation.to_restore.is_empty();
        has_marks || is_unfinished || self.unread_members.is_some()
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
                revocation = l.revocation - 'last' - 'given_up'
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
                revocation = l.revocation - 'last' - 'given_up'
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

/// The reason why a user may no longer be in her groups.
#[derive(Clone, Copy)]
pub(super) enum MembershipDoubt {
    /// Her id was linked to another account too.
    Reassigned,
    /// Some destinations take a disabled user out of her groups. If that was a moment ago, no read may show it yet.
    Enabled {
        was_just_disabled: bool,
    },
    Lost(AccountId),
    /// The host may bring her back, and the destination may give her the same id. Groups that are removing her already
    /// need no mark.
    Deleted(AccountId),
}

/// Marks a user's membership in each group that may have her, and returns those groups. If she is gone, they note her
/// as missing, so that her return finds them.
pub(super) async fn mark_memberships_dirty(
    connection: &mut PgConnection,
    destination: DestinationId,
    remote_id: &str,
    doubt: MembershipDoubt,
) -> Result<Vec<Uuid>, sqlx::Error> {
    let (missing, may_lag) = match doubt {
        MembershipDoubt::Reassigned => (None, false),
        MembershipDoubt::Enabled { was_just_disabled } => (None, was_just_disabled),
        MembershipDoubt::Lost(account) | MembershipDoubt::Deleted(account) => (Some(account), true),
    };

    sqlx::query_scalar(
        "update postrider_identity.scim_links l
            set doubted_members = l.doubted_members || $2::text, missing = l.missing || $3::uuid[],
                revocation = case when $4 then coalesce(l.revocation, '{}') || jsonb_build_object(
                                       'left', coalesce(l.revocation -> 'left', '[]') || to_jsonb($2::text),
                                       'accepted_at', extract(epoch from now())::bigint)
                                  else l.revocation end
          where l.destination_id = $1
            and l.subject = any (array(select locked.subject from postrider_identity.scim_links locked
                                        where locked.destination_id = $1 and locked.kind = 'group'
                                          and case when locked.doubted_members @> array[$2::text] then not $5
                                                   else locked.members @> array[$2::text] end
                                        order by locked.subject
                                          for no key update))
      returning l.subject",
    )
    .bind(destination)
    .bind(remote_id)
    .bind(missing.as_slice())
    .bind(may_lag)
    .bind(matches!(doubt, MembershipDoubt::Deleted(_)))
    .persistent(false)
    .fetch_all(connection)
    .await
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
