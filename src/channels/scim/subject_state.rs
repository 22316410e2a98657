//! Reads what attempts and synchronisations compare: the state that the host wants for a subject, and its link.

use std::collections::HashMap;

use sqlx::PgConnection;
use uuid::Uuid;

use super::content::DesiredResource;
use super::links::{ResourceLink, link_columns_sql};
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::{AccountId, DestinationId, GroupId};
use crate::identity::provisioning::{ReferenceUser, read_users};

/// The wanted state of a subject at a destination, and the link with its last known state.
pub(super) type DesiredAndLink = (Option<DesiredResource>, Option<ResourceLink>);

pub(super) async fn read_subject_state(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    subject: Subject,
) -> Result<DesiredAndLink, sqlx::Error> {
    Ok(read_subject_states(connection, directory, destination, &[subject]).await?.pop().unwrap_or_default())
}

/// Returns one state for each of `subjects`, in their order. All users of the reference directory take two statements
/// together. A group's state holds all its members, so pass few groups at a time.
pub(super) async fn read_subject_states(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    subjects: &[Subject],
) -> Result<Vec<DesiredAndLink>, sqlx::Error> {
    let is_read_in_bulk = |subject: &Subject| directory.is_reference_directory() && matches!(subject, Subject::User(_));
    let accounts: Vec<AccountId> =
        subjects.iter().copied().filter(is_read_in_bulk).map(|user| AccountId(user.id())).collect();
    let users: HashMap<Uuid, DesiredResource> =
        read_users(connection, &accounts).await?.into_iter().map(|user| (user.account.0, user.into())).collect();

    let mut wanted = Vec::with_capacity(subjects.len());
    for subject in subjects {
        wanted.push(if is_read_in_bulk(subject) {
            users.get(&subject.id()).cloned()
        } else {
            read_wanted(connection, directory, destination, *subject).await?
        });
    }

    let links = read_links(connection, destination, subjects).await?;
    Ok(wanted.into_iter().zip(subjects.iter().map(|subject| links.get(&subject.id()).cloned())).collect())
}

/// Asks `directory` for the state that `destination` should have of `subject`.
pub(super) async fn read_wanted(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    subject: Subject,
) -> Result<Option<DesiredResource>, sqlx::Error> {
    let content = match subject {
        Subject::User(account) => {
            let Some(user) = directory.user(connection, destination, account).await? else { return Ok(None) };
            let others = directory.user_attributes(connection, destination, account).await?;
            DesiredResource::from_user(subject, user, others)
        }
        Subject::Group(id) => {
            let Some(group) = directory.group(connection, destination, id).await? else { return Ok(None) };
            let members = resolve_members(connection, destination, id, &group.members).await?;
            DesiredResource::from_group(subject, group.name, members)
        }
    };
    Ok(Some(content.with_external_id(directory.external_id(connection, subject.id()).await?)))
}

impl From<ReferenceUser> for DesiredResource {
    fn from(user: ReferenceUser) -> Self {
        Self::from_user(Subject::User(user.account), user.to_provisioned(), user.attributes.0)
            .with_external_id(user.external_id)
    }
}

async fn read_links(
    connection: &mut PgConnection,
    destination: DestinationId,
    subjects: &[Subject],
) -> Result<HashMap<Uuid, ResourceLink>, sqlx::Error> {
    #[derive(sqlx::FromRow)]
    struct LinkOfSubject {
        linked_subject: Uuid,
        #[sqlx(flatten)]
        link: ResourceLink,
    }

    let rows: Vec<LinkOfSubject> = sqlx::query_as(concat!(
        "select l.subject as linked_subject, ",
        link_columns_sql!(),
        " from postrider_identity.scim_links l where l.destination_id = $1 and l.subject = any ($2)"
    ))
    .bind(destination)
    .bind(subjects.iter().map(|subject| subject.id()).collect::<Vec<_>>())
    .persistent(false) // a plan for the empty table would scan it for each page of a first sync
    .fetch_all(connection)
    .await?;
    Ok(rows.into_iter().map(|row| (row.linked_subject, row.link)).collect())
}

/// A group's members, parted into those that the destination has and those that it lacks.
#[derive(Debug, Clone, Default, sqlx::FromRow)]
pub(super) struct ResolvedMembers {
    /// The remote ids of those that the destination has.
    #[sqlx(try_from = "String")]
    pub(super) there: RemoteIds,
    /// The accounts that it lacks.
    pub(super) missing: Vec<Uuid>,
    /// The remote ids of those that count as missing because their link is in doubt. No request names them.
    #[sqlx(try_from = "String")]
    pub(super) unproven: RemoteIds,
    /// Whether one of them is about to be sent again, which may show that the destination has lost it.
    pub(super) are_doubted: bool,
}

/// An account whose link is [in doubt](super::shared_ids) counts as missing, unless `group` is known to have its id
/// already. So no request gives the group to a stranger.
pub(super) async fn resolve_members(
    connection: &mut PgConnection,
    destination: DestinationId,
    group: GroupId,
    accounts: &[AccountId],
) -> Result<ResolvedMembers, sqlx::Error> {
    sqlx::query_as(
        "select coalesce(string_agg(l.remote_id || E'\\n', '' order by l.remote_id collate \"C\"), '') as there,
                coalesce(array_agg(account.id) filter (where l.subject is null), '{}') as missing,
                coalesce(string_agg(case when l.subject is null then
                             (select u.remote_id || E'\\n' from postrider_identity.scim_links u
                               where u.destination_id = $1 and u.subject = account.id) end, ''), '') as unproven,
                bool_or(l.doubted_attributes <> '{}' and 'id' <> all (l.doubted_attributes)) is true as are_doubted
           from unnest($2::uuid[]) account (id)
           left join postrider_identity.scim_links l on l.destination_id = $1 and l.subject = account.id
            and ('id' <> all (l.doubted_attributes)
                 or exists (select from postrider_identity.scim_links g
                             where g.destination_id = $1 and g.subject = $3
                               and l.remote_id = any (g.members) and l.remote_id <> all (g.doubted_members)
                               and g.unread_members is null and 'members' <> all (g.doubted_attributes)))",
    )
    .bind(destination)
    .bind(accounts)
    .bind(group)
    .persistent(false)
    .fetch_one(connection)
    .await
}

/// The ids among `members` that several accounts are linked to.
pub(super) async fn find_shared_members(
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
