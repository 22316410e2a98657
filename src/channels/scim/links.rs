//! Stores links: the state of a subject's resource at a destination, as of the last response.

use std::collections::HashMap;

use postrider_actors::Lease;
use serde_json::Value;
use sqlx::postgres::PgArguments;
use sqlx::query::Query;
use sqlx::types::Json;
use sqlx::{PgConnection, Postgres};
use uuid::Uuid;

use super::content::{AttributeDigests, EMAILS_ATTRIBUTE, EXTERNAL_ID_ATTRIBUTE, digest_of};
use super::dirty::{DirtyMarks, HandledMarkCounts};
use super::paging::PagingState;
use super::remote_ids::RemoteIds;
use super::revocation::Progress;
use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;

/// The attributes that identify a resource. These digests outlast an invalidation, because a comparison must still
/// recognize the resource while a change of them waits for a retry.
const IDENTIFYING_ATTRIBUTES: [&str; 4] = [EXTERNAL_ID_ATTRIBUTE, "userName", "displayName", EMAILS_ATTRIBUTE];
/// Precedes a digest that is no longer valid. No value has such a digest, so every release sends the attribute again.
const INVALID_DIGEST_PREFIX: char = '?';

/// Makes the digest of the attribute `name` differ from that of any value.
pub(super) fn invalidate_digest(name: &str, digest: &mut String) {
    if !IDENTIFYING_ATTRIBUTES.contains(&name) {
        digest.clear();
    } else if !digest.starts_with(INVALID_DIGEST_PREFIX) {
        digest.insert(0, INVALID_DIGEST_PREFIX);
    }
}

/// A subject's resource at a destination.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub(super) struct ResourceLink {
    pub(super) remote_id: String,
    /// The resource's version at the destination (RFC 7644 3.14), exactly as it was received.
    pub(super) etag: Option<String>,
    /// The digests of the last content sent. None is valid if that content is not known.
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
        }
    }

    /// A link to a resource that another client may have created. A group may have any members.
    pub(super) fn for_adopted_resource(subject: Subject, remote_id: String, etag: Option<String>) -> Self {
        let unread_members = matches!(subject, Subject::Group(_)).then(Json::default);
        Self { unread_members, ..Self::with_unknown_content(remote_id, etag) }
    }

    /// The link to a resource that another client has changed. A group's members may still be there.
    pub(super) fn invalidate_with_etag(mut self, etag: Option<String>) -> Self {
        self.content.retain(|name, _| IDENTIFYING_ATTRIBUTES.contains(&name.as_str()));
        for (name, digest) in self.content.iter_mut() {
            invalidate_digest(name, digest);
        }
        Self { etag, ..self }
    }

    /// The link to a resource that an unnoted request may have changed.
    pub(super) fn invalidate(self) -> Self {
        let etag = self.etag.clone();
        self.invalidate_with_etag(etag)
    }

    /// Whether the last content sent is known.
    pub(super) fn is_content_known(&self) -> bool {
        self.content.values().any(|digest| !digest.starts_with(INVALID_DIGEST_PREFIX))
    }

    /// Whether `value` is the last one of an identifying attribute that the destination has confirmed.
    pub(super) fn was_sent(&self, attribute: &str, value: impl Into<Value>) -> bool {
        self.last_digest(attribute).is_some_and(|sent| sent == digest_of(&value.into()))
    }

    /// The digest of an identifying attribute, even if it is no longer valid.
    pub(super) fn last_digest(&self, attribute: &str) -> Option<&str> {
        self.content.get(attribute).map(|digest| digest.trim_start_matches(INVALID_DIGEST_PREFIX))
    }

    /// Notes the name that a resource was found by. The next request still sends it.
    pub(super) fn with_found_name(self, subject: Subject, name: &str) -> Self {
        self.with_found(subject.name_attribute(), name)
    }

    /// Notes the value of an identifying attribute that a resource was found by.
    pub(super) fn with_found(mut self, attribute: &str, value: &str) -> Self {
        let digest = format!("{INVALID_DIGEST_PREFIX}{}", digest_of(&value.into()));
        self.content.insert(attribute.to_owned(), digest);
        self
    }

    /// Notes that `attribute` needs no request as long as the host wants this value.
    pub(super) fn with_confirmed(mut self, attribute: &str, value: impl Into<Value>) -> Self {
        self.content.insert(attribute.to_owned(), digest_of(&value.into()));
        self
    }

    /// Notes that no access is in doubt any longer.
    pub(super) fn end_revocation(&mut self) {
        self.keeps_access = RemoteIds::default();
        self.revocation = Json::default();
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
         coalesce(l.revocation, '{}') as revocation,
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

/// A fact about a destination that an attempt found out. It holds whatever the attempt's outcome is.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "an attempt keeps only a few, and nearly all have a link")]
pub(super) enum RemoteObservation {
    /// The subject has this resource now.
    Linked(Subject, ResourceLink),
    /// The subject has no resource any longer.
    Gone(Subject),
    /// Whether the destination supports PATCH.
    SupportsPatch(bool),
}

/// Writes all observations, unless another claim has taken the delivery since. The newer attempt has newer facts.
///
/// This happens before the outcome is stored and not with it, because outcomes without an effect are stored many at
/// once. If the process ends in between, another attempt finds that there is nothing left to do. No write waits for the
/// disk: the outcome's commit does, and it comes later in the write-ahead log. `handled` counts the dirty marks that
/// the observations resolve.
///
/// Only the subjects in `newly_linked` get a new link. The link of another one may have been deleted during the
/// attempt, because its id is someone else's now, and must not come back.
pub(super) async fn store_observations(
    connection: &mut PgConnection,
    lease: &Lease,
    destination: DestinationId,
    observations: &[RemoteObservation],
    newly_linked: &[Subject],
    handled: HandledMarkCounts,
) -> Result<(), sqlx::Error> {
    let fence = Fence { lease, destination };
    for observation in observations {
        match observation {
            RemoteObservation::Linked(subject, link) => {
                let may_be_new = newly_linked.contains(subject);
                fence.store_link(connection, *subject, link, may_be_new, handled).await?;
                fence.append_other_members(connection, *subject, link).await?;
            }
            RemoteObservation::Gone(subject) => fence.delete_link(connection, *subject).await?,
            RemoteObservation::SupportsPatch(patches) => fence.store_patch_support(connection, *patches).await?,
        }
    }
    Ok(())
}

/// Writes about a destination, but only while the lease holds its delivery.
struct Fence<'a> {
    lease: &'a Lease,
    destination: DestinationId,
}

impl Fence<'_> {
    /// Binds the delivery to `$1`, its claim token to `$2` and the destination to `$3`. In each statement,
    /// `set_config` turns off the wait for the disk, for that statement alone.
    fn query(&self, statement: &'static str) -> Query<'static, Postgres, PgArguments> {
        let query = sqlx::query(statement);
        query.bind(self.lease.delivery.id.as_uuid()).bind(self.lease.token.as_uuid()).bind(self.destination)
    }

    /// Stores the link with the first chunk of its members. It adds no link if the destination has been removed.
    async fn store_link(
        &self,
        connection: &mut PgConnection,
        subject: Subject,
        link: &ResourceLink,
        may_be_new: bool,
        handled: HandledMarkCounts,
    ) -> Result<(), sqlx::Error> {
        // `$13` and `$14` count the handled marks of members and of attributes. Marks that were added during the
        // attempt come after those, and stay. `$15` is `may_be_new`; if false, only an existing link is written.
        let upsert = self.query(
            "insert into postrider_identity.scim_links as l
                    (destination_id, subject, kind, remote_id, etag, content, members, missing, unread_members, doubted_members,
                     keeps_access, revocation)
             select d.id, $4, $5, $6, $7, $8, string_to_array($9, E'\\n'), $10, $11, string_to_array($12, E'\\n'),
                    string_to_array($16, E'\\n'), $17
               from postrider_identity.scim_destinations d
              where d.id = $3
                and ($15 or exists (select from postrider_identity.scim_links known
                                     where known.destination_id = $3 and known.subject = $4 and known.remote_id = $6))
                and exists (select from postrider.deliveries held where held.id = $1 and held.claim_token = $2)
                and pg_catalog.set_config('synchronous_commit', 'off', true) = 'off'
                 on conflict (destination_id, subject) do update
                set remote_id = excluded.remote_id, etag = excluded.etag, content = excluded.content,
                    members = excluded.members, missing = excluded.missing, unread_members = excluded.unread_members,
                    keeps_access = excluded.keeps_access, revocation = excluded.revocation,
                    doubted_members = excluded.doubted_members || l.doubted_members[$13 + 1:],
                    doubted_attributes = l.doubted_attributes[$14 + 1:]",
        );

        let ResourceLink { remote_id, etag, content, members, missing, unread_members, dirty, .. } = link;
        upsert
            .bind(subject.id())
            .bind(subject.kind())
            .bind(remote_id)
            .bind(etag)
            .bind(content)
            .bind(members.chunks().next())
            .bind(missing)
            .bind(unread_members)
            .bind(dirty.members.lines())
            .bind(handled.for_subject(subject).members)
            .bind(handled.for_subject(subject).attributes)
            .bind(may_be_new)
            .bind(link.keeps_access.lines())
            .bind((!link.keeps_access.is_empty()).then_some(&link.revocation))
            .execute(connection)
            .await?;
        Ok(())
    }

    /// Each statement has one chunk of the members, because all would need much memory. If the process ends in
    /// between, the group differs and is sent again.
    async fn append_other_members(
        &self,
        connection: &mut PgConnection,
        subject: Subject,
        link: &ResourceLink,
    ) -> Result<(), sqlx::Error> {
        for chunk in link.members.chunks().skip(1) {
            let append = self.query(
                "update postrider_identity.scim_links l set members = l.members || string_to_array($5, E'\\n')
                  where l.destination_id = $3 and l.subject = $4 and l.remote_id = $6
                    and exists (select from postrider.deliveries held where held.id = $1 and held.claim_token = $2)
                    and pg_catalog.set_config('synchronous_commit', 'off', true) = 'off'",
            );
            append.bind(subject.id()).bind(chunk).bind(&link.remote_id).execute(&mut *connection).await?;
        }
        Ok(())
    }

    async fn delete_link(&self, connection: &mut PgConnection, subject: Subject) -> Result<(), sqlx::Error> {
        let delete = self.query(
            "delete from postrider_identity.scim_links
              where destination_id = $3 and subject = $4
                and exists (select from postrider.deliveries held where held.id = $1 and held.claim_token = $2)
                and pg_catalog.set_config('synchronous_commit', 'off', true) = 'off'",
        );
        delete.bind(subject.id()).execute(connection).await?;
        Ok(())
    }

    async fn store_patch_support(&self, connection: &mut PgConnection, patches: bool) -> Result<(), sqlx::Error> {
        let update = self.query(
            "update postrider_identity.scim_destinations set patches = $4
              where id = $3 and patches is distinct from $4
                and exists (select from postrider.deliveries held where held.id = $1 and held.claim_token = $2)
                and pg_catalog.set_config('synchronous_commit', 'off', true) = 'off'",
        );
        update.bind(patches).execute(connection).await?;
        Ok(())
    }
}
