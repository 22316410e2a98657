//! Finds who may still have access at a destination because a delivery has failed.
//!
//! The links know it for each revocation that was attempted. A revocation that waits behind another failure, or that
//! has expired unsent, shows only as a difference between a link and Postrider's own accounts and groups.
//!
//! The reader's role may lack any table of the identity schema. The result then has fewer names.

use std::collections::{HashMap, HashSet};

use serde_json::Value;
use sqlx::PgConnection;
use uuid::Uuid;

use super::content::{ACTIVE_ATTRIBUTE, digest_of};
use crate::channels::origin::host_directory_mark;
use crate::model::sqlstate::has_code;

/// The most failures that are read, as many as the summary counts. Failed revocations come first, and then the latest.
const MAX_FAILURES: i64 = 10_000;
/// The most users and groups in a result.
const MAX_HOLDERS: usize = 1000;
/// The most members that are compared with their groups, small groups first.
const MAX_COMPARED_MEMBERS: i64 = 50_000;
/// A schema, table or column does not exist, or the role may not read it.
const UNREADABLE_CODES: &[&str] = &["3F000", "42P01", "42703", "42501"];

/// A user, or the former members of a group, whose access has not been seen to end.
#[derive(Debug)]
pub(crate) struct AccessHolder {
    pub(crate) delivery: Uuid,
    pub(crate) error: String,
    pub(crate) destination: Uuid,
    /// `None` if all former members of the group are meant.
    pub(crate) user: Option<Name>,
    pub(crate) group: Option<Name>,
}

/// The best name that is known for a user or group.
#[derive(Debug)]
pub(crate) enum Name {
    /// A user name, a group's name, or else the host's id.
    Own(String),
    /// The id at the destination.
    Remote(String),
}

#[derive(Debug, Default)]
pub(crate) struct AccessHolders {
    pub(crate) holders: Vec<AccessHolder>,
    /// There may be more.
    pub(crate) is_truncated: bool,
}

#[derive(sqlx::FromRow)]
struct Failure {
    id: Uuid,
    destination: Uuid,
    subject: Uuid,
    is_group: bool,
    error: String,
    /// It has left its ordering key, as only a failed revocation does.
    is_detached: bool,
    /// Postrider's own tables decide about the subject.
    is_in_own_tables: bool,
}

/// Access that a failure leaves in doubt.
#[derive(Default, sqlx::FromRow)]
struct Doubt {
    delivery: Uuid,
    /// The remote id of the failure's subject.
    link_id: Option<String>,
    /// The remote id of the subject, or of one of its members.
    remote_id: Option<String>,
    /// A destination may number users and groups separately, so the ids alone cannot tell.
    is_member: bool,
    /// The member's account, if it has a link.
    member: Option<Uuid>,
}

/// Reads the holders at all destinations, or at `owner`. Call it outside a transaction, because it ignores some errors.
pub(crate) async fn find_access_holders(
    connection: &mut PgConnection,
    owner: Option<&str>,
) -> Result<AccessHolders, sqlx::Error> {
    let failures = read_failures(connection, owner).await?;
    if failures.is_empty() {
        return Ok(AccessHolders::default());
    }

    let mut doubts = match if_readable(read_noted_doubts(connection, &failures).await)? {
        Some(doubts) => doubts,
        None => {
            // The links cannot be read. A failed revocation leaves its ordering key, so each detached failure counts.
            let detached = failures.iter().filter(|failure| failure.is_detached);
            detached.map(|failure| Doubt { delivery: failure.id, ..Doubt::default() }).collect()
        }
    };
    doubts.extend(if_readable(read_unsent_revocations(connection, &failures).await)?.unwrap_or_default());
    let is_truncated = doubts.len() > MAX_HOLDERS || failures.len() as i64 >= MAX_FAILURES;
    doubts.truncate(MAX_HOLDERS);

    // Both statements can find the same access, and a subject can have two failures.
    let failures_by_id: HashMap<Uuid, &Failure> = failures.iter().map(|failure| (failure.id, failure)).collect();
    let mut seen = HashSet::new();
    let doubts: Vec<(&Failure, Doubt)> = doubts
        .into_iter()
        .filter_map(|doubt| Some((*failures_by_id.get(&doubt.delivery)?, doubt)))
        .filter(|(failure, doubt)| seen.insert((failure.destination, failure.subject, doubt.remote_id.clone())))
        .collect();

    let (destinations, subjects): (Vec<Uuid>, Vec<Uuid>) = doubts
        .iter()
        .flat_map(|(failure, doubt)| {
            doubt.member.into_iter().chain([failure.subject]).map(|id| (failure.destination, id))
        })
        .unzip();
    let names = Names {
        current: if_readable(read_current_names(connection, &subjects).await)?.unwrap_or_default(),
        removed: read_removed_ids(connection, &destinations, &subjects).await?,
    };

    let holders = doubts.into_iter().map(|(failure, doubt)| names.describe(failure, doubt)).collect();
    Ok(AccessHolders { holders, is_truncated })
}

fn if_readable<T>(result: Result<T, sqlx::Error>) -> Result<Option<T>, sqlx::Error> {
    match result {
        Err(error) if has_code(&error, UNREADABLE_CODES) => Ok(None),
        result => result.map(Some),
    }
}

struct Names {
    /// The names in Postrider's own tables.
    current: HashMap<Uuid, String>,
    /// The host's ids of removed accounts and groups.
    removed: HashMap<Uuid, String>,
}

impl Names {
    fn describe(
        &self,
        failure: &Failure,
        Doubt { delivery, link_id, remote_id, is_member, member }: Doubt,
    ) -> AccessHolder {
        let subject = self.find(Some(failure.subject), link_id).unwrap_or(Name::Own(failure.subject.to_string()));

        let (user, group) = match (failure.is_group, is_member) {
            (false, _) => (Some(subject), None),
            (true, false) => (None, Some(subject)),
            (true, true) => (self.find(member, remote_id), Some(subject)),
        };
        AccessHolder { delivery, error: failure.error.clone(), destination: failure.destination, user, group }
    }

    fn find(&self, id: Option<Uuid>, remote_id: Option<String>) -> Option<Name> {
        let own = id.and_then(|id| self.current.get(&id).or(self.removed.get(&id)));
        own.cloned().map(Name::Own).or(remote_id.map(Name::Remote))
    }
}

async fn read_failures(connection: &mut PgConnection, owner: Option<&str>) -> Result<Vec<Failure>, sqlx::Error> {
    sqlx::query_as(
        "select d.id, d.owner::uuid as destination, d.subject::uuid, coalesce(d.last_error, '') as error,
                (d.payload #>> '{subject,kind}' = 'group') is true as is_group,
                d.ordering_key is null as is_detached,
                (d.metadata @> $3) is not true
                and not exists (select from postrider.channels c where c.name = 'scim' and 'host' = any (c.served_from))
                    as is_in_own_tables
           from (select d.id, d.owner, d.subject, d.last_error, d.payload, d.ordering_key, d.metadata
                   from postrider.deliveries d
                  where d.channel = 'scim' and d.status = 'failed' and ($1::text is null or d.owner = $1)
                  order by d.ordering_key is null desc, d.status_since desc
                  limit $2) d
          -- A test message is about no account.
          where d.owner ~ $4 and d.subject ~ $4",
    )
    .bind(owner)
    .bind(MAX_FAILURES)
    .bind(host_directory_mark())
    .bind("^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")
    .persistent(false)
    .fetch_all(connection)
    .await
}

/// The access that attempts have noted in links. The deletion of a resource without a link leaves no note.
async fn read_noted_doubts(connection: &mut PgConnection, failures: &[Failure]) -> Result<Vec<Doubt>, sqlx::Error> {
    sqlx::query_as(
        "select f.id as delivery, l.remote_id as link_id, kept.remote_id, l.is_of_members is true as is_member,
                (select u.subject from postrider_identity.scim_links u
                  where l.is_of_members and u.destination_id = f.destination and u.remote_id = kept.remote_id
                    and u.kind = 'user'
                  limit 1) as member
           from unnest($1::uuid[], $2::uuid[], $3::uuid[], $4::boolean[]) as f (id, destination, subject, is_detached)
           left join lateral (
                select l.remote_id, l.keeps_access,
                       l.kind = 'group' and (l.revocation -> 'is_deletion' = 'true') is not true as is_of_members
                  from postrider_identity.scim_links l
                 where l.destination_id = f.destination and l.subject = f.subject
                 limit 1) l on true -- Planner hint: the limit allows only a look-up for each failure.
          cross join unnest(coalesce(l.keeps_access, case when f.is_detached then array[null::text] end))
                     as kept (remote_id)
          limit $5 + 1",
    )
    .bind(Vec::from_iter(failures.iter().map(|failure| failure.id)))
    .bind(Vec::from_iter(failures.iter().map(|failure| failure.destination)))
    .bind(Vec::from_iter(failures.iter().map(|failure| failure.subject)))
    .bind(Vec::from_iter(failures.iter().map(|failure| failure.is_detached)))
    .bind(MAX_HOLDERS as i64)
    .persistent(false)
    .fetch_all(connection)
    .await
}

/// The access that Postrider's own tables no longer give, for the failures that block their keys.
///
/// In the statement, `$1` to `$3` are the failures' ids, destinations and subjects. `content ->> $4 = $5` means that
/// the user was last sent as inactive. `$6` limits the members that are compared, and `$7` the holders.
async fn read_unsent_revocations(
    connection: &mut PgConnection,
    failures: &[Failure],
) -> Result<Vec<Doubt>, sqlx::Error> {
    let blocking = Vec::from_iter(failures.iter().filter(|failure| !failure.is_detached && failure.is_in_own_tables));
    sqlx::query_as(
        "with linked as materialized (
             select f.id, l.destination_id, l.subject, l.kind, l.remote_id, l.members,
                    case l.kind
                         when 'group' then not exists (select from postrider_identity.groups g where g.id = l.subject)
                         else not exists (select from postrider_identity.accounts a
                                           where a.id = l.subject and (a.state = 'active' or l.content ->> $4 = $5))
                    end as is_revoked,
                    sum(cardinality(l.members)) over (order by cardinality(l.members), f.id) as members_so_far
               from unnest($1::uuid[], $2::uuid[], $3::uuid[]) as f (id, destination, subject)
               join postrider_identity.scim_links l on l.destination_id = f.destination and l.subject = f.subject
              -- A row that a policy hides would look deleted.
              where not (row_security_active('postrider_identity.accounts')
                         or row_security_active('postrider_identity.groups')
                         or row_security_active('postrider_identity.group_members')))
         select l.id as delivery, l.remote_id as link_id, l.remote_id, false as is_member, null::uuid as member
           from linked l
          where l.is_revoked
          union all
         select l.id, l.remote_id, u.remote_id, true, u.subject
           from linked l
          cross join unnest(l.members) as sent (remote_id)
           join postrider_identity.scim_links u
             on u.destination_id = l.destination_id and u.remote_id = sent.remote_id and u.kind = 'user'
          where not l.is_revoked and l.members_so_far <= $6
            and not exists (select from postrider_identity.group_members m
                             where m.group_id = l.subject and m.account_id = u.subject)
          limit $7 + 1",
    )
    .bind(Vec::from_iter(blocking.iter().map(|failure| failure.id)))
    .bind(Vec::from_iter(blocking.iter().map(|failure| failure.destination)))
    .bind(Vec::from_iter(blocking.iter().map(|failure| failure.subject)))
    .bind(ACTIVE_ATTRIBUTE)
    .bind(digest_of(&Value::Bool(false)))
    .bind(MAX_COMPARED_MEMBERS)
    .bind(MAX_HOLDERS as i64)
    .persistent(false)
    .fetch_all(connection)
    .await
}

async fn read_current_names(connection: &mut PgConnection, ids: &[Uuid]) -> Result<HashMap<Uuid, String>, sqlx::Error> {
    let names: Vec<(Uuid, String)> = sqlx::query_as(
        "select a.id, a.handle from postrider_identity.accounts a where a.id = any ($1)
          union all
         select g.id, g.name from postrider_identity.groups g where g.id = any ($1)",
    )
    .bind(ids)
    .persistent(false)
    .fetch_all(connection)
    .await?;
    Ok(names.into_iter().collect())
}

/// The host's ids in the last unfinished deliveries about `subjects`. A removal may wait behind the failure.
async fn read_removed_ids(
    connection: &mut PgConnection,
    destinations: &[Uuid],
    subjects: &[Uuid],
) -> Result<HashMap<Uuid, String>, sqlx::Error> {
    let ids: Vec<(Uuid, String)> = sqlx::query_as(
        "select s.subject, last.external_id
           from (select distinct * from unnest($1::uuid[], $2::uuid[])) as s (destination, subject)
          cross join lateral (
                select d.payload ->> 'external_id' as external_id
                  from postrider.deliveries d
                 where d.channel = 'scim' and d.owner = s.destination::text and d.subject = s.subject::text
                   and d.status in ('pending', 'failed')
                 order by d.ordinal desc
                 limit 2) last -- a failure that has left its key sorts first
          where last.external_id is not null",
    )
    .bind(destinations)
    .bind(subjects)
    .persistent(false)
    .fetch_all(connection)
    .await?;
    Ok(ids.into_iter().collect())
}
