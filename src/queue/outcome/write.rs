//! Runs `outcome.sql`, which writes outcomes. Each is written only if its claim token still holds the row.
//!
//! Most batches have only successes, and `success.sql` writes those at less cost. The choice is made for the whole
//! batch, so a batch is always one statement, which stores all of its outcomes or none.
//!
//! If an outcome has an ordering key, `go_on.sql` extends the statement. The key's next delivery then takes one of
//! three ways:
//!
//! - It is **handed over**: this statement claims it, for the slot of the delivery that has ended. The claimer must ask
//!   for the handover. The owner must not be paced (held, paused or slowed down), and must have no other delivery that
//!   waits for a slot.
//! - It becomes **claimable**, for the next claim.
//! - It is left to a claim, if it was committed or changed after this statement began.
//!
//! The statement does not wait for a host that has locked the key, because the host can only add deliveries behind the
//! committed ones. Only the update of the key's row is [`postponed`](crate::queue::ordering::postponed): the row counts
//! the ended delivery later.
//!
//! The commit waits for the disk, so an outcome is durable before the next delivery of its key is sent.

use std::collections::{HashMap, HashSet};
use std::sync::LazyLock;
use std::time::Duration;

use postrider_actors::{ChannelPolicy, ClaimToken, Ended, Reason, Settled, Status, Verdict};
use sqlx::{FromRow, PgConnection, Row};
use uuid::Uuid;

use crate::queue::PgQueue;
use crate::queue::claim::claimed_row;
use crate::queue::claim::give_back::TokenMark;
use crate::queue::ordering::unblock::{EndedOrderedDelivery, UnblockCounts};
use crate::queue::outcome::effect::Effect;
use crate::queue::outcome::report::{enhanced_code, error_cause, receipt, response_code};
use crate::queue::rows::interval;
use crate::queue::scheduler::ClaimedDelivery;

const WRITE_AND_HAND_OVER_SQL: &str =
    concat!("with written as (", include_str!("outcome.sql"), "),", include_str!("go_on.sql"));
const SUCCEED_AND_HAND_OVER_TEMPLATE: &str = concat!(
    "with written as (",
    include_str!("success.sql"),
    ", d.status, d.ordering_key, d.attempts_at_retry > 0 as retried, d.ordinal, d.owner, d.due_at),",
    include_str!("go_on.sql")
);
/// The position of `next.*` among their columns.
const FIRST_SUCCESSOR_COLUMN: usize = 6;

static SUCCESS_SQL: LazyLock<SuccessSql> = LazyLock::new(|| SuccessSql::new("false"));
static MAIL_SUCCESS_SQL: LazyLock<SuccessSql> = LazyLock::new(|| SuccessSql::new("true"));

struct SuccessSql {
    alone: String,
    with_handover: String,
}

impl SuccessSql {
    fn new(for_mail: &str) -> Self {
        Self {
            alone: include_str!("success.sql").replace("{for_mail}", for_mail),
            with_handover: SUCCEED_AND_HAND_OVER_TEMPLATE.replace("{for_mail}", for_mail),
        }
    }
}

/// Lets keys go on in the statement itself, which waits if another session has locked a key's next delivery.
pub(super) struct HandoverOptions<'a> {
    /// The lease of successors; `None`: nothing is handed over.
    pub(super) lease: Option<Duration>,
    /// The mark of their tokens.
    pub(super) mark: TokenMark,
    /// Other replicas count the attempts of each owner.
    pub(super) is_counted: bool,
    /// Owners that get no handover.
    pub(super) yielding: Vec<&'a str>,
}

#[derive(Default)]
pub(in crate::queue) struct WriteResult {
    /// The new status, by claim token.
    statuses: HashMap<Uuid, Status>,
    /// The claim tokens of outcomes whose rows other sessions have locked.
    pub(super) locked: HashSet<Uuid>,
    /// The heads that have ended, if their keys are left to the caller.
    pub(super) to_unblock: Vec<EndedOrderedDelivery>,
    pub(super) unblocked: UnblockCounts,
    /// Each with the token of the delivery before it.
    pub(super) successors: Vec<(ClaimToken, ClaimedDelivery)>,
}

impl WriteResult {
    /// The result for an outcome. One that is unrecorded has a locked row.
    pub(super) fn result_for(&self, outcome: &Ended<Effect>) -> Settled {
        match self.statuses.get(&outcome.token.as_uuid()) {
            Some(status) => Settled::Recorded(*status),
            None if self.locked.contains(&outcome.token.as_uuid()) => Settled::Unrecorded,
            None => Settled::LeaseLost,
        }
    }
}

/// Writes the outcomes in one statement. With `handover`, that statement also unblocks their ordering keys. Without it,
/// the caller must unblock the result's `to_unblock`.
///
/// Fails if a delivery stays locked for 100 ms. That limit lasts until the transaction ends.
pub(super) async fn write_outcomes(
    connection: &mut PgConnection,
    channel: &ChannelPolicy,
    outcomes: &[&Ended<Effect>],
    queue: &PgQueue,
    handover: Option<HandoverOptions<'_>>,
) -> Result<WriteResult, sqlx::Error> {
    let state = queue.channel_state(&channel.name);
    let success_sql: &'static SuccessSql = if state.policy.is_mail { &MAIL_SUCCESS_SQL } else { &SUCCESS_SQL };
    let are_all_sent = outcomes.iter().all(|outcome| is_sent(outcome));
    let has_key = outcomes.iter().any(|outcome| outcome.ordered);
    if are_all_sent && !has_key {
        return write_successes(connection, &success_sql.alone, outcomes, &queue.replica).await;
    }

    let (ids, outcome_names, errors, took, codes) = outcome_columns(outcomes);
    let (relays, provider_message_ids) = receipt_columns(outcomes);
    let waits = Vec::from_iter(outcomes.iter().map(|outcome| interval(remaining_wait(outcome))));
    let min_delay = |outcome: &&Ended<Effect>| {
        Some(interval(state.policy.min_wait_after_outage(outcome)?.min(remaining_wait(outcome))))
    };
    let min_delays = Vec::from_iter(outcomes.iter().map(min_delay));

    let handover = handover.filter(|_| has_key);
    let sql = match handover {
        Some(_) if are_all_sent => success_sql.with_handover.as_str(),
        Some(_) => WRITE_AND_HAND_OVER_SQL,
        None => include_str!("outcome.sql"),
    };
    let tokens: Vec<_> = outcomes.iter().map(|outcome| outcome.token.as_uuid()).collect();
    // The heads of `outcome.sql` and `go_on.sql` list the parameters. `success.sql` ignores $8 to $12.
    let statement = sqlx::query(sql)
        .bind(ids)
        .bind(tokens)
        .bind(took)
        .bind(codes)
        .bind(relays)
        .bind(provider_message_ids)
        .bind(&*queue.replica)
        .bind(outcome_names)
        .bind(waits)
        .bind(errors)
        .bind(min_delays)
        .bind(interval(channel.max_age));
    let statement = match &handover {
        Some(HandoverOptions { lease, mark, is_counted, yielding }) => {
            statement.bind(channel.name.as_str()).bind(lease.map(interval)).bind(is_counted).bind(yielding).bind(mark)
        }
        None => statement,
    };

    let mut written = WriteResult::default();
    for row in &statement.fetch_all(connection).await? {
        let (token, status, key, retried): (Uuid, &str, Option<&str>, bool) = FromRow::from_row(row)?;
        let status = status.parse().map_err(sqlx::Error::decode)?;
        written.statuses.insert(token, status);
        if handover.is_some() {
            written.unblocked.postponed = usize::try_from(row.try_get::<i64, _>("postponed")?).unwrap_or_default();
            if let Some(mut successor) = claimed_row::read_claimed_delivery(row, FIRST_SUCCESSOR_COLUMN, &channel.name)?
            {
                // It waited behind its key until this statement, and never for a claim.
                successor.lease.waited = Duration::ZERO;
                written.successors.push((ClaimToken::from_uuid(token), successor));
            } else if row.try_get("unblocked")? {
                written.unblocked.claimable += 1;
            }
        } else if let Some(key) = key
            && matches!(status, Status::Succeeded | Status::Cancelled)
        {
            let ended = EndedOrderedDelivery::new(channel.name.as_str(), key);
            written.to_unblock.push(EndedOrderedDelivery { restarts_ages: retried, ..ended });
        }
    }
    Ok(written)
}

/// The time until the delivery's next attempt.
pub(in crate::queue) fn wait_of(verdict: Verdict) -> Duration {
    match verdict {
        Verdict::Retry { wait, .. } | Verdict::Defer { wait, .. } => wait,
        Verdict::Succeeded | Verdict::Failed { .. } | Verdict::Cancelled { .. } => Duration::ZERO,
    }
}

/// The sender fitted the wait into the delivery's life when the attempt ended. If a late write, as after a failover,
/// began the wait anew, it could pass the expiry and fail the delivery. The fit leaves a second to spare, so only whole
/// seconds count.
fn remaining_wait(outcome: &Ended<Effect>) -> Duration {
    let late_by = outcome.report.ended_at.map_or(0, |ended_at| ended_at.elapsed().as_secs());
    wait_of(outcome.verdict).saturating_sub(Duration::from_secs(late_by))
}

/// Whether the outcome is a success, and has no reason to store for why it needed no send.
fn is_sent(outcome: &Ended<Effect>) -> bool {
    outcome.verdict == Verdict::Succeeded && outcome.report.not_sent.is_none()
}

async fn write_successes(
    connection: &mut PgConnection,
    sql: &'static str,
    outcomes: &[&Ended<Effect>],
    replica: &str,
) -> Result<WriteResult, sqlx::Error> {
    let (ids, _, _, took, codes) = outcome_columns(outcomes);
    let (relays, provider_message_ids) = receipt_columns(outcomes);
    let tokens: Vec<Uuid> = sqlx::query_scalar(sql)
        .bind(ids)
        .bind(outcomes.iter().map(|outcome| outcome.token.as_uuid()).collect::<Vec<_>>())
        .bind(took)
        .bind(codes)
        .bind(relays)
        .bind(provider_message_ids)
        .bind(replica)
        .fetch_all(connection)
        .await?;

    let statuses = tokens.into_iter().map(|token| (token, Status::Succeeded)).collect();
    Ok(WriteResult { statuses, ..WriteResult::default() })
}

/// The deliveries, their outcome names in the history, their errors, milliseconds and codes.
type OutcomeColumns = (Vec<Uuid>, Vec<&'static str>, Vec<Option<String>>, Vec<i32>, Vec<Option<i16>>);

pub(super) fn outcome_columns(outcomes: &[&Ended<Effect>]) -> OutcomeColumns {
    let row = |outcome: &&Ended<Effect>| {
        let (name, reason) = match outcome.verdict {
            Verdict::Succeeded => ("succeeded", outcome.report.not_sent.map(Reason::declared)),
            Verdict::Failed { reason } => ("failed", Some(reason)),
            Verdict::Cancelled { reason } => ("cancelled", Some(reason)),
            Verdict::Retry { reason, .. } => ("retried", Some(reason)),
            Verdict::Defer { reason, .. } => ("deferred", Some(reason)),
        };
        let error = reason.map(|reason| match error_cause(outcome) {
            Some(fault) => format!("{reason} {}", fault.as_str()),
            None => reason.to_string(),
        });
        let took = outcome.timing.sent_in.unwrap_or_default().as_millis().try_into().unwrap_or(i32::MAX);

        // The history ends an entry with the code. An enhanced code must follow it, so both travel with the error.
        match error.as_ref().zip(enhanced_code(outcome)) {
            Some((error, codes)) => (outcome.delivery.as_uuid(), name, Some(format!("{error} {codes}")), took, None),
            None => (outcome.delivery.as_uuid(), name, error, took, response_code(outcome)),
        }
    };
    outcomes.iter().map(row).collect()
}

/// The relays, and the ids that they gave.
pub(super) fn receipt_columns<'a>(outcomes: &[&'a Ended<Effect>]) -> (Vec<Option<&'a str>>, Vec<Option<&'a str>>) {
    let row = |outcome: &&'a Ended<Effect>| {
        let Some(receipt) = receipt(outcome) else { return (None, None) };
        (Some(receipt.relay.as_str()), receipt.provider_message_id.as_deref())
    };
    outcomes.iter().map(row).collect()
}
