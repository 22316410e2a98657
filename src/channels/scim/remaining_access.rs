//! Finds who may still have access at a destination, because a change is overdue. A change is *overdue* once an
//! attempt has failed, its destination is held, or it has waited for two minutes. Until then it is on its way.
//!
//! An attempt notes in the link whose access is to end. For a change that no attempt has read, Postrider's own accounts
//! and groups show the same. A host's directory cannot be asked from here, so such a change is only a suspicion.
//!
//! The reader's role may lack any table of the identity schema. The result then has fewer names, and more suspicions.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};
use serde_json::Value;
use sqlx::PgConnection;
use uuid::Uuid;

use super::assignment::assigned_groups_sql;
use super::content::{ACTIVE_ATTRIBUTE, digest_of};
use crate::channels::origin::host_directory_mark;
use crate::model::error_kinds::{ACCESS_REMAINS, AtFault, EARLIER_EVENT, KindRow, UNCONFIRMED_DELETION, UNPROVEN_LINK};
use crate::model::sqlstate::has_code;
use crate::queue::sql::attempt_field;

/// The most failed, and the most waiting deliveries that are read, as many as the summary counts.
const MAX_SAMPLED: i64 = 10_000;
/// The most users and groups in a result.
const MAX_HOLDERS: usize = 1000;
/// The most members that are compared with their groups, small groups first.
const MAX_COMPARED_MEMBERS: i32 = 50_000;
/// A schema, table or column does not exist, or the role may not read it.
const UNREADABLE_CODES: &[&str] = &["3F000", "42P01", "42703", "42501"];

/// The delivery that stands for the overdue changes of one subject.
#[derive(Debug, sqlx::FromRow)]
pub(crate) struct OverdueChange {
    pub(crate) delivery: Uuid,
    pub(crate) destination: Uuid,
    pub(crate) subject: Uuid,
    pub(crate) is_group: bool,
    /// The host's id, if the subject was removed.
    pub(crate) external_id: Option<String>,
    pub(crate) created_at: DateTime<Utc>,
    pub(crate) has_failed: bool,
    pub(crate) error: Option<String>,
    /// Postrider's own tables decide about the subject.
    pub(crate) is_in_own_tables: bool,
    /// The error says that access may remain.
    is_about_access: bool,
    /// It has failed, or one of its attempts has.
    has_fault: bool,
    /// No attempt has read one of the subject's changes.
    is_unread: bool,
    is_sample_full: bool,
    #[sqlx(skip)]
    pub(crate) link: NotedAccess,
}

/// The notes of attempts about a subject.
#[derive(Debug, Default, sqlx::FromRow)]
pub(crate) struct NotedAccess {
    pub(crate) remote_id: Option<String>,
    /// The subject has a link, or a POST may have created it.
    may_exist: bool,
    /// The host has disabled or removed the subject itself.
    is_revoked: bool,
    /// The remote ids of the members who have left.
    leavers: Vec<String>,
    member_count: i32,
    /// Row security is on, and an account that it hides would look deleted.
    may_hide_rows: bool,
}

/// A user, or the former members of a group, whose access has not been seen to end.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, sqlx::FromRow)]
pub(crate) struct AccessHolder {
    /// It is unknown whether the change takes access away. These sort last.
    #[sqlx(default)]
    pub(crate) is_suspicion: bool,
    /// The index in [`AccessHolders::changes`].
    #[sqlx(try_from = "i32")]
    pub(crate) change: usize,
    /// The remote id of a former member. `None` stands for the subject itself.
    pub(crate) member: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct AccessHolders {
    pub(crate) changes: Vec<OverdueChange>,
    pub(crate) holders: Vec<AccessHolder>,
    /// There may be more.
    pub(crate) is_truncated: bool,
}

/// Reads the holders at all destinations, or at `owner`. Call it outside a transaction, because it ignores some errors.
pub(crate) async fn find_access_holders(
    connection: &mut PgConnection,
    owner: Option<&str>,
) -> Result<AccessHolders, sqlx::Error> {
    let mut changes = read_overdue_changes(connection, owner).await?;
    if changes.is_empty() {
        return Ok(AccessHolders::default());
    }

    let links = if_readable(read_noted_access(connection, &changes).await)?;
    let has_links = links.is_some();
    changes.iter_mut().zip(links.into_iter().flatten()).for_each(|(change, link)| change.link = link);

    let mut compared = if has_links { choose_comparable(&changes) } else { BTreeSet::new() };
    let revoked = if_readable(compare_with_own_tables(connection, &changes, &compared).await)?;
    if revoked.is_none() {
        compared.clear();
    }

    // Nothing shows that the destination has a subject that was never sent.
    let weigh = |holder: AccessHolder| {
        let change = &changes[holder.change];
        AccessHolder { is_suspicion: !change.link.may_exist && !change.is_about_access, ..holder }
    };
    let mut holders = BTreeSet::from_iter(revoked.into_iter().flatten().map(weigh));
    for (index, change @ OverdueChange { link, .. }) in changes.iter().enumerate() {
        let holder = |is_suspicion, member| AccessHolder { is_suspicion, change: index, member };
        holders.extend(link.leavers.iter().map(|id| holder(false, Some(id.clone()))));

        // A group whose link is in doubt cannot be read, and a restore may have brought former members back.
        let has_unknown_members = change.is_group && change.error.as_deref() == Some(UNPROVEN_LINK.name());
        let is_unjudged = link.may_exist && change.is_unread && !compared.contains(&index);

        // The deletion of a resource without a link leaves no note.
        if link.is_revoked || (link.remote_id.is_none() && change.is_about_access) {
            holders.insert(holder(false, None));
        } else if !has_links || has_unknown_members || is_unjudged {
            holders.insert(holder(true, None));
        }
    }

    let is_truncated = holders.len() > MAX_HOLDERS || changes[0].is_sample_full;
    Ok(AccessHolders { changes, holders: holders.into_iter().take(MAX_HOLDERS).collect(), is_truncated })
}

pub(crate) fn if_readable<T>(result: Result<T, sqlx::Error>) -> Result<Option<T>, sqlx::Error> {
    match result {
        Err(error) if has_code(&error, UNREADABLE_CODES) => Ok(None),
        result => result.map(Some),
    }
}

/// The indexes of the changes that Postrider's own tables can judge. The destination may have a subject that was never
/// sent, but only a failed search for it is worth a warning.
fn choose_comparable(changes: &[OverdueChange]) -> BTreeSet<usize> {
    let is_comparable = |OverdueChange { is_in_own_tables, has_fault, link, .. }: &OverdueChange| {
        *is_in_own_tables && !link.may_hide_rows && (link.may_exist || *has_fault)
    };
    let mut indexes = Vec::from_iter((0..changes.len()).filter(|index| is_comparable(&changes[*index])));
    indexes.sort_by_key(|index| changes[*index].link.member_count);

    let mut members = 0;
    let is_within_limit = |index: &usize| {
        members += changes[*index].link.member_count;
        members <= MAX_COMPARED_MEMBERS
    };
    indexes.into_iter().take_while(is_within_limit).collect()
}

/// The errors with which an attempt may end before it has read its subject.
pub(super) fn errors_before_reading() -> Vec<&'static str> {
    let own_faults = KindRow::all().filter(|row| row.at_fault == AtFault::Service).map(|row| row.kind.name());
    own_faults.chain([EARLIER_EVENT.name(), "refused_destination", ""]).collect()
}

macro_rules! sampled_columns {
    () => {
        "id, owner, subject, status, created_at, last_error, payload, metadata, history, is_about_access, has_fault"
    };
}

/// Samples the failures, and both ends of the line, because a leaver may come before or after a bulk change.
///
/// In the statement, `$1` is the owner and `$2` limits each status. `$3` has the errors about access, and `$4` those
/// with which an attempt may end before it has read the subject. `$5` is the mark of a host's directory.
async fn read_overdue_changes(
    connection: &mut PgConnection,
    owner: Option<&str>,
) -> Result<Vec<OverdueChange>, sqlx::Error> {
    sqlx::query_as(concat!(
        "with unfinished as not materialized (
             select d.id, d.owner, d.subject, d.status, d.status_since, d.created_at, d.last_error, d.payload, d.metadata,
                    d.history, (d.last_error = any ($3)) is true as is_about_access,
                    d.status = 'failed' or d.attempt > (d.claim_token is not null)::integer as has_fault
               from postrider.deliveries d
              where d.channel = 'scim' and ($1::text is null or d.owner = $1)),
         sampled as (
             select ", sampled_columns!(), ",
                    -- Two minutes are longer than a revocation waits for a destination's reads.
                    d.has_fault or d.created_at < statement_timestamp() - interval '2 min'
                    or d.owner in (select h.owner from postrider.delivery_holds h where h.channel = 'scim')
                    or exists (select from postrider.channels c where c.name = 'scim' and c.held_since is not null)
                        as is_overdue
               from ((select ", sampled_columns!(), " from unfinished
                       where status = 'failed' order by is_about_access desc, status_since desc limit $2)
                      union all
                     (select ", sampled_columns!(), " from unfinished
                       where status = 'pending' order by status_since limit $2 / 2)
                      union all
                     (select ", sampled_columns!(), " from unfinished
                       where status = 'pending' order by status_since desc limit $2 / 2)) d)
         select d.id as delivery, d.owner::uuid as destination, d.subject::uuid, d.created_at, d.last_error as error,
                d.status = 'failed' as has_failed, d.is_about_access, d.has_fault, d.is_unread, d.external_id,
                (d.payload #>> '{subject,kind}' = 'group') is true as is_group,
                (d.metadata @> $5) is not true
                and not exists (select from postrider.channels c where c.name = 'scim' and 'host' = any (c.served_from))
                    as is_in_own_tables,
                exists (select from sampled s group by s.status having count(distinct s.id) >= $2 and bool_or(s.is_overdue))
                    as is_sample_full
           from (select distinct on (d.owner, d.subject) ", sampled_columns!(), ", d.is_overdue,
                        max(d.payload ->> 'external_id') over same_subject as external_id,
                        bool_or(not exists (select from unnest(d.history) as h (entry)
                                             where ", attempt_field!("h.entry", error), " <> all ($4)))
                            over same_subject as is_unread
                   from sampled d
                  where exists (select from sampled s where s.is_overdue)
                 window same_subject as (partition by d.owner, d.subject)
                  -- A change that is on its way will replace a failure, unless that is known to leave access.
                  order by d.owner, d.subject, d.status = 'failed' and d.is_about_access desc, d.status = 'pending' desc,
                           d.is_overdue desc, d.id) d
          -- A test message is about no account. One regular expression for a UUID would double the statement's time.
          where d.is_overdue and d.owner like $6 and d.subject like $6 and d.owner || d.subject !~ '[^0-9a-f-]'"
    ))
    .bind(owner)
    .bind(MAX_SAMPLED)
    .bind([ACCESS_REMAINS.name(), UNCONFIRMED_DELETION.name()])
    .bind(errors_before_reading())
    .bind(host_directory_mark())
    .bind("________-____-____-____-____________")
    .persistent(false)
    .fetch_all(connection)
    .await
}

/// One row for each of `changes`, in their order.
async fn read_noted_access(
    connection: &mut PgConnection,
    changes: &[OverdueChange],
) -> Result<Vec<NotedAccess>, sqlx::Error> {
    sqlx::query_as(
        "select l.remote_id, l.subject is not null or c.subject is not null as may_exist,
                (c.keeps_access and l.subject is null or l.keeps_access <> '{}' and not target.is_members) is true as is_revoked,
                case when target.is_members then l.keeps_access[:$3] else '{}' end as leavers,
                coalesce(cardinality(l.members), 0) as member_count,
                (select row_security_active('postrider_identity.accounts')
                        or row_security_active('postrider_identity.groups')
                        or row_security_active('postrider_identity.group_members')) as may_hide_rows
           from unnest($1::uuid[], $2::uuid[]) with ordinality as s (destination, subject, place)
           left join postrider_identity.scim_links l on l.destination_id = s.destination and l.subject = s.subject
           left join postrider_identity.scim_creations c on c.destination_id = s.destination and c.subject = s.subject
          cross join lateral (select l.kind = 'group' and (l.revocation -> 'is_deletion' = 'true') is not true)
                     as target (is_members)
          order by s.place",
    )
    .bind(Vec::from_iter(changes.iter().map(|change| change.destination)))
    .bind(Vec::from_iter(changes.iter().map(|change| change.subject)))
    .bind(MAX_HOLDERS as i32 + 1)
    .persistent(false)
    .fetch_all(connection)
    .await
}

/// The access that Postrider's own tables no longer give. In the statement, `content ->> $4 = $5` means that the user
/// is known to be inactive at the destination.
async fn compare_with_own_tables(
    connection: &mut PgConnection,
    changes: &[OverdueChange],
    indexes: &BTreeSet<usize>,
) -> Result<Vec<AccessHolder>, sqlx::Error> {
    sqlx::query_as(concat!(
        "with judged as materialized (
             select s.change, s.destination, s.subject, l.members || l.doubted_members as members, scope.is_excluded,
                    not exists (select from postrider_identity.groups g where g.id = s.subject)
                    and not exists (select from postrider_identity.accounts a
                                     where a.id = s.subject
                                       and (a.state = 'active' and not scope.is_excluded
                                            or l.content ->> $4 = $5 and not l.doubted_attributes && array[$4, '*', 'id']))
                        as is_revoked
               from unnest($1::integer[], $2::uuid[], $3::uuid[]) as s (change, destination, subject)
               left join postrider_identity.scim_links l on l.destination_id = s.destination and l.subject = s.subject
              cross join lateral (
                    select exists (select from postrider_identity.scim_destinations d
                                    where d.id = s.destination and d.is_assigned)
                           and not exists (",
        assigned_groups_sql!("s.destination"),
        " and assigned.group_id = any (s.subject || array(
                                   select m.group_id from postrider_identity.group_members m where m.account_id = s.subject)))
                    offset 0) as scope (is_excluded))
         select s.change, null as member from judged s where s.is_revoked
          union
         select s.change, u.remote_id
           from judged s
          cross join unnest(s.members) as sent (remote_id)
          -- Planner hint: `offset 0` makes these two a look-up for each member. As a join, the first may leave the
          -- destination out of its index condition, and then reads the whole index for each member.
          cross join lateral (select u.subject, u.remote_id from postrider_identity.scim_links u
                               where u.destination_id = s.destination and u.remote_id = sent.remote_id and u.kind = 'user'
                              offset 0) u
          where not s.is_revoked
            and not exists (select from postrider_identity.group_members m
                             where m.group_id = s.subject and m.account_id = u.subject and not s.is_excluded
                            offset 0)
          order by 1, 2
          limit $6 + 1"
    ))
    .bind(Vec::from_iter(indexes.iter().map(|index| *index as i32)))
    .bind(Vec::from_iter(indexes.iter().map(|index| changes[*index].destination)))
    .bind(Vec::from_iter(indexes.iter().map(|index| changes[*index].subject)))
    .bind(ACTIVE_ATTRIBUTE)
    .bind(digest_of(&Value::Bool(false)))
    .bind(MAX_HOLDERS as i64)
    .persistent(false)
    .fetch_all(connection)
    .await
}
