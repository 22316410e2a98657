//! Decides which deliveries a bulk retry leaves out. The command line, the API, the page and Rust all plan with it.

use std::str::FromStr;
use std::sync::LazyLock;
use std::time::Duration;

use postrider_actors::Status;
use sqlx::{AssertSqlSafe, PgConnection};
use uuid::Uuid;

use crate::model::retry_risks::{
    FIND_HANDED_OVER_SQL, FIND_REPLACED_SQL, HAS_CUSTOMER_SQL, IS_BOUNCE_SQL, MAY_BE_REPLACED_SQL,
};
use crate::queue::operate::bulk_action::BulkAction;
use crate::queue::operate::plan::{BulkPlanner, Rule};
use crate::queue::sql::was_cancelled_by_postrider;

const ERASED: Rule = Rule {
    name: "erased",
    title: "Erased",
    why: "Their content is gone, so your service must record them again.",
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
const FORMER_CUSTOMER: Rule = Rule {
    name: "former_customer",
    title: "Of a former customer",
    why: "Their endpoint has another customer than their subject, who would get them.",
    condition: HAS_CUSTOMER_SQL,
    check: Some(FIND_HANDED_OVER_SQL),
};
const REPLACED: Rule = Rule {
    name: "replaced",
    title: "Replaced",
    why: "A newer message has replaced each of them, or may have. A retry would send an old code or old data last.",
    condition: MAY_BE_REPLACED_SQL,
    check: Some(FIND_REPLACED_SQL),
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
/// Only a warning, because an operator may retry first and release afterwards.
pub(crate) const HELD: Rule = Rule {
    name: "held",
    title: "Held",
    why: "Their receiver or their channel is held. A retry does not end the hold, so they wait until it ends.",
    condition: "(exists (select from postrider.delivery_holds h where h.channel = d.channel and h.owner = d.owner)
                 or d.channel in (select h.channel from postrider.delivery_holds h where h.address is not null)
                    and (postrider.mail_recipient(payload => d.payload) in (
                         select pg_catalog.lower(h.address) from postrider.delivery_holds h where h.channel = d.channel)) is true
                 or d.channel in (select c.name from postrider.channels c where c.held_since is not null))",
    check: None,
};
static BOUNCED: LazyLock<Rule> = LazyLock::new(|| Rule {
    name: "bounced",
    title: "Hard bounces",
    why: "The address or the mail was refused for good. Sending it again can harm your reputation as a sender.",
    condition: &IS_BOUNCE_SQL,
    check: None,
});

/// Deliveries that a retry can send, but usually should not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryRisk {
    /// Deliveries that a newer one has superseded, mail whose dedup key a later mail has, and security events about an
    /// account whose state has changed again.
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

    pub(crate) fn rule(self) -> Rule {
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

impl BulkPlanner {
    /// Plans a retry that leaves out every [`RetryRisk`] but those in `include`, and warns of these.
    pub(crate) fn for_retry(statuses: Vec<Status>, include: &[RetryRisk], time_budget: Duration) -> Self {
        let risk_rules = |is_included: bool| {
            RetryRisk::ALL.into_iter().filter(move |kind| include.contains(kind) == is_included).map(RetryRisk::rule)
        };
        Self {
            action: BulkAction::Retry,
            statuses,
            exclusion_rules: [ERASED, CANCELLED_WITH_ORDERING_KEY, FORMER_CUSTOMER]
                .into_iter()
                .chain(risk_rules(false))
                .collect(),
            warning_rules: risk_rules(true).collect(),
            time_budget,
        }
    }
}

/// Those of `ids` that no retry may send, because another customer would get them.
pub(super) async fn find_handed_over(connection: &mut PgConnection, ids: &[Uuid]) -> Result<Vec<Uuid>, sqlx::Error> {
    // Two statements, so that a role that may use only the queue can retry the deliveries of other channels.
    // Planner hint: `is true` hides a condition from the indexes, so that rows are looked up by id.
    let find =
        format!("select d.id from postrider.deliveries d where d.id = any ($1) and ({HAS_CUSTOMER_SQL}) is true");
    let find = sqlx::query_scalar(AssertSqlSafe(find)).bind(ids).persistent(false);
    let candidates: Vec<Uuid> = find.fetch_all(&mut *connection).await?;
    if candidates.is_empty() {
        return Ok(candidates);
    }
    sqlx::query_scalar(FIND_HANDED_OVER_SQL).bind(candidates).persistent(false).fetch_all(connection).await
}
