//! Plans a bulk retry or cancel. The rules here decide about its warnings and the matches that it leaves out.

use std::str::FromStr;
use std::time::Duration;

use postrider_actors::{DeliveryId, Status};
use sqlx::PgConnection;

use super::Criteria;
use crate::model::names;
use crate::queue::{BulkAction, DeliverySearch, Plan, Planner, Remark, Rule, Term};

const ERASED: Rule = Rule {
    name: "erased",
    title: "Erased",
    why: "Their sealed content is gone, so your service must record them again.",
    condition: "d.erased_at is not null",
};
const OUT_OF_ORDER: Rule = Rule {
    name: "out_of_order",
    title: "Cancelled with an ordering key",
    why: "They have lost their place in the order.",
    condition: "d.status = 'cancelled' and d.ordering_key is not null",
};
const EXPIRED: Rule = Rule {
    name: "expired",
    title: "Expired",
    why: "Their own max_age has passed, so a code or a link in them is probably out of date.",
    condition: "d.expires_at <= pg_catalog.statement_timestamp()",
};
/// The other permanent replies, and those with a cause in the history, are about the relay, which an operator can fix.
const BOUNCED: Rule = Rule {
    name: "bounced",
    title: "Hard bounces",
    why: "The address or the mail was refused for good. Sending it again can harm your reputation as a sender.",
    condition:
        "d.channel in ('email', 'announcement') and (d.last_error = 'invalid_address' or (d.last_error like '55_'
                and coalesce(d.history[pg_catalog.cardinality(d.history)], '') not like '% smtp\\_%'))",
};
const SEALED: Rule = Rule {
    name: "sealed",
    title: "Sealed mail",
    why: "The cancel erases its content, so it cannot be retried afterwards.",
    condition: "d.channel in ('email', 'announcement') and d.payload -> 'message' ? 'sealed'",
};
const ORDERED: Rule = Rule {
    name: "ordered",
    title: "With an ordering key",
    why: "They cannot be retried afterwards. The deliveries behind them go on.",
    condition: "d.ordering_key is not null",
};
/// That release did not note whether the caller had marked such a mail as bulk.
const MAY_NOT_BE_BULK: Rule = Rule {
    name: "large_mail",
    title: "Large mails",
    why: "Release 0.3.0 put all mail of over 1 MiB into this channel, so they may not be bulk mail. Cancel them by id, \
          recipient or reference.",
    condition:
        "case when (select pg_catalog.octet_length(b.content) > 1048577 from postrider.bodies b where b.id = d.event_id)
                then not d.payload -> 'message' ? 'bulk' else false end",
};
/// A search cannot find these, so they are counted afterwards.
const UNFIT: Rule = Rule {
    name: "status",
    title: "In another status",
    why: "Their status does not allow this, or they were deleted.",
    condition: "false",
};

/// Deliveries that a retry can send, but usually should not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Doubtful {
    /// Deliveries past their own maximum age.
    Expired,
    /// Mail that was refused for good.
    Bounced,
}

impl Doubtful {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::Expired, Self::Bounced];

    const fn rule(self) -> Rule {
        match self {
            Self::Expired => EXPIRED,
            Self::Bounced => BOUNCED,
        }
    }
}

impl FromStr for Doubtful {
    type Err = &'static str;

    /// Reads the name of its rule.
    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|kind| kind.rule().name == name).ok_or("expected expired or bounced")
    }
}

/// An operator's request for a plan.
#[derive(Debug, Clone, Copy)]
pub struct Planning<'a> {
    /// The act.
    pub action: BulkAction,
    /// A retry warns of these kinds, and leaves out the others.
    pub include: &'a [Doubtful],
    /// After this time, the plan ends with the deliveries that it has, and says so.
    pub within: Duration,
}

impl Planning<'_> {
    /// Plans the act for the matches of `criteria`.
    ///
    /// # Errors
    /// The database failed.
    pub async fn of_matches(&self, connection: &mut PgConnection, criteria: &Criteria) -> Result<Plan, sqlx::Error> {
        let Criteria { filter, texts, .. } = criteria;
        let mut planner = self.planner(filter.status.as_ref().map_or(self.action.statuses(), std::slice::from_ref));
        let is_of_announcements = filter.channel.as_ref().is_some_and(|name| name.as_str() == names::ANNOUNCEMENT);
        let names_mail = !texts.is_empty() || filter.owner.is_some() || filter.subject.is_some();
        if self.action == BulkAction::Cancel && is_of_announcements && !names_mail {
            planner.leaves_out.push(MAY_NOT_BE_BULK);
        }
        let search = criteria.search(connection).await?;
        planner.plan(connection, &search).await
    }

    /// Plans the act for the deliveries with these ids.
    ///
    /// # Errors
    /// The database failed.
    pub async fn of_ids(&self, connection: &mut PgConnection, ids: &[DeliveryId]) -> Result<Plan, sqlx::Error> {
        let mut ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
        ids.sort_unstable();
        ids.dedup();
        let named = ids.len();
        let search = DeliverySearch::default().and(Term::without_index("d.id = any ($0::uuid[])", ids));
        let mut plan = self.planner(&Status::ALL).plan(connection, &search).await?;
        let found = plan.ids.len() + plan.left_out.iter().map(|remark| remark.count).sum::<usize>();
        if found < named && !plan.more {
            plan.left_out.push(Remark { rule: UNFIT, count: named - found });
        }
        Ok(plan)
    }

    fn planner(&self, statuses: &[Status]) -> Planner {
        let Self { action, include, within } = *self;
        let doubtful = |is_included: bool| {
            Doubtful::ALL.into_iter().filter(move |kind| include.contains(kind) == is_included).map(Doubtful::rule)
        };
        let (leaves_out, warns_of) = match action {
            BulkAction::Retry => {
                ([ERASED, OUT_OF_ORDER].into_iter().chain(doubtful(false)).collect(), doubtful(true).collect())
            }
            BulkAction::Cancel => (Vec::new(), vec![SEALED, ORDERED]),
        };
        let statuses = statuses.iter().copied().filter(|status| action.allows(*status, false)).collect();
        Planner { action, statuses, leaves_out, warns_of, within }
    }
}
