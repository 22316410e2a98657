//! Sets the groups of a destination.

use std::collections::BTreeSet;

use serde_json::Value;
use sqlx::PgConnection;
use uuid::Uuid;

use super::review::record_review;
use super::{assigned_groups_sql, is_assigned, read_groups};
use crate::channels::scim::content::{ACTIVE_ATTRIBUTE, digest_of};
use crate::channels::scim::destinations::lock_destinations;
use crate::channels::scim::links::has_links;
use crate::channels::scim::other_directory::has_host_directory;
use crate::channels::scim::receivers::DestinationSettings;
use crate::identity::directory::ids::DestinationId;
use crate::queue::pooler::statement;
use crate::receivers::{AccessChange, ReceiverError};

/// The subjects that a destination should get.
pub(in crate::channels::scim) enum Assignment {
    Everyone,
    /// The ids of the groups, and the host's id of each.
    Groups(Vec<Uuid>, Vec<String>),
}

impl Assignment {
    /// Checks the groups of `settings`. Returns `None` if those name no assignment.
    ///
    /// Call it before the table of destinations is locked, because logins wait during that lock.
    pub(in crate::channels::scim) async fn prepare(
        transaction: &mut PgConnection,
        settings: &DestinationSettings,
    ) -> Result<Option<Self>, ReceiverError> {
        match (&settings.groups, settings.everyone) {
            (None, false) => Ok(None),
            (None, true) => Ok(Some(Self::Everyone)),
            (Some(_), true) => Err(invalid_groups("a destination gets either these groups or everyone")),
            (Some(groups), false) => {
                check_senders(transaction).await?;
                find_groups(transaction, groups).await.map(Some)
            }
        }
    }

    /// Assigns a destination that the caller has just added. Like any new one, it gets what exists from a sync.
    pub(in crate::channels::scim) async fn store(
        &self,
        transaction: &mut PgConnection,
        id: DestinationId,
    ) -> Result<(), sqlx::Error> {
        let (groups, external_ids) = self.groups().unwrap_or_default();
        let store = statement::query(
            "with dropped as (
                 delete from postrider_identity.scim_assignments a where a.destination_id = $1 and a.group_id <> all ($2)),
             added as (
                 insert into postrider_identity.scim_assignments (destination_id, group_id, group_created_at, group_external_id)
                 select $1, g.id, g.created_at, named.external_id
                   from unnest($2::uuid[], $3::text[]) as named (id, external_id)
                   join postrider_identity.groups g on g.id = named.id
                     on conflict (destination_id, group_id) do update set group_created_at = excluded.group_created_at)
             update postrider_identity.scim_destinations d set is_assigned = $4 where d.id = $1",
        );
        let store = store.bind(id).bind(groups).bind(external_ids).bind(self.groups().is_some());
        store.execute(transaction).await.map(drop)
    }

    /// Replaces the assignment of an existing destination, unless that changes more access than is `confirmed`.
    pub(in crate::channels::scim) async fn replace(
        &self,
        transaction: &mut PgConnection,
        (id, base_url): (DestinationId, &str),
        confirmed: AccessChange,
    ) -> Result<(), ReceiverError> {
        let present = read_groups(transaction, id).await?.map(BTreeSet::from_iter);
        if present == self.groups().map(|(_, external_ids)| BTreeSet::from_iter(external_ids.to_vec())) {
            return Ok(());
        }

        if self.groups().is_none() || has_links(transaction, id).await? {
            let change = self.count_change(transaction, id).await?;
            if change.added > confirmed.added || change.disabled > confirmed.disabled {
                return Err(ReceiverError::Unconfirmed(change));
            }
        }

        lock_destinations(transaction).await?;
        self.store(transaction, id).await?;
        Ok(record_review(transaction, id, base_url).await?)
    }

    fn groups(&self) -> Option<(&[Uuid], &[String])> {
        match self {
            Self::Everyone => None,
            Self::Groups(ids, external_ids) => Some((ids, external_ids)),
        }
    }

    /// Counts the active people who gain access, and those who have it at the destination and lose it.
    ///
    /// `$2` says whether the destination is assigned now, and `$3` has its new groups, or null for everyone.
    /// `content ->> $4 = $5` means that a user is known to be disabled there.
    async fn count_change(
        &self,
        connection: &mut PgConnection,
        id: DestinationId,
    ) -> Result<AccessChange, sqlx::Error> {
        let was_assigned = is_assigned(connection, id).await?;
        let count = statement::query_as(concat!(
            "with before as materialized (
                 select m.account_id from postrider_identity.group_members m where m.group_id in (",
            assigned_groups_sql!("$1"),
            ")),
             after as materialized (select m.account_id from postrider_identity.group_members m where m.group_id = any ($3))
             select (select count(*)
                       from (select a.id from postrider_identity.accounts a where $3 is null
                              union all table after
                             except table before) gaining
                       join postrider_identity.accounts a on a.id = gaining.id
                      where $2 and a.state = 'active'),
                    (select count(*)
                       from (select l.subject from postrider_identity.scim_links l
                              where l.destination_id = $1 and l.kind = 'user' and (l.content ->> $4 = $5) is not true
                             except table after) losing
                      where $3 is not null)"
        ));
        let count = count.bind(id).bind(was_assigned).bind(self.groups().map(|(ids, _)| ids));
        let count = count.bind(ACTIVE_ATTRIBUTE).bind(digest_of(&Value::Bool(false))).persistent(false);
        let (added, disabled): (i64, i64) = count.fetch_one(connection).await?;
        Ok(AccessChange::new(added.unsigned_abs(), disabled.unsigned_abs()))
    }
}

fn invalid_groups(why: impl Into<String>) -> ReceiverError {
    ReceiverError::Invalid { setting: "groups", why: why.into() }
}

/// An empty list is refused, because its caller may mean nobody as well as everyone.
async fn find_groups(connection: &mut PgConnection, external_ids: &[String]) -> Result<Assignment, ReceiverError> {
    if external_ids.is_empty() {
        return Err(invalid_groups("name at least one group, or choose everyone"));
    }

    // As for `put_member`, the id of a group that Rust has created is its UUID.
    let find = statement::query_as(
        "select named.id, g.id
           from (select distinct unnest($1::text[]) as id) named
           left join lateral (
                select g.id from postrider_identity.groups g
                 where g.id in (postrider.group_id(named.id), postrider.account_id(named.id))
                   and coalesce(g.external_id, g.id::text) = named.id
                 limit 1) g on true
          order by 1",
    );
    let found: Vec<(String, Option<Uuid>)> = find.bind(external_ids).fetch_all(connection).await?;

    let mut groups = (Vec::new(), Vec::new());
    for (external_id, id) in found {
        let unknown = || format!("there is no group with the id {external_id:?}; pass the id that put_group has got");
        groups.extend([(id.ok_or_else(|| invalid_groups(unknown()))?, external_id)]);
    }
    let (ids, external_ids) = groups;
    Ok(Assignment::Groups(ids, external_ids))
}

/// Refuses an assignment that a sender would not obey.
async fn check_senders(connection: &mut PgConnection) -> Result<(), ReceiverError> {
    if has_host_directory(connection).await? {
        return Err(ReceiverError::refused_with_hint(
            "a service provisions from its own directory, so Postrider has no groups to assign",
            "let that directory return None for the accounts that a destination must not get",
        ));
    }
    Ok(())
}
