//! The table of links. An attempt changes a link only through [`Known`](super::known::Known).

use std::collections::HashMap;

use postrider_actors::Lease;
use serde_json::Value;
use sqlx::PgConnection;
use sqlx::types::Json;
use uuid::Uuid;

use super::content::{AttributeDigests, digest_of, last_digest, make_unknown};
use super::dirty::DirtyMarks;
use super::known::Progress;
use super::paging::PagingState;
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;

/// A subject's resource at a destination.
#[derive(Debug, Clone, sqlx::FromRow)]
pub(super) struct ResourceLink {
    pub(super) remote_id: String,
    /// The resource's version at the destination (RFC 7644 3.14), exactly as it was received.
    pub(super) etag: Option<String>,
    /// The digest of each attribute's last confirmed value, or one that [is unknown](make_unknown).
    pub(super) content: Json<AttributeDigests>,
    /// The remote ids of a group's members.
    #[sqlx(try_from = "String")]
    pub(super) members: RemoteIds,
    /// The members that the group had to be sent without.
    pub(super) missing: Vec<Uuid>,
    /// How far the group's members have been read. While this is set, the group may have others than `members`.
    pub(super) unread_members: Option<Json<PagingState>>,
    #[sqlx(flatten)]
    pub(super) dirty: DirtyMarks,
    /// The remote ids whose access has not been seen to end: of members who left, or of this resource.
    #[sqlx(try_from = "String")]
    pub(super) keeps_access: RemoteIds,
    /// How far the requests to end that access have come.
    pub(super) revocation: Json<Progress>,
    /// Whether another subject was linked to the same resource when this link was read.
    pub(super) is_shared: bool,
    /// The database's time of the read, in seconds.
    pub(super) read_at: i64,
}

impl ResourceLink {
    /// A link to a resource whose content is not known.
    pub(super) fn with_unknown_content(remote_id: String, etag: Option<String>) -> Self {
        Self {
            remote_id,
            etag,
            content: Json::default(),
            members: RemoteIds::default(),
            missing: Vec::new(),
            unread_members: None,
            dirty: DirtyMarks::default(),
            keeps_access: RemoteIds::default(),
            revocation: Json::default(),
            is_shared: false,
            read_at: 0,
        }
    }

    /// A link to a resource that another client may have created. A group may have any members.
    pub(super) fn for_adopted_resource(subject: Subject, remote_id: String, etag: Option<String>) -> Self {
        let unread_members = matches!(subject, Subject::Group(_)).then(Json::default);
        Self { unread_members, ..Self::with_unknown_content(remote_id, etag) }
    }

    pub(super) fn has_same_state(&self, other: &Self) -> bool {
        (&self.etag, &self.content, &self.revocation) == (&other.etag, &other.content, &other.revocation)
            && (&self.members, &self.dirty.members) == (&other.members, &other.dirty.members)
            && (&self.missing, &self.unread_members) == (&other.missing, &other.unread_members)
            && self.keeps_access == other.keeps_access
    }

    /// Whether `value` is the last one of an identifying attribute that the destination has confirmed.
    pub(super) fn was_sent(&self, attribute: &str, value: impl Into<Value>) -> bool {
        self.last_digest(attribute).is_some_and(|sent| sent == digest_of(&value.into()))
    }

    /// The digest of an identifying attribute, even if it is no longer valid.
    pub(super) fn last_digest(&self, attribute: &str) -> Option<&str> {
        last_digest(&self.content, attribute)
    }

    /// Notes the value of an identifying attribute that a resource was found by. The next request still sends it.
    pub(super) fn with_found(mut self, attribute: &str, value: &str) -> Self {
        let mut digest = digest_of(&value.into());
        make_unknown(attribute, &mut digest);
        self.content.insert(attribute.to_owned(), digest);
        self
    }

    /// Notes that `attribute` needs no request as long as the host wants this value.
    pub(super) fn with_confirmed(mut self, attribute: &str, value: impl Into<Value>) -> Self {
        self.content.insert(attribute.to_owned(), digest_of(&value.into()));
        self
    }
}

/// Whether the destination is known to have any account or group.
pub(super) async fn has_links(connection: &mut PgConnection, destination: DestinationId) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar("select exists (select from postrider_identity.scim_links l where l.destination_id = $1)")
        .bind(destination)
        .fetch_one(connection)
        .await
}

/// The columns of a [`ResourceLink`], from the row `l` of `scim_links`.
macro_rules! link_columns_sql {
    () => {
        "l.remote_id, l.etag, l.content, array_to_string(l.members || ''::text, E'\\n') as members, l.missing,
         l.unread_members, l.doubted_attributes, cardinality(l.doubted_members) as doubted_entries,
         array_to_string(l.doubted_members || ''::text, E'\\n') as doubted_members,
         array_to_string(l.keeps_access || ''::text, E'\\n') as keeps_access,
         coalesce(l.revocation, '{}') as revocation, extract(epoch from now())::bigint as read_at,
         exists (select from postrider_identity.scim_links other
                  where other.destination_id = l.destination_id and other.remote_id = l.remote_id
                    and other.kind = l.kind and other.subject <> l.subject) as is_shared"
    };
}
pub(super) use link_columns_sql;

pub(super) async fn read_link(
    connection: &mut PgConnection,
    destination: DestinationId,
    subject: Subject,
) -> Result<Option<ResourceLink>, sqlx::Error> {
    sqlx::query_as(concat!(
        "select ",
        link_columns_sql!(),
        " from postrider_identity.scim_links l where l.destination_id = $1 and l.subject = $2"
    ))
    .bind(destination)
    .bind(subject.id())
    .fetch_optional(connection)
    .await
}

/// The subjects that these resources are linked to, by remote id. Several can [share one](super::shared_ids).
pub(super) async fn subjects_by_remote_id(
    connection: &mut PgConnection,
    destination: DestinationId,
    kind: &str,
    remote_ids: &[&str],
) -> Result<HashMap<String, Vec<Subject>>, sqlx::Error> {
    let rows: Vec<(String, Uuid)> = sqlx::query_as(
        "select l.remote_id, l.subject from postrider_identity.scim_links l
          where l.destination_id = $1 and l.remote_id = any ($2) and l.kind = $3
          order by l.subject",
    )
    .bind(destination)
    .bind(remote_ids)
    .bind(kind)
    .persistent(false)
    .fetch_all(connection)
    .await?;
    let mut subjects: HashMap<String, Vec<Subject>> = HashMap::new();
    for (remote_id, id) in rows {
        subjects.entry(remote_id).or_default().push(Subject::from_kind(kind, id));
    }
    Ok(subjects)
}

/// Up to `limit` subjects that a destination has, ordered by id, starting after `after`.
pub(super) async fn list_linked_subjects(
    connection: &mut PgConnection,
    destination: DestinationId,
    after: Uuid,
    limit: u32,
) -> Result<Vec<Subject>, sqlx::Error> {
    let rows: Vec<(String, Uuid)> = sqlx::query_as(
        "select l.kind, l.subject from postrider_identity.scim_links l
          where l.destination_id = $1 and l.subject > $2
          order by l.subject
          limit $3",
    )
    .bind(destination)
    .bind(after)
    .bind(i64::from(limit))
    .persistent(false)
    .fetch_all(connection)
    .await?;
    Ok(rows.into_iter().map(|(kind, id)| Subject::from_kind(&kind, id)).collect())
}

/// Links a resource outside an attempt, unless the subject or the resource has a link by now. Returns whether it did.
pub(super) async fn insert_if_absent(
    connection: &mut PgConnection,
    destination: DestinationId,
    subject: Subject,
    link: &ResourceLink,
) -> Result<bool, sqlx::Error> {
    let inserted = sqlx::query(
        "insert into postrider_identity.scim_links (destination_id, subject, kind, remote_id, content, unread_members)
         select $1, $2, $3, $4, $5, $6
          where not exists (select from postrider_identity.scim_links l
                             where l.destination_id = $1 and l.remote_id = $4 and l.kind = $3)
             on conflict (destination_id, subject) do nothing",
    )
    .bind(destination)
    .bind(subject.id())
    .bind(subject.kind())
    .bind(&link.remote_id)
    .bind(&link.content)
    .bind(&link.unread_members)
    .persistent(false) // a plan for the empty table would scan it for each of many new links
    .execute(connection)
    .await?;
    Ok(inserted.rows_affected() == 1)
}

/// Deletes the link to a resource that the destination has lost, unless an attempt has linked another one by now. With
/// a `lease`, it does so only while that holds its delivery. Returns whether it did.
pub(super) async fn delete_link(
    connection: &mut PgConnection,
    destination: DestinationId,
    subject: Subject,
    remote_id: &str,
    lease: Option<&Lease>,
) -> Result<bool, sqlx::Error> {
    let deleted = sqlx::query(
        "delete from postrider_identity.scim_links
          where destination_id = $1 and subject = $2 and remote_id = $3
            and ($4::uuid is null
                 or exists (select from postrider.deliveries held where held.id = $4 and held.claim_token = $5))",
    )
    .bind(destination)
    .bind(subject.id())
    .bind(remote_id)
    .bind(lease.map(|lease| lease.delivery.id.as_uuid()))
    .bind(lease.map(|lease| lease.token.as_uuid()))
    .execute(connection)
    .await?;
    Ok(deleted.rows_affected() == 1)
}
