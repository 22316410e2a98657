//! Reads what attempts and synchronisations compare: the state that the host wants for a subject, and its link.
//!
//! Planner hint: `destination_id = (select $1)` hides the destination. A new one is not in the statistics yet and would
//! seem to have no links, so that any index would do.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use sqlx::postgres::PgRow;
use sqlx::{FromRow, PgConnection, Row};
use uuid::Uuid;

use super::assignment::is_assigned;
use super::assignment::standing::read_standings;
use super::content::DesiredResource;
use super::links::{ResourceLink, link_columns_sql};
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::{AccountId, DestinationId, GroupId};
use crate::identity::provisioning::{ReferenceUser, read_users};

/// From this size on, a group's links may be read by a scan of all links of the destination.
const MIN_MEMBERS_FOR_SCAN: usize = 1000;
/// A scan reads about six links in the time of one member's look-ups, but all of them take memory here.
const MAX_SCANNED_LINKS_PER_MEMBER: usize = 3;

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
    let links = subjects.iter().map(|subject| links.get(&subject.id()).cloned());
    let mut states = Vec::from_iter(wanted.into_iter().zip(links));

    if is_assigned(connection, destination).await? {
        let ids = Vec::from_iter(subjects.iter().map(|subject| subject.id()));
        let standings = read_standings(connection, destination, &ids).await?;
        for (id, state) in ids.iter().zip(&mut states) {
            standings.get(id).copied().unwrap_or_default().restrict(state);
        }
    }
    Ok(states)
}

/// Asks `directory` for the state that `destination` should have of `subject`, whichever groups it is assigned.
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
        " from postrider_identity.scim_links l where l.destination_id = (select $1) and l.subject = any ($2)"
    ))
    .bind(destination)
    .bind(subjects.iter().map(|subject| subject.id()).collect::<Vec<_>>())
    .persistent(false) // a plan for the empty table would scan it for each page of a first sync
    .fetch_all(connection)
    .await?;
    Ok(rows.into_iter().map(|row| (row.linked_subject, row.link)).collect())
}

/// A group's members, parted into those that the destination has and those that it lacks.
#[derive(Debug, Clone, Default)]
pub(super) struct ResolvedMembers {
    /// The remote ids of those that the destination has.
    pub(super) there: RemoteIds,
    /// The ids among `there` that [several accounts](super::shared_ids) are linked to.
    pub(super) shared: RemoteIds,
    /// The accounts that it lacks, ordered by id.
    pub(super) missing: Vec<Uuid>,
    /// The remote ids of those that count as missing because their link is in doubt. No request names them.
    pub(super) unproven: RemoteIds,
}

/// An account whose link is [in doubt](super::shared_ids) counts as missing, unless `group` is known to have its id
/// already. So no request gives the group to a stranger.
pub(super) async fn resolve_members(
    connection: &mut PgConnection,
    destination: DestinationId,
    group: GroupId,
    accounts: &[AccountId],
) -> Result<ResolvedMembers, sqlx::Error> {
    // A host's directory may break its promise of an order.
    let mut accounts = Cow::from(accounts);
    if !accounts.is_sorted_by(|account, next| account < next) {
        accounts.to_mut().sort_unstable();
        accounts.to_mut().dedup();
    }

    let row = read_user_links(connection, destination, &accounts).await?;
    let links = UserLinks::from_row(&row)?;
    // A line feed in one id would give each later account the id of another.
    if links.remote_ids.lines().count() != links.subjects.len() / size_of::<Uuid>() {
        return Err(sqlx::Error::Decode("a remote id in scim_links has a line feed; delete that link".into()));
    }
    let known = filter_known_members(connection, destination, group, &links.in_doubt).await?;
    Ok(links.resolve(&accounts, &known))
}

/// Selects [`UserLinks`] from the rows `l`. A few long values cost the database much less than a row for each link.
macro_rules! select_user_links_sql {
    () => {
        "select count(*) as count,
                coalesce(string_agg(uuid_send(l.subject), ''), '') as subjects,
                coalesce(string_agg(l.remote_id, E'\\n'), '') as remote_ids,
                coalesce(array_agg(l.subject) filter (where 'id' = any (l.doubted_attributes)), '{}') as in_doubt"
    };
}

/// Reads at least the links of `accounts`, and those of the other users with the same remote ids.
async fn read_user_links(
    connection: &mut PgConnection,
    destination: DestinationId,
    accounts: &[AccountId],
) -> Result<PgRow, sqlx::Error> {
    if accounts.len() >= MIN_MEMBERS_FOR_SCAN {
        // The scan is skipped if the average destination has too many links, and ends early if this one has.
        let max_links = i64::try_from(accounts.len() * MAX_SCANNED_LINKS_PER_MEMBER).unwrap_or(i64::MAX);
        let scan = sqlx::query(concat!(
            select_user_links_sql!(),
            " from (select l.subject, l.remote_id, l.doubted_attributes
                      from postrider_identity.scim_links l
                     where l.destination_id = (select $1) and l.kind = 'user'
                       and (select c.reltuples from pg_catalog.pg_class c
                             where c.oid = 'postrider_identity.scim_links'::regclass)
                           < $2 * (select count(*) from postrider_identity.scim_destinations)
                     limit $2) l"
        ));
        let row = scan.bind(destination).bind(max_links).persistent(false).fetch_one(&mut *connection).await?;
        if (1..max_links).contains(&row.try_get("count")?) {
            return Ok(row);
        }
    }

    let look_up = sqlx::query(concat!(
        select_user_links_sql!(),
        " from postrider_identity.scim_links l
         where l.destination_id = (select $1) and l.kind = 'user'
           and l.remote_id = any (array(select member.remote_id from postrider_identity.scim_links member
                                         where member.destination_id = (select $1) and member.subject = any ($2)))"
    ));
    look_up.bind(destination).bind(accounts).persistent(false).fetch_one(connection).await
}

/// The `users` whose remote ids `group` is known to have.
async fn filter_known_members(
    connection: &mut PgConnection,
    destination: DestinationId,
    group: GroupId,
    users: &[Uuid],
) -> Result<Vec<Uuid>, sqlx::Error> {
    if users.is_empty() {
        return Ok(Vec::new());
    }
    sqlx::query_scalar(
        "with g as (select g.members, g.doubted_members from postrider_identity.scim_links g
                     where g.destination_id = $1 and g.subject = $2
                       and g.unread_members is null and 'members' <> all (g.doubted_attributes)),
         users as (select l.subject, l.remote_id from postrider_identity.scim_links l
                    where l.destination_id = (select $1) and l.subject = any ($3))
         select users.subject
           from users
           join (select unnest(g.members) as remote_id from g
                 except select unnest(g.doubted_members) from g) known using (remote_id)",
    )
    .bind(destination)
    .bind(group)
    .bind(users)
    .persistent(false)
    .fetch_all(connection)
    .await
}

/// The links of some users at one destination.
#[derive(sqlx::FromRow)]
struct UserLinks<'a> {
    /// The 16 bytes of each account's id.
    subjects: &'a [u8],
    /// One line for each account, in the same order.
    remote_ids: &'a str,
    in_doubt: Vec<Uuid>,
}

impl UserLinks<'_> {
    /// Parts the sorted `members` of a group. A link in doubt counts only if its account is among the `known` ones.
    fn resolve(&self, members: &[AccountId], known: &[Uuid]) -> ResolvedMembers {
        let position_of = |account: &Uuid| members.binary_search(&AccountId(*account)).ok();
        let in_doubt: HashSet<&Uuid> = self.in_doubt.iter().collect();
        let known: HashSet<&Uuid> = known.iter().collect();
        let accounts = self.subjects.as_chunks().0.iter().copied().map(Uuid::from_bytes);

        let mut is_there = vec![false; members.len()];
        let mut there = Vec::with_capacity(members.len());
        let mut unproven = Vec::new();
        let mut others = Vec::new();
        for (account, remote_id) in accounts.zip(self.remote_ids.lines()) {
            match position_of(&account) {
                Some(_) if in_doubt.contains(&account) && !known.contains(&account) => unproven.push(remote_id),
                Some(position) => {
                    is_there[position] = true;
                    there.push(remote_id);
                }
                None => others.push(remote_id),
            }
        }

        there.sort_unstable();
        let shared_among_members = there.chunk_by(PartialEq::eq).filter_map(|same| same.get(1));
        let shared_with_others = others.iter().chain(&unproven).filter(|id| there.binary_search(id).is_ok());
        let missing = members.iter().zip(is_there).filter(|(_, is_there)| !is_there);
        ResolvedMembers {
            shared: shared_among_members.chain(shared_with_others).copied().collect(),
            there: there.into_iter().collect(),
            missing: missing.map(|(account, _)| account.0).collect(),
            unproven: unproven.into_iter().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_parted_by_their_links_and_by_those_of_other_users() {
        let ids = |numbers: &[u128]| numbers.iter().copied().map(Uuid::from_u128).collect::<Vec<_>>();
        let subjects: Vec<u8> = ids(&[9, 6, 5, 4, 3, 2, 1, 8, 10]).iter().flat_map(|id| *id.as_bytes()).collect();
        let remote_ids = "a\nknown\nunproven\nb\nb\nc\na\nother\nother";
        let links = UserLinks { subjects: &subjects, remote_ids, in_doubt: ids(&[5, 6]) };
        let members: Vec<AccountId> = ids(&[1, 2, 3, 4, 5, 6, 7]).into_iter().map(AccountId).collect();

        let resolved = links.resolve(&members, &ids(&[6]));
        assert_eq!(resolved.there.lines(), "a\nb\nc\nknown");
        assert_eq!(resolved.shared.lines(), "a\nb");
        assert_eq!(resolved.missing, ids(&[5, 7]));
        assert_eq!(resolved.unproven.lines(), "unproven");
    }
}
