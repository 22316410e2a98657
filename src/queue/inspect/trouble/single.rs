//! Reads why single deliveries are in trouble, by the same rule that the counts use.

use std::collections::HashMap;

use sqlx::PgConnection;
use uuid::Uuid;

use super::errors::{Among, last_faults, with_errors};
use super::late::{Due, Obstacles};
use super::rule::{Scene, head_of_key, is_head, is_held, last_attempt, late_since, pacing, trouble};
use crate::model::diagnosis::{Diagnosis, Fault, Situation};
use crate::model::hold::HoldKind;
use crate::queue::sql::{cause, was_asked_to_wait, was_cancelled_by_postrider};

#[derive(sqlx::FromRow)]
struct Row {
    id: Uuid,
    #[sqlx(flatten)]
    due: Due,
    /// A status other than `pending`, a trouble, or the step that a delivery without trouble has reached.
    state: String,
    /// The delivery's own fault, or the fault of the head that blocks its key.
    #[sqlx(flatten)]
    fault: Fault,
    head_has_failed: Option<bool>,
    hold_kind: Option<HoldKind>,
    held_by: Option<String>,
}

/// Says why each of `ids` waits or has ended. Ids that do not exist are left out.
///
/// # Errors
/// The database failed.
pub async fn diagnose(connection: &mut PgConnection, ids: &[Uuid]) -> Result<HashMap<Uuid, Diagnosis>, sqlx::Error> {
    let scene = Scene::read(&mut *connection).await?;
    let rows = scene.query(concat!(
        "select w.id, w.channel, w.owner, w.pacing, head.has_failed as head_has_failed,
                case when head.has_failed is not null then 'blocked' else w.state end as state,
                coalesce(head.error, w.error, '') as error, case when head.error is null then w.cause else head.cause end as cause,
                c.errors ->> coalesce(head.error, w.error) as meaning,
                h.kind as hold_kind, coalesce(h.held_by, c.held_by) as held_by
           from (select d.id, d.channel, d.owner, d.ordering_key, d.last_error as error, ", cause!(), " as cause,
                        ", is_head!(), " as is_head, case when d.status = 'pending' then ", pacing!(), " end as pacing,
                        case when d.status = 'cancelled' and ", was_cancelled_by_postrider!(), " then 'ended'
                             when d.status <> 'pending' then d.status
                             -- Only the write of its cancel is postponed: no claim takes it any more.
                             when d.claim_token is null and exists (select from postrider.postponed_cancels p where p.delivery = d.id)
                             then 'replaced'
                             else coalesce(", trouble!(), ",
                                  case when not ", is_head!(), " then 'behind'
                                       when d.due_at <= pg_catalog.statement_timestamp() then 'due'
                                       when d.claim_token is not null then 'under_way'
                                       when ", last_attempt!("4"), " = 'deferred' then 'deferred'
                                       else 'delayed' end) end as state
                   from postrider.deliveries d
                  where d.id = any ($4)) w
           left join lateral (
                select d.status = 'failed' as has_failed, d.last_error as error, ", cause!(), " as cause
                  from ", head_of_key!(), " d
                 where not w.is_head and w.state in ('behind', 'late') and (d.status = 'failed' or ", trouble!(), " = 'error')) head on true
           left join postrider.channels c on c.name = w.channel
           left join postrider.delivery_holds h on h.channel = w.channel and h.owner = w.owner and c.held_since is null"
    ));
    let rows: Vec<Row> = rows.bind(ids).fetch_all(&mut *connection).await?;
    // Only a late delivery can wait for the fault of its whole channel.
    let is_any_late = rows.iter().any(|row| {
        row.state == "late" && row.due.pacing.is_none() && scene.replicas.why_unserved(&row.due.channel).is_none()
    });
    let errors = if is_any_late { with_errors(&mut *connection, &scene, Among::Pending).await? } else { Vec::new() };
    let obstructed: Vec<&Due> = rows.iter().filter(|row| row.is_obstructed()).map(|row| &row.due).collect();
    let obstacles = match obstructed.is_empty() {
        true => None,
        false => Some(Obstacles::read(&mut *connection, &scene, &errors, obstructed).await?),
    };
    let dead = rows.iter().filter(|row| row.state == "held" && row.hold_kind == Some(HoldKind::Automatic));
    let dead: Vec<_> = dead.map(|row| (row.due.channel.as_str(), row.due.owner.as_str())).collect();
    let faults = last_faults(connection, &dead).await?;
    let diagnosis = |row: &Row| {
        let situation = match obstacles.as_ref().filter(|_| row.is_obstructed()) {
            Some(obstacles) => Situation::Late(obstacles.of(&row.due)),
            None => row.situation(faults.get(&(row.due.channel.clone(), row.due.owner.clone()))),
        };
        (row.id, situation.diagnose(&row.due.channel))
    };
    Ok(rows.iter().map(diagnosis).collect())
}

impl Row {
    /// A lane is a reason at once, although a delivery counts as late only after a while.
    fn is_obstructed(&self) -> bool {
        self.state == "late" || (self.state == "due" && self.due.pacing.is_some())
    }

    fn situation(&self, last_of_owner: Option<&Fault>) -> Situation {
        let fault = self.fault.clone();
        match self.state.as_str() {
            "succeeded" if fault.error.is_empty() => Situation::Delivered,
            "succeeded" => Situation::NotNeeded(fault),
            "cancelled" => Situation::Cancelled(None),
            "ended" => Situation::Cancelled(Some(Fault { cause: None, ..fault })),
            "replaced" => Situation::Cancelled(Some(Fault { error: "superseded".to_owned(), ..Fault::default() })),
            "failed" => Situation::Failed(fault),
            "held" => Situation::Held {
                kind: self.hold_kind.unwrap_or(HoldKind::Operator),
                by: self.held_by.clone(),
                is_whole_channel: self.hold_kind.is_none(),
                last: last_of_owner.cloned(),
            },
            "error" => Situation::Retrying(fault),
            "blocked" => Situation::Blocked { fault, has_failed: self.head_has_failed == Some(true) },
            "behind" => Situation::Behind,
            "under_way" => Situation::UnderWay,
            "deferred" => Situation::Deferred(fault),
            "delayed" => Situation::Delayed,
            _ => Situation::Due,
        }
    }
}
