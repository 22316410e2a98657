//! Plans a bulk retry or cancel of the matches of a search. The rules here decide about the warnings of a cancel.
//! [`RetryRisk`] has those of a retry.

use std::time::Duration;

use postrider_actors::{DeliveryId, Status};
use sqlx::PgConnection;

use super::Criteria;
use crate::queue::operate::retry_risk::{HELD, RetryRisk};
use crate::queue::{BulkAction, BulkPlanner, Plan, Remark, Rule};

const ORDERED: Rule = Rule {
    name: "ordered",
    title: "With an ordering key",
    why: "They cannot be retried afterwards. The deliveries behind them go on.",
    condition: "d.ordering_key is not null",
    check: None,
};
/// A revocation that is not overdue yet is lost in the same way, so the rule covers all changes.
const ACCESS: Rule = Rule {
    name: "access",
    title: "SCIM changes",
    why: "If one of them takes access away, that access stays, and the summary no longer names who has it.",
    condition: "d.channel = 'scim'",
    check: None,
};
/// A search cannot find these, so they are counted afterwards.
const WRONG_STATUS: Rule = Rule {
    name: "status",
    title: "In another status",
    why: "Their status does not allow this, or they were deleted.",
    condition: "false",
    check: None,
};

/// The warning for an operator who is about to retry one delivery, if it was replaced or Postrider itself has cancelled
/// it.
///
/// # Errors
/// The database failed.
pub async fn retry_warning(connection: &mut PgConnection, id: DeliveryId) -> Result<Option<&'static str>, sqlx::Error> {
    let plan_request = PlanRequest { action: BulkAction::Retry, include: &RetryRisk::ALL, time_budget: Duration::MAX };
    let warnings = plan_request.plan_ids(connection, &[id]).await?.warnings;
    Ok(warnings.iter().find_map(|remark| match remark.rule {
        rule if rule == RetryRisk::Replaced.rule() => {
            Some("A newer message has replaced this one, or may have. A retry would send an old code or old data last.")
        }
        rule if rule == RetryRisk::Ended.rule() => Some(
            "Postrider itself has cancelled this delivery. A retry may send it to a receiver that should no longer get it.",
        ),
        _ => None,
    }))
}

/// An operator's request for a plan.
#[derive(Debug, Clone, Copy)]
pub struct PlanRequest<'a> {
    /// The action.
    pub action: BulkAction,
    /// A retry warns of these kinds, and leaves out the others.
    pub include: &'a [RetryRisk],
    /// After this time, the plan ends with the deliveries that it has, and says so.
    pub time_budget: Duration,
}

impl PlanRequest<'_> {
    /// Plans the action for the matches of `criteria`.
    ///
    /// # Errors
    /// The database failed.
    pub async fn plan_matches(&self, connection: &mut PgConnection, criteria: &Criteria) -> Result<Plan, sqlx::Error> {
        let planner =
            self.planner(criteria.filter.status.as_ref().map_or(self.action.statuses(), std::slice::from_ref));
        let search = criteria.build_search(connection).await?;
        Ok(planner.plan(connection, &search).await?.with_log_fields(criteria.to_audit_fields(connection).await?))
    }

    /// Plans the action for the deliveries with these ids.
    ///
    /// # Errors
    /// The database failed.
    pub async fn plan_ids(&self, connection: &mut PgConnection, ids: &[DeliveryId]) -> Result<Plan, sqlx::Error> {
        let mut ids = ids.to_vec();
        ids.sort_unstable();
        ids.dedup();
        let named = ids.len();
        let mut plan = self.planner(&Status::ALL).plan_ids(connection, &ids).await?;
        let found = plan.ids.len() + plan.left_out.iter().map(|remark| remark.count).sum::<usize>();
        if found < named && !plan.more {
            plan.left_out.push(Remark { rule: WRONG_STATUS, count: named - found });
        }
        Ok(plan)
    }

    fn planner(&self, statuses: &[Status]) -> BulkPlanner {
        let Self { action, include, time_budget } = *self;
        let statuses = statuses.iter().copied().filter(|status| action.allows(*status, false)).collect();
        match action {
            BulkAction::Retry => {
                let mut planner = BulkPlanner::for_retry(statuses, include, time_budget);
                planner.warning_rules.push(HELD);
                planner
            }
            BulkAction::Cancel => {
                let warning_rules = vec![ORDERED, ACCESS];
                BulkPlanner { action, statuses, exclusion_rules: Vec::new(), warning_rules, time_budget }
            }
        }
    }
}
