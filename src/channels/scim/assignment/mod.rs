//! A destination that is *assigned* groups gets only those and their members. Every other subject is *excluded* there.
//! An excluded user is disabled and an excluded group is emptied, and neither is changed afterwards. If the destination
//! does not have the subject, no request names it.
//!
//! A host that changes a membership records only the group's delivery, so that it locks no person. The attempts work
//! out who gains or loses access:
//!
//! - A user's attempt first [stores](standing) the assigned groups in which it finds her.
//! - A group's attempt compares its members with those rows, and [records](members) a delivery for each who differs.
//! - A [change] of the assignment records a [review], which goes through all subjects.
//!
//! So a user's attempt always follows the last change of her memberships, in whichever order the groups are sent.

pub(super) mod change;
pub(super) mod members;
pub(super) mod review;
pub(super) mod standing;

use sqlx::PgConnection;
use uuid::Uuid;

use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;
use crate::queue::pooler::statement;
use crate::receivers::can_read_tables;

/// Selects the ids of the groups that are assigned to `$destination`, and still exist.
macro_rules! assigned_groups_sql {
    ($destination:literal) => {
        concat!(
            "select assigned.group_id from postrider_identity.scim_assignments assigned
              where assigned.destination_id = ",
            $destination,
            " and assigned.group_created_at
                    = (select g.created_at from postrider_identity.groups g where g.id = assigned.group_id)"
        )
    };
}
pub(super) use assigned_groups_sql;

pub(super) async fn is_assigned(connection: &mut PgConnection, id: DestinationId) -> Result<bool, sqlx::Error> {
    let read = "select exists (select from postrider_identity.scim_destinations d where d.id = $1 and d.is_assigned)";
    statement::query_scalar(read).bind(id).fetch_one(connection).await
}

/// The host's ids of a destination's groups, sorted. `None` if it gets everyone.
pub(super) async fn read_groups(
    connection: &mut PgConnection,
    id: DestinationId,
) -> Result<Option<Vec<String>>, sqlx::Error> {
    if !is_assigned(connection, id).await? {
        return Ok(None);
    }
    let read = sqlx::query_scalar(concat!(
        "select a.group_external_id from postrider_identity.scim_assignments a
          where a.destination_id = $1 and a.group_id in (",
        assigned_groups_sql!("$1"),
        ") order by 1"
    ));
    read.bind(id).persistent(false).fetch_all(connection).await.map(Some)
}

/// Up to `limit` groups of an assigned destination, ordered by id and starting after `after`.
pub(super) async fn list_groups(
    connection: &mut PgConnection,
    destination: DestinationId,
    after: Uuid,
    limit: u32,
) -> Result<Vec<Subject>, sqlx::Error> {
    let list =
        sqlx::query_scalar(concat!(assigned_groups_sql!("$1"), " and assigned.group_id > $2 order by 1 limit $3"));
    let groups = list.bind(destination).bind(after).bind(i64::from(limit)).persistent(false).fetch_all(connection);
    Ok(groups.await?.into_iter().map(Subject::Group).collect())
}

/// Like [`list_groups`], for the members of those groups.
pub(super) async fn list_members(
    connection: &mut PgConnection,
    destination: DestinationId,
    after: Uuid,
    limit: u32,
) -> Result<Vec<Subject>, sqlx::Error> {
    let list = sqlx::query_scalar(concat!(
        "select distinct m.account_id from (",
        assigned_groups_sql!("$1"),
        ") a
          cross join lateral (select m.account_id from postrider_identity.group_members m
                               where m.group_id = a.group_id and m.account_id > $2 order by m.account_id limit $3) m
          order by 1
          limit $3"
    ));
    let accounts = list.bind(destination).bind(after).bind(i64::from(limit)).persistent(false).fetch_all(connection);
    Ok(accounts.await?.into_iter().map(Subject::User).collect())
}

/// An assigned destination that needs an operator's attention.
#[derive(Debug, sqlx::FromRow)]
pub(crate) struct AssignmentProblem {
    pub(crate) name: String,
    /// The host has removed all its groups, so it gets nobody.
    pub(crate) has_no_groups: bool,
    /// The [review] has failed, or has waited for two minutes. No delivery names the people who must be disabled.
    pub(crate) has_overdue_review: bool,
}

/// Reads the problems of all destinations, or of `owner`.
pub(crate) async fn find_problems(
    connection: &mut PgConnection,
    owner: Option<&str>,
) -> Result<Vec<AssignmentProblem>, sqlx::Error> {
    let tables = ["groups", "scim_assignments", "scim_destinations"];
    if can_read_tables(connection, "postrider_identity", &tables).await? != Some(true) {
        return Ok(Vec::new());
    }
    let read = sqlx::query_as(concat!(
        "select d.name, d.has_no_groups, d.has_overdue_review
           from (select d.name, not exists (",
        assigned_groups_sql!("d.id"),
        ") as has_no_groups,
                        -- Planner hint: `offset 0` makes this a look-up for each destination.
                        exists (select from postrider.deliveries r
                                 where r.channel = 'scim' and r.owner = d.id::text and r.subject = $2
                                   and r.status in ('pending', 'failed')
                                   and (r.status = 'failed' or r.created_at < statement_timestamp() - interval '2 min')
                                offset 0) as has_overdue_review
                   from postrider_identity.scim_destinations d
                  where d.is_assigned and ($1::text is null or d.id::text = $1)
                 offset 0) d
          where d.has_no_groups or d.has_overdue_review
          order by d.name"
    ));
    read.bind(owner).bind(review::REVIEW_SUBJECT).persistent(false).fetch_all(connection).await
}
