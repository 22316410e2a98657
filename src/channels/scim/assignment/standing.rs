//! Decides whether an assigned destination gets a subject.

use std::collections::{HashMap, HashSet};

use sqlx::PgConnection;
use uuid::Uuid;

use super::{assigned_groups_sql, is_assigned};
use crate::channels::scim::subject_state::DesiredAndLink;
use crate::identity::directory::ids::DestinationId;

/// A subject's relation to an assigned destination.
#[derive(Debug, Clone, Copy, Default, sqlx::FromRow)]
pub(in crate::channels::scim) struct Standing {
    subject: Uuid,
    /// It is an assigned group, or a member of one.
    pub(in crate::channels::scim) is_included: bool,
    /// The destination may have it although it has no link, as after a POST without an answer.
    pub(in crate::channels::scim) may_exist_unlinked: bool,
    /// The user's groups differ from her rows in `scim_seen_members`.
    pub(in crate::channels::scim) has_unseen_change: bool,
}

impl Standing {
    /// Takes from the wanted state what the destination must not get.
    pub(in crate::channels::scim) fn restrict(self, (wanted, link): &mut DesiredAndLink) {
        if !self.is_included {
            let may_exist = link.is_some() || self.may_exist_unlinked;
            *wanted = wanted.take().filter(|_| may_exist).map(|wanted| wanted.into_excluded());
        }
    }
}

/// Read this after the wanted state. A change that commits together with an exclusion is then never sent.
pub(in crate::channels::scim) async fn read_standings(
    connection: &mut PgConnection,
    destination: DestinationId,
    subjects: &[Uuid],
) -> Result<HashMap<Uuid, Standing>, sqlx::Error> {
    let read = sqlx::query_as(concat!(
        "with assigned as materialized (",
        assigned_groups_sql!("$1"),
        ")
         select s.subject, s.present <> '{}' or s.subject in (table assigned) as is_included,
                s.present <> s.seen as has_unseen_change,
                exists (select from postrider_identity.scim_creations c
                         where c.destination_id = $1 and c.subject = s.subject offset 0) as may_exist_unlinked
           from (select s.subject,
                        -- Planner hint: `offset 0` reads the groups of the account, and never the members of a group.
                        array(select m.group_id
                                from (select m.group_id from postrider_identity.group_members m
                                       where m.account_id = s.subject offset 0) m
                               where m.group_id in (table assigned) order by 1) as present,
                        array(select m.group_id
                                from (select m.destination_id, m.group_id from postrider_identity.scim_seen_members m
                                       where m.account_id = s.subject offset 0) m
                               where m.destination_id = $1 order by 1) as seen
                   from unnest($2::uuid[]) as s (subject)
                 offset 0) s"
    ));
    let standings: Vec<Standing> =
        read.bind(destination).bind(subjects).persistent(false).fetch_all(connection).await?;
    Ok(standings.into_iter().map(|standing| (standing.subject, standing)).collect())
}

/// Those of `subjects` whose assigned groups have changed since their last attempt.
pub(in crate::channels::scim) async fn find_unseen_changes(
    connection: &mut PgConnection,
    destination: DestinationId,
    subjects: Vec<Uuid>,
) -> Result<HashSet<Uuid>, sqlx::Error> {
    if subjects.is_empty() || !is_assigned(connection, destination).await? {
        return Ok(HashSet::new());
    }
    let standings = read_standings(connection, destination, &subjects).await?.into_values();
    Ok(standings.filter(|standing| standing.has_unseen_change).map(|standing| standing.subject).collect())
}

/// Stores the assigned groups that `account` is in.
///
/// A group's attempt may miss these rows if a membership changes meanwhile. So the caller reads the standing again, and
/// sends nothing until that has no unseen change.
pub(in crate::channels::scim) async fn store_seen_groups(
    connection: &mut PgConnection,
    destination: DestinationId,
    account: Uuid,
) -> Result<(), sqlx::Error> {
    let store = sqlx::query(concat!(
        "with present as materialized (
             select m.group_id
               from (select m.group_id from postrider_identity.group_members m where m.account_id = $2 offset 0) m
              where m.group_id in (",
        assigned_groups_sql!("$1"),
        ")),
         joined as (
             insert into postrider_identity.scim_seen_members (destination_id, group_id, account_id)
             select $1, p.group_id, $2 from present p
                 on conflict do nothing)
         delete from postrider_identity.scim_seen_members m
          -- Planner hint: `is true` rules out the index that begins with the destination.
          where m.account_id = $2 and (m.destination_id = $1) is true and m.group_id not in (table present)"
    ));
    store.bind(destination).bind(account).persistent(false).execute(connection).await.map(drop)
}
