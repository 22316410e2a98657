//! Records deliveries for the users who have joined or left an assigned group.

use std::time::Duration;

use postrider_actors::{Outcome, QueueError, Reason};
use sqlx::{Connection, PgConnection};
use tokio::time::Instant;
use uuid::Uuid;

use super::assigned_groups_sql;
use crate::channels::scim::group_refresh::record_sync_deliveries;
use crate::channels::scim::subject::Subject;
use crate::identity::directory::ids::{AccountId, DestinationId};
use crate::model::directory::DirectoryTables;
use crate::model::error_kinds::APPLYING_GROUPS;
use crate::model::sqlstate::is_lock_timeout;
use crate::queue::Reads;
use crate::receivers::third_party::BEGIN_SQL;

/// The most users that one attempt looks for.
const MAX_CHANGED_MEMBERS: usize = 10_000;
/// The most ordering keys that one transaction locks. A login of one of these users waits for its commit.
const BATCH_SIZE: usize = 200;
/// An attempt begins no further batch after this time, and the next one goes on.
const RECORDING_TIME: Duration = Duration::from_secs(2);
const DEFERRAL_DELAY: Duration = Duration::from_millis(500);

/// The outcome of an attempt that has left some deliveries for the next one to record.
pub(in crate::channels::scim) fn defer_unfinished() -> Outcome {
    Outcome::Deferred { reason: Reason::declared(&APPLYING_GROUPS), wait: DEFERRAL_DELAY }
}

/// Records the deliveries that an attempt has found necessary, without holding up a host.
pub(in crate::channels::scim) struct FollowUpRecorder<'a> {
    reads: &'a Reads,
    destination: DestinationId,
    tables: DirectoryTables,
    deadline: Instant,
}

impl<'a> FollowUpRecorder<'a> {
    pub(in crate::channels::scim) fn new(
        reads: &'a Reads,
        destination: DestinationId,
        tables: DirectoryTables,
    ) -> Self {
        Self { reads, destination, tables, deadline: Instant::now() + RECORDING_TIME }
    }

    pub(super) fn with_new_deadline(&self) -> Self {
        Self::new(self.reads, self.destination, self.tables)
    }

    pub(super) fn has_time(&self) -> bool {
        Instant::now() < self.deadline
    }

    /// Records a delivery for each user whose membership in `group` no attempt has seen. Returns false if some are
    /// left.
    pub(in crate::channels::scim) async fn record_changed_members(&self, group: Uuid) -> Result<bool, QueueError> {
        let finding = async |connection: &mut _| find_changed_members(connection, self.destination, group).await;
        let (changed, is_removed) = self.reads.with_own_statements(finding).await?;

        let users = Vec::from_iter(changed.into_iter().map(Subject::User));
        let is_done = self.record(&users).await? && users.len() < MAX_CHANGED_MEMBERS;
        if is_done && is_removed {
            let deleting =
                async |connection: &mut _| delete_ended_assignment(connection, self.destination, group).await;
            self.reads.with_own_statements(deleting).await?;
        }
        Ok(is_done)
    }

    /// Returns false if some of `subjects` are left, for lack of time or because a host has locked them.
    pub(super) async fn record(&self, subjects: &[Subject]) -> Result<bool, QueueError> {
        let mut is_done = true;
        for (index, batch) in subjects.chunks(BATCH_SIZE).enumerate() {
            // However slow the database is, each call records something.
            if index > 0 && !self.has_time() {
                return Ok(false);
            }
            if self.try_record(batch).await? {
                continue;
            }

            // A host's open transaction about one person holds up no other.
            for subject in batch {
                is_done &= self.has_time() && self.try_record(&[*subject]).await?;
            }
        }
        Ok(is_done)
    }

    /// Gives way if a host has one of the keys, because that host may need another of them next.
    async fn try_record(&self, subjects: &[Subject]) -> Result<bool, QueueError> {
        let recording = self.reads.with_connection(async |connection| {
            let mut transaction = connection.begin_with(BEGIN_SQL).await?;
            match record_sync_deliveries(&mut transaction, self.destination, subjects.to_vec(), self.tables).await {
                Ok(()) => transaction.commit().await.map(|()| true),
                Err(error) if is_lock_timeout(&error) => transaction.rollback().await.map(|()| false),
                Err(error) => Err(error),
            }
        });
        recording.await
    }
}

/// The users whose membership differs from the seen one, leavers first, unless a delivery for them is due soon. Also
/// returns whether the destination has the assignment of a group that the host has removed.
async fn find_changed_members(
    connection: &mut PgConnection,
    destination: DestinationId,
    group: Uuid,
) -> Result<(Vec<AccountId>, bool), sqlx::Error> {
    let find = sqlx::query_as(concat!(
        "with state as (select $2 in (",
        assigned_groups_sql!("$1"),
        ") as is_assigned),
         present as materialized (
             select m.account_id from postrider_identity.group_members m
              where m.group_id = $2 and (select is_assigned from state)),
         seen as materialized (
             select m.account_id from postrider_identity.scim_seen_members m
              where m.destination_id = $1 and m.group_id = $2)
         select array(select changed.account_id
                        from ((table seen except table present) union all (table present except table seen)) changed
                       -- Planner hint: `offset 0` makes this a look-up for each user.
                       where not exists (select from postrider.deliveries d
                                          where d.channel = 'scim' and d.owner = $1::text and d.status = 'pending'
                                            and d.subject = changed.account_id::text and d.claim_token is null
                                            and (d.due_at <= statement_timestamp() + interval '30 s') is true
                                         offset 0)
                       limit $3),
                not (select is_assigned from state)
                and exists (select from postrider_identity.scim_assignments a
                             where a.destination_id = $1 and a.group_id = $2)"
    ));
    find.bind(destination).bind(group).bind(MAX_CHANGED_MEMBERS as i64).persistent(false).fetch_one(connection).await
}

/// An operator may have assigned a new group with this id meanwhile, and that assignment stays.
async fn delete_ended_assignment(
    connection: &mut PgConnection,
    destination: DestinationId,
    group: Uuid,
) -> Result<(), sqlx::Error> {
    let delete = sqlx::query(
        "delete from postrider_identity.scim_assignments a
          where a.destination_id = $1 and a.group_id = $2
            and a.group_created_at is distinct from (select g.created_at from postrider_identity.groups g where g.id = $2)",
    );
    delete.bind(destination).bind(group).execute(connection).await.map(drop)
}
