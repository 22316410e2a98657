//! Keeps a plan in the database between two requests, so that any replica can carry it out, show it and stop it.
//!
//! Each batch commits together with the plan's counters. So a repeated confirmation changes no delivery twice.

use chrono::{DateTime, Utc};
use postrider_actors::DeliveryId;
use serde::Serialize;
use serde_json::json;
use sqlx::{Connection, PgConnection, Row};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::queue::operate::bulk_action::BulkAction;
use crate::queue::operate::plan::{Plan, PlanResult};
use crate::queue::operate::single::Operator;

/// Each visit of a confirmation page makes a plan. Beyond these limits, the oldest unconfirmed ones expire early.
const MAX_STORED_PLANS: i64 = 1_000;
const MAX_STORED_DELIVERIES: i64 = 5_000_000;
const ID_BYTES: usize = 16;

macro_rules! is_unexpired {
    () => {
        "p.touched_at > pg_catalog.statement_timestamp() - interval '1 hour'"
    };
}

/// An operator can stop a running plan on the admin page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, sqlx::Type, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[sqlx(type_name = "text", rename_all = "lowercase")]
pub(crate) enum PlanState {
    /// The plan waits for a confirmation.
    Planned,
    Running,
    Stopped,
    Done,
}

/// A stored plan without its ids.
#[derive(Debug, Clone)]
pub(crate) struct StoredPlan {
    pub(crate) id: Uuid,
    pub(crate) action: BulkAction,
    /// The number of its deliveries.
    pub(crate) planned: usize,
    pub(crate) state: PlanState,
    /// The plan is running, but no batch has ended lately. The process that runs the plan has probably ended or lost
    /// the database.
    pub(crate) is_stalled: bool,
    pub(crate) run_by: Option<String>,
    pub(crate) result: PlanResult,
}

fn saturating_i32(count: usize) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}

impl Plan {
    /// Stores the plan for an hour and returns its id. Deletes the plans that have expired, and the oldest unstarted
    /// ones beyond the limits on plans (`$1`) and on their deliveries (`$2`).
    pub(crate) async fn store(&self, connection: &mut PgConnection) -> Result<Uuid, sqlx::Error> {
        sqlx::query(concat!(
            "delete from postrider.operator_plans
              where id = any (array(
                    select p.id
                      from postrider.operator_plans p
                     where not ",
            is_unexpired!(),
            "           or (p.state = 'planned' and p.id in (
                           select o.id
                             from (select o.id, pg_catalog.count(*) over newer as plans, pg_catalog.sum(o.planned) over newer as ids
                                     from postrider.operator_plans o
                                    where o.state = 'planned'
                                   window newer as (order by o.touched_at desc, o.id)) o
                            where o.plans >= $1 or o.ids >= $2))
                       for update skip locked))"
        ))
        .bind(MAX_STORED_PLANS)
        .bind(MAX_STORED_DELIVERIES)
        .execute(&mut *connection)
        .await?;

        let id = Uuid::new_v4();
        let mut packed_ids = Vec::with_capacity(self.ids.len() * ID_BYTES);
        self.ids.iter().for_each(|id| packed_ids.extend_from_slice(id.as_uuid().as_bytes()));
        sqlx::query(
            "insert into postrider.operator_plans (id, action, planned_at, deliveries, planned, act) values ($1, $2, $3, $4, $5, $6)",
        )
        .bind(id)
        .bind(self.action.word())
        .bind(self.at)
        .bind(packed_ids)
        .bind(saturating_i32(self.ids.len()))
        .bind(json!(self.to_log_entry()).to_string())
        .execute(connection)
        .await?;
        Ok(id)
    }
}

impl StoredPlan {
    /// Reads a plan, unless it has expired.
    pub(crate) async fn find(connection: &mut PgConnection, id: Uuid) -> Result<Option<Self>, sqlx::Error> {
        let find = sqlx::query(concat!(
            "select p.action, p.planned, p.state, p.run_by, p.seen, p.done, p.under_way,
                    p.state = 'running' and p.touched_at < pg_catalog.statement_timestamp() - interval '30 seconds' as is_stalled
               from postrider.operator_plans p
              where p.id = $1 and ",
            is_unexpired!()
        ));
        let Some(row) = find.bind(id).fetch_optional(connection).await? else { return Ok(None) };
        let count = |column: &str| row.try_get(column).map(|count: i32| count.unsigned_abs() as usize);
        let action: &str = row.try_get("action")?;
        Ok(Some(Self {
            id,
            action: action.parse().map_err(|()| sqlx::Error::Decode("the plan has an unknown action".into()))?,
            planned: count("planned")?,
            state: row.try_get("state")?,
            is_stalled: row.try_get("is_stalled")?,
            run_by: row.try_get("run_by")?,
            result: PlanResult { seen: count("seen")?, done: count("done")?, under_way: count("under_way")? },
        }))
    }

    /// Lets the plan run, unless it has ended or expired. Returns it as it is afterwards.
    pub(crate) async fn confirm(
        connection: &mut PgConnection,
        id: Uuid,
        by: &Operator,
    ) -> Result<Option<Self>, sqlx::Error> {
        let confirm = sqlx::query(concat!(
            "update postrider.operator_plans p set state = 'running', run_by = $2, touched_at = pg_catalog.statement_timestamp()
              where p.id = $1 and p.state in ('planned', 'running') and ",
            is_unexpired!()
        ));
        confirm.bind(id).bind(by.name()).execute(&mut *connection).await?;
        Self::find(connection, id).await
    }

    /// Changes the next batch if the plan is running, in one transaction. Returns the plan as it is afterwards.
    pub(crate) async fn run_next_batch(
        connection: &mut PgConnection,
        id: Uuid,
        by: &Operator,
    ) -> Result<Option<Self>, sqlx::Error> {
        let mut transaction = connection.begin().await?;
        let next: Option<(DateTime<Utc>, Vec<u8>, Option<String>)> = sqlx::query_as(
            "select p.planned_at, pg_catalog.substr(p.deliveries, p.seen * $2 + 1, $3 * $2), p.act
               from postrider.operator_plans p
              where p.id = $1 and p.state = 'running'
                for update",
        )
        .bind(id)
        .bind(saturating_i32(ID_BYTES))
        .bind(saturating_i32(BulkAction::BATCH))
        .fetch_optional(&mut *transaction)
        .await?;
        let (planned_at, packed_ids, log_entry, mut plan) = match (next, Self::find(&mut transaction, id).await?) {
            (Some((planned_at, packed_ids, log_entry)), Some(plan)) => (planned_at, packed_ids, log_entry, plan),
            (_, plan) => return transaction.commit().await.map(|()| plan),
        };

        let ids = packed_ids.as_chunks::<ID_BYTES>().0.iter();
        let batch: Vec<DeliveryId> = ids.map(|id| DeliveryId::from_uuid(Uuid::from_bytes(*id))).collect();
        // A plan of an earlier release has no shared log entry, so each of its batches gets its own.
        let log_entry = log_entry.and_then(|json| serde_json::from_str(&json).ok());
        let by = &log_entry.map_or_else(|| by.clone(), |log_entry| by.with_action(log_entry));
        let performed = plan.action.perform(&mut transaction, &batch, planned_at, by).await?;
        plan.result = plan.result.after_batch(&batch, &performed);
        plan.state = if plan.result.seen < plan.planned { PlanState::Running } else { PlanState::Done };

        sqlx::query(
            "update postrider.operator_plans
                set state = $2, seen = $3, done = $4, under_way = $5, touched_at = pg_catalog.statement_timestamp(),
                    deliveries = case when $2 = 'done' then '' else deliveries end
              where id = $1",
        )
        .bind(id)
        .bind(plan.state)
        .bind(saturating_i32(plan.result.seen))
        .bind(saturating_i32(plan.result.done))
        .bind(saturating_i32(plan.result.under_way))
        .execute(&mut *transaction)
        .await?;
        transaction.commit().await?;
        Ok(Some(Self { is_stalled: false, ..plan }))
    }

    /// Ends a running plan after its current batch.
    pub(crate) async fn stop(connection: &mut PgConnection, id: Uuid) -> Result<(), sqlx::Error> {
        let stop = sqlx::query(
            "update postrider.operator_plans set state = 'stopped', deliveries = '', touched_at = pg_catalog.statement_timestamp()
              where id = $1 and state = 'running'",
        );
        stop.bind(id).execute(connection).await.map(drop)
    }
}
