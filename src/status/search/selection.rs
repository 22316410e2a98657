//! Plans a bulk retry or cancel. The rules here decide about its warnings and the matches that it leaves out.

use std::str::FromStr;
use std::sync::LazyLock;
use std::time::Duration;

use postrider_actors::{DeliveryId, Status};
use sqlx::PgConnection;

use super::Criteria;
use crate::model::error_kinds::KindTrait;
use crate::model::names;
use crate::queue::{
    BulkAction, BulkPlanner, DeliverySearch, Plan, Remark, Rule, SearchTerm, was_cancelled_by_postrider,
};

const ERASED: Rule = Rule {
    name: "erased",
    title: "Erased",
    why: "Their sealed content is gone, so your service must record them again.",
    condition: "d.erased_at is not null",
    check: None,
};
const CANCELLED_WITH_ORDERING_KEY: Rule = Rule {
    name: "out_of_order",
    title: "Cancelled with an ordering key",
    why: "They have lost their place in the order.",
    condition: "d.status = 'cancelled' and d.ordering_key is not null",
    check: None,
};
/// `replace` cancels only mail that still waits. Mail that had failed or was cancelled by then shows no trace of its
/// successor, so the check looks for later mail with the same key. A key includes the address, so
/// `deliveries_period_address` finds it.
///
/// The check misses a successor that is recorded after the plan was made, or that cleanup has deleted. It also misses
/// one if either mail was moved to another channel, or has lost its dedup key in a retry by an older release.
const REPLACED: Rule = Rule {
    name: "replaced",
    title: "Replaced",
    why: "A newer message has replaced each of them. A retry would send an old code or old data last.",
    condition: "(d.status = 'cancelled' and d.last_error = 'superseded')
                or (d.channel in ('email', 'announcement') and d.dedup_after is not null)",
    check: Some(
        "with asked as materialized (
             select d.id, (d.status = 'cancelled' and d.last_error = 'superseded') is true as is_superseded,
                    pg_catalog.lower(d.payload #>> '{message,address}') as address
               from postrider.deliveries d
              where d.id = any ($1)),
         periods as materialized (select p.id from postrider.periods(lowest => (select a.id from asked a order by a.id limit 1)) as p (id))
         select a.id from asked a where a.is_superseded
          union all
         select m.id
           from (select d.id, pg_catalog.row_number() over (
                           partition by d.channel, coalesce(postrider.name_digest(name => d.dedup_key), d.dedup_after)
                               order by d.id desc) as nth
                   from postrider.deliveries d
                  where (d.channel = any ('{email,announcement,ssf_poll,ssf_push}')) is true and d.dedup_after is not null
                    and postrider.index_key(id => d.id, key => pg_catalog.lower(
                            coalesce(d.payload #>> '{message,address}', d.payload #>> '{subject,user,email}')))
                        = any (array(select postrider.index_key(id => p.id, key => a.address)
                                       from periods p, (select distinct a.address from asked a where not a.is_superseded) a))) m
          where m.nth > 1 and m.id = any ($1)",
    ),
};
const CANCELLED_BY_POSTRIDER: Rule = Rule {
    name: "ended",
    title: "Cancelled by Postrider",
    why: "Their receiver was removed or disabled, or they were abandoned or no longer needed.",
    condition: concat!(
        "d.status = 'cancelled' and d.last_error is distinct from 'superseded' and ",
        was_cancelled_by_postrider!()
    ),
    check: None,
};
const EXPIRED: Rule = Rule {
    name: "expired",
    title: "Expired",
    why: "Their own max_age has passed, so a code or a link in them is probably out of date.",
    condition: "d.expires_at <= pg_catalog.statement_timestamp()",
    check: None,
};
/// The other permanent replies, and those with a cause in the history, are about the relay, which an operator can fix.
static IS_BOUNCE_SQL: LazyLock<String> = LazyLock::new(|| {
    let kinds = KindTrait::HardBounce.names().join("', '");
    format!(
        "d.channel in ('email', 'announcement') and (d.last_error in ('{kinds}') or (d.last_error like '55_'
         and coalesce(d.history[pg_catalog.cardinality(d.history)], '') not like '% smtp\\_%'))"
    )
});
static BOUNCED: LazyLock<Rule> = LazyLock::new(|| Rule {
    name: "bounced",
    title: "Hard bounces",
    why: "The address or the mail was refused for good. Sending it again can harm your reputation as a sender.",
    condition: &IS_BOUNCE_SQL,
    check: None,
});
const SEALED: Rule = Rule {
    name: "sealed",
    title: "Sealed mail",
    why: "The cancel erases its content, so it cannot be retried afterwards.",
    condition: "d.channel in ('email', 'announcement') and d.payload -> 'message' ? 'sealed'",
    check: None,
};
const ORDERED: Rule = Rule {
    name: "ordered",
    title: "With an ordering key",
    why: "They cannot be retried afterwards. The deliveries behind them go on.",
    condition: "d.ordering_key is not null",
    check: None,
};
/// That release did not note whether the caller had marked such a mail as bulk.
const LEGACY_LARGE_MAIL: Rule = Rule {
    name: "large_mail",
    title: "Large mails",
    why: "Release 0.3.0 put all mail of over 1 MiB into this channel, so they may not be bulk mail. Cancel them by id, \
          recipient or reference.",
    condition:
        "case when (select pg_catalog.octet_length(b.content) > 1048577 from postrider.bodies b where b.id = d.event_id)
                then not d.payload -> 'message' ? 'bulk' else false end",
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

/// Deliveries that a retry can send, but usually should not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryRisk {
    /// Deliveries that a newer one has superseded, and mail whose dedup key a later mail has.
    Replaced,
    /// Deliveries that Postrider itself has cancelled for another reason.
    Ended,
    /// Deliveries past their own maximum age.
    Expired,
    /// Mail that was refused for good.
    Bounced,
}

impl RetryRisk {
    /// All kinds.
    pub const ALL: [Self; 4] = [Self::Replaced, Self::Ended, Self::Expired, Self::Bounced];

    fn rule(self) -> Rule {
        match self {
            Self::Replaced => REPLACED,
            Self::Ended => CANCELLED_BY_POSTRIDER,
            Self::Expired => EXPIRED,
            Self::Bounced => *BOUNCED,
        }
    }
}

impl FromStr for RetryRisk {
    type Err = &'static str;

    /// Reads the name of its rule.
    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::ALL
            .into_iter()
            .find(|kind| kind.rule().name == name)
            .ok_or("expected replaced, ended, expired or bounced")
    }
}

/// The warning for an operator who is about to retry one delivery, if it was replaced or Postrider itself has cancelled
/// it.
///
/// # Errors
/// The database failed.
pub async fn retry_warning(connection: &mut PgConnection, id: DeliveryId) -> Result<Option<&'static str>, sqlx::Error> {
    let plan_request = PlanRequest { action: BulkAction::Retry, include: &RetryRisk::ALL, time_budget: Duration::MAX };
    let warnings = plan_request.plan_ids(connection, &[id]).await?.warnings;
    Ok(warnings.iter().find_map(|remark| match remark.rule {
        rule if rule == REPLACED => {
            Some("A newer message has replaced this one. A retry would send an old code or old data last.")
        }
        rule if rule == CANCELLED_BY_POSTRIDER => Some(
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
        let Criteria { filter, texts, .. } = criteria;
        let mut planner = self.planner(filter.status.as_ref().map_or(self.action.statuses(), std::slice::from_ref));
        let is_of_announcements = filter.channel.as_ref().is_some_and(|name| name.as_str() == names::ANNOUNCEMENT);
        let names_mail = !texts.is_empty() || filter.owner.is_some() || filter.subject.is_some();
        if self.action == BulkAction::Cancel && is_of_announcements && !names_mail {
            planner.exclusion_rules.push(LEGACY_LARGE_MAIL);
        }
        let search = criteria.build_search(connection).await?;
        Ok(planner.plan(connection, &search).await?.with_log_fields(criteria.to_audit_fields(connection).await?))
    }

    /// Plans the action for the deliveries with these ids.
    ///
    /// # Errors
    /// The database failed.
    pub async fn plan_ids(&self, connection: &mut PgConnection, ids: &[DeliveryId]) -> Result<Plan, sqlx::Error> {
        let mut ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
        ids.sort_unstable();
        ids.dedup();
        let named = ids.len();
        let search = DeliverySearch::default().with_term(SearchTerm::without_index("d.id = any ($0::uuid[])", ids));
        let mut plan = self.planner(&Status::ALL).plan(connection, &search).await?;
        let found = plan.ids.len() + plan.left_out.iter().map(|remark| remark.count).sum::<usize>();
        if found < named && !plan.more {
            plan.left_out.push(Remark { rule: WRONG_STATUS, count: named - found });
        }
        Ok(plan)
    }

    fn planner(&self, statuses: &[Status]) -> BulkPlanner {
        let Self { action, include, time_budget } = *self;
        let risk_rules = |is_included: bool| {
            RetryRisk::ALL.into_iter().filter(move |kind| include.contains(kind) == is_included).map(RetryRisk::rule)
        };
        let (leaves_out, warns_of) = match action {
            BulkAction::Retry => (
                [ERASED, CANCELLED_WITH_ORDERING_KEY].into_iter().chain(risk_rules(false)).collect(),
                risk_rules(true).collect(),
            ),
            BulkAction::Cancel => (Vec::new(), vec![SEALED, ORDERED]),
        };
        let statuses = statuses.iter().copied().filter(|status| action.allows(*status, false)).collect();
        BulkPlanner { action, statuses, exclusion_rules: leaves_out, warning_rules: warns_of, time_budget }
    }
}
