//! Runs `outcome.sql`, which writes outcomes. Each is written only if its claim token still holds the row.
//!
//! Most batches have only successes without an ordering key, and `success.sql` writes those at less cost. The choice
//! is made for the whole batch, so a batch is always one statement, which stores all of its outcomes or none.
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

use postrider_actors::{ChannelPolicy, ClaimToken, Ended, Settled, Status, Verdict};
use sqlx::{FromRow, PgConnection, Row};
use uuid::Uuid;

use crate::model::receipt::ProviderMessageId;
use crate::queue::PgQueue;
use crate::queue::claim::claimed_row;
use crate::queue::claim::give_back::TokenMark;
use crate::queue::ordering::unblock::{EndedOrderedDelivery, UnblockCounts};
use crate::queue::outcome::effect::{Effect, error_cause, receipt, response_code};
use crate::queue::rows::interval;
use crate::queue::scheduler::ClaimedDelivery;

const WRITE_AND_HAND_OVER_SQL: &str =
    concat!("with written as (", include_str!("outcome.sql"), "),", include_str!("go_on.sql"));
/// The position of `next.*` among its columns.
const FIRST_SUCCESSOR_COLUMN: usize = 6;

static SUCCESS_SQL: LazyLock<String> = LazyLock::new(|| include_str!("success.sql").replace("{for_mail}", "false"));
static MAIL_SUCCESS_SQL: LazyLock<String> = LazyLock::new(|| include_str!("success.sql").replace("{for_mail}", "true"));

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
    if outcomes.iter().all(|outcome| is_plain_success(outcome)) {
        let is_mail = queue.channel_state(&channel.name).policy.is_mail;
        let sql = if is_mail { MAIL_SUCCESS_SQL.as_str() } else { SUCCESS_SQL.as_str() };
        return write_successes(connection, sql, outcomes, &queue.replica).await;
    }

    let (ids, outcome_names, errors, took, codes) = outcome_columns(outcomes);
    let (relays, provider_message_ids) = receipt_columns(outcomes);
    let mut waits = Vec::with_capacity(outcomes.len());
    let mut min_delays = Vec::with_capacity(outcomes.len());
    queue.channel_state(&channel.name).with_scheduler(|scheduler, now| {
        for outcome in outcomes {
            let wait = scheduler.retry_delay(outcome, channel.max_age, now);
            waits.push(interval(wait));
            min_delays.push(scheduler.min_retry_delay(outcome).map(|delay| interval(delay.min(wait))));
        }
    });

    let handover = handover.filter(|_| outcomes.iter().any(|outcome| outcome.ordered));
    let sql = if handover.is_some() { WRITE_AND_HAND_OVER_SQL } else { include_str!("outcome.sql") };
    let tokens: Vec<_> = outcomes.iter().map(|outcome| outcome.token.as_uuid()).collect();
    // The heads of `outcome.sql` and `go_on.sql` list the parameters.
    let statement = sqlx::query(sql)
        .bind(ids)
        .bind(tokens)
        .bind(outcome_names)
        .bind(waits)
        .bind(errors)
        .bind(took)
        .bind(codes)
        .bind(min_delays)
        .bind(relays)
        .bind(provider_message_ids)
        .bind(&*queue.replica)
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

/// Whether the outcome is a success that unblocks no key, and has no reason to store for why it needed no send.
fn is_plain_success(outcome: &Ended<Effect>) -> bool {
    outcome.verdict == Verdict::Succeeded
        && !outcome.ordered
        && outcome.effect.as_ref().and_then(Effect::why_not_sent).is_none()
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
            Verdict::Succeeded => ("succeeded", outcome.effect.as_ref().and_then(Effect::why_not_sent)),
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
        (outcome.delivery.as_uuid(), name, error, took, response_code(outcome))
    };
    outcomes.iter().map(row).collect()
}

/// The relays, and the ids that they gave.
pub(super) fn receipt_columns<'a>(outcomes: &[&'a Ended<Effect>]) -> (Vec<Option<&'a str>>, Vec<Option<&'a str>>) {
    let row = |outcome: &&'a Ended<Effect>| {
        let Some(receipt) = receipt(outcome) else { return (None, None) };
        (Some(receipt.relay.as_str()), receipt.provider_message_id.as_ref().map(ProviderMessageId::as_str))
    };
    outcomes.iter().map(row).collect()
}
