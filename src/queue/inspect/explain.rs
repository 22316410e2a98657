//! Reads the times and the other deliveries that belong to the reason of one delivery.

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::{ChannelPolicy, DeliveryId};
use sqlx::PgConnection;
use uuid::Uuid;

use super::problems::single::read_findings;
use super::receipt::StoredReceipt;
use super::why::{MAX_COUNTED_DELIVERIES, RECEIVER_FAILING_ERROR, Why};
use crate::model::boxed::BoxFuture;
use crate::model::diagnosis::{
    AttemptError, DelayCause, DeliverySituation, DeliveryState, Diagnosis, Finding, StateLabel,
};
use crate::model::error_kinds::ADDRESS_HELD;
use crate::model::hold::HoldKind;
use crate::model::policy::MAIL_CHANNELS;
use crate::queue::scheduler::LARGE_BODY_BYTES;
use crate::queue::sql::{count_in_flight, estimate_in_flight, is_ready};

/// Explains why a delivery is where it is, with the most important reason first, and returns the time at which that was
/// true. Returns `None` if there is no such delivery. The maximum age is what a running process declared, or that of
/// `policies` if none has. Only indexes are read, and a bounded number of entries.
///
/// # Errors
/// The database failed.
pub async fn explain(
    connection: &mut PgConnection,
    id: DeliveryId,
    policies: &[ChannelPolicy],
) -> Result<Option<(DateTime<Utc>, Vec<Why>)>, sqlx::Error> {
    let Some(own) = DeliveryReasons::read(connection, id, policies).await? else { return Ok(None) };
    let mut reasons = own.reasons;
    if let Some(other) = reasons.iter().find_map(Why::other) {
        reasons.extend(
            DeliveryReasons::read(connection, other, policies).await?.into_iter().flat_map(|other| other.reasons),
        );
    }
    reasons.extend(own.expires);
    Ok(Some((own.now, reasons)))
}

/// Why a delivery is where it is, as the admin page and the command line show it.
#[derive(Debug, Clone)]
pub struct Explanation {
    /// The reason that lists and the summary give too.
    pub diagnosis: Diagnosis,
    /// The first is the diagnosis. The others add times, counts and other deliveries.
    pub lines: Vec<ExplanationLine>,
    /// The time at which this was true.
    pub now: DateTime<Utc>,
}

/// A part of an [`Explanation`].
#[derive(Debug, Clone)]
pub struct ExplanationLine {
    /// One or two sentences.
    pub text: String,
    /// The other delivery that the text names.
    pub other: Option<DeliveryId>,
    /// The text is about the delivery that an earlier line has named.
    pub is_about_other: bool,
}

/// Like [`explain`], in sentences. They name the delivery's `receipt` too.
///
/// # Errors
/// The database failed.
pub async fn read_explanation(
    connection: &mut PgConnection,
    id: DeliveryId,
    receipt: &StoredReceipt,
    policies: &[ChannelPolicy],
) -> Result<Option<Explanation>, sqlx::Error> {
    let Some(own) = DeliveryReasons::read(connection, id, policies).await? else { return Ok(None) };
    let now = own.now;

    let mut lines = Vec::new();
    if !own.waits_for_earlier_mail() {
        lines.push(ExplanationLine::of_diagnosis(&own.diagnosis));
    }
    lines.extend(own.reasons.iter().filter_map(|why| own.detail_line(why, Some(receipt), now)));
    lines.extend(own.enhanced_code.as_deref().map(ExplanationLine::of_enhanced_code));

    if let Some(other_id) = own.reasons.iter().find_map(Why::other)
        && let Some(other) = DeliveryReasons::read(connection, other_id, policies).await?
    {
        let is_same_diagnosis = other.diagnosis.sentence == own.diagnosis.sentence;
        let diagnosis = (!is_same_diagnosis).then(|| ExplanationLine::of_diagnosis(&other.diagnosis));
        let details = other.reasons.iter().filter_map(|why| other.detail_line(why, None, now));
        lines.extend(diagnosis.into_iter().chain(details).map(|line| ExplanationLine { is_about_other: true, ..line }));
    }

    lines.extend(own.expires.as_ref().and_then(|why| own.detail_line(why, Some(receipt), now)));
    Ok(Some(Explanation { diagnosis: own.diagnosis, lines, now }))
}

impl ExplanationLine {
    fn of_diagnosis(diagnosis: &Diagnosis) -> Self {
        Self { text: diagnosis.sentence.clone(), other: None, is_about_other: false }
    }

    /// The second number says what the code is about (RFC 3463 3).
    fn of_enhanced_code(code: &str) -> Self {
        let about = match code.split('.').nth(1) {
            Some("1") => ", which is about an address",
            Some("2") => ", which is about the mailbox",
            Some("3") => ", which is about the mail system",
            Some("4") => ", which is about the network or the route",
            Some("5") => ", which is about the protocol",
            Some("6") => ", which is about the content",
            Some("7") => ", which is about a policy, such as a block",
            _ => "",
        };
        Self {
            text: format!("The relay's last reply had the status {code}{about}."),
            other: None,
            is_about_other: false,
        }
    }
}

struct DeliveryReasons {
    diagnosis: Diagnosis,
    reasons: Vec<Why>,
    expires: Option<Why>,
    enhanced_code: Option<String>,
    now: DateTime<Utc>,
}

#[derive(sqlx::FromRow)]
struct WaitDetails {
    now: DateTime<Utc>,
    attempt: i32,
    ages_from: DateTime<Utc>,
    max_age_millis: Option<i64>,
    expires_at: Option<DateTime<Utc>>,
    key_rests_until: Option<DateTime<Utc>>,
    owners_attempts: i64,
    /// The first unfinished delivery of its key, and the number of those before and behind it.
    head: Option<Uuid>,
    before: i64,
    behind: i64,
    earlier_mail: Option<Uuid>,
    /// That of the last attempt, if a relay has refused it.
    enhanced_code: Option<String>,
}

impl DeliveryReasons {
    /// The diagnosis calls such a mail due, because lists do not pay for the search that finds the earlier one.
    fn waits_for_earlier_mail(&self) -> bool {
        self.diagnosis.label == StateLabel::Due && matches!(self.reasons[..], [Why::Behind(..)])
    }

    /// The line for one reason, unless it adds nothing to the diagnosis.
    fn detail_line(&self, why: &Why, receipt: Option<&StoredReceipt>, now: DateTime<Utc>) -> Option<ExplanationLine> {
        let with_receipt = receipt.and_then(|receipt| why.detail_with_receipt(receipt, now));
        let text = with_receipt.or_else(|| why.detail_for_diagnosis(&self.diagnosis, now))?;
        Some(ExplanationLine { text, other: why.other(), is_about_other: false })
    }

    fn read<'a>(
        connection: &'a mut PgConnection,
        id: DeliveryId,
        policies: &'a [ChannelPolicy],
    ) -> BoxFuture<'a, Result<Option<Self>, sqlx::Error>> {
        Box::pin(async move {
            let finding = read_findings(connection, &[id.as_uuid()]).await?.pop();
            let Some((finding, details)) = finding.zip(read_wait_details(connection, id).await?) else {
                return Ok(None);
            };

            let given_policy = || policies.iter().find(|policy| policy.name.as_str() == finding.group.channel);
            let max_age = match details.max_age_millis {
                Some(millis) => TimeDelta::try_milliseconds(millis),
                None => given_policy().and_then(|policy| TimeDelta::from_std(policy.max_age).ok()),
            };
            // A hold stops the channel's maximum age, unless probes test the receiver. The delivery's own expiry stays.
            let is_ageing = (finding.restrictions.held_since.is_none() || finding.restrictions.is_probed)
                && finding.group.fault.error != ADDRESS_HELD.name();
            let channel_expiry = max_age.filter(|_| is_ageing).map(|max_age| details.ages_from + max_age);
            let expires_at = channel_expiry
                .into_iter()
                .chain(details.expires_at)
                .min()
                .filter(|_| finding.group.status == DeliveryState::Pending);

            let reasons = build_reasons(&finding, &details, expires_at.is_some_and(|at| at <= details.now));
            Ok(Some(Self {
                diagnosis: finding.diagnosis,
                reasons,
                expires: expires_at.map(Why::Expires),
                enhanced_code: details.enhanced_code,
                now: details.now,
            }))
        })
    }
}

/// Reads the delivery's times and what it waits behind. `$2` limits the counts, `$3` is the size of a large body, and
/// `$4` has the mail channels.
///
/// The lease is unknown here, so a mail's wait of 2 s for a new attempt counts as the owner's turn.
async fn read_wait_details(connection: &mut PgConnection, id: DeliveryId) -> Result<Option<WaitDetails>, sqlx::Error> {
    let details = sqlx::query_as(concat!(
        "select pg_catalog.statement_timestamp() as now, w.attempt, w.expires_at,
                (select a from postrider.age_start(since => w.status_since, channel => w.channel, owner => w.owner) a) as ages_from,
                (select (extract(epoch from c.max_age) * 1000)::bigint from postrider.channels c where c.name = w.channel) as max_age_millis,
                (select o.held_until from postrider.delivery_orderings o
                  where o.channel = w.channel and o.ordering_key = w.ordering_key and o.held_until >= w.due_at) as key_rests_until,
                ", estimate_in_flight!("w.channel", "w.owner", "$2"), " as owners_attempts, k.head, k.before, k.behind,
                case when w.channel = any ($4) then postrider.earlier_mail(
                    of_channel => w.channel, of_owner => w.owner, recorded => w.created_at, lease => null, large => $3, is_claim => false)
                 end as earlier_mail,
                pg_catalog.substring(w.history[pg_catalog.cardinality(w.history)], ' ([45][.][0-9]+[.][0-9]+)$') as enhanced_code
           from postrider.deliveries w
          cross join lateral (
                select (pg_catalog.array_agg(k.id order by k.ordinal))[1] as head,
                       pg_catalog.count(*) filter (where k.ordinal < w.ordinal) as before,
                       pg_catalog.count(*) filter (where k.ordinal > w.ordinal) as behind
                  from (select d.id, d.ordinal from postrider.deliveries d
                         where d.channel = w.channel and d.ordering_key = w.ordering_key
                           and d.status in ('pending', 'failed') and d.id <> w.id
                         order by d.ordinal
                         limit $2) k) k
          where w.id = $1",
    ));

    details
        .bind(id.as_uuid())
        .bind(MAX_COUNTED_DELIVERIES)
        .bind(LARGE_BODY_BYTES)
        .bind(MAIL_CHANNELS)
        .fetch_optional(connection)
        .await
}

/// Lists why the delivery is in its current state, with the most important reason first.
fn build_reasons(finding: &Finding, details: &WaitDetails, has_expired: bool) -> Vec<Why> {
    let Finding { group, situation, restrictions, .. } = finding;
    let since = group.counts.since;
    let due_at = group.counts.due_at;
    let waits_behind = |other: Uuid, count| vec![Why::Behind(DeliveryId::from_uuid(other), count)];

    match situation {
        DeliverySituation::Delivered => return vec![Why::Succeeded(since)],
        DeliverySituation::NotNeeded(fault) => return vec![Why::Cancelled(since, Some(fault.error.clone()))],
        DeliverySituation::TestFailed(_) | DeliverySituation::CancelledAfter(_) => {
            return vec![Why::Cancelled(since, None)];
        }
        DeliverySituation::Cancelled(fault) => {
            let since = if group.status == DeliveryState::CancelPostponed { details.now } else { since };
            return vec![Why::Cancelled(since, fault.as_ref().and_then(format_error))];
        }
        DeliverySituation::Failed(fault) => {
            let holds_back = (details.behind > 0).then_some(Why::HoldsBack(details.behind));
            return [Why::Failed(since, format_error(fault))].into_iter().chain(holds_back).collect();
        }
        // Its due time is not its own until the release.
        DeliverySituation::Restored if group.is_set_aside => {
            return Vec::from_iter(restraint_reason(finding, details.now));
        }
        // The lease stays after a failed effect, and is the wait for the next attempt.
        DeliverySituation::Retrying(fault) if !group.is_due && fault.is_failed_effect() => {
            return vec![Why::Backoff(due_at, details.attempt, fault.error.clone())];
        }
        _ if group.is_claimed && !group.is_due => return vec![Why::UnderWay(due_at)],
        _ => {}
    }
    if let Some(head) = details.head
        && !group.is_head
        && details.before > 0
    {
        return waits_behind(head, details.before);
    }

    let mut reasons = Vec::from_iter(restraint_reason(finding, details.now));
    reasons.extend(group.is_claimed.then_some(Why::LeaseEnded(due_at)));
    if !group.is_due {
        reasons.push(match (details.key_rests_until, format_error(&group.fault)) {
            (Some(until), _) => Why::KeyRests(until),
            (None, Some(error)) => Why::Backoff(due_at, details.attempt.max(1), error),
            (None, None) => Why::Delayed(due_at),
        });
    } else if reasons.is_empty() {
        if let Some(earlier) = details.earlier_mail.filter(|_| !has_expired) {
            return waits_behind(earlier, 1);
        }
        let takes_turns = details.owners_attempts > 0 || restrictions.turn_at > Some(details.now);
        reasons.push(if takes_turns { Why::OwnersTurn(details.owners_attempts) } else { Why::Due(due_at) });
    }

    if let DeliverySituation::Late(DelayCause::Unserved(_) | DelayCause::ActorsDown) = situation {
        reasons.push(Why::NobodyServes(group.channel.clone()));
    }
    reasons
}

fn restraint_reason(
    Finding { group: facts, restrictions: restraint, .. }: &Finding,
    now: DateTime<Utc>,
) -> Option<Why> {
    let by = restraint.held_by.clone().unwrap_or_default();
    let turn_at = restraint.turn_at.unwrap_or(now);
    Some(match (restraint.held_since, restraint.hold_kind) {
        (Some(since), Some(HoldKind::Automatic)) => Why::ReceiverDead(since, restraint.is_probed.then_some(turn_at)),
        (Some(since), Some(HoldKind::Customer)) => Why::Held(since, format!("its customer ({by})")),
        (Some(since), _) => Why::Held(since, by),
        _ if restraint.was_asked_to_wait => Why::AskedToWait(turn_at),
        _ if restraint.is_paused && facts.is_due => Why::Backoff(turn_at, 0, RECEIVER_FAILING_ERROR.to_owned()),
        _ => return None,
    })
}

/// A channel's own kind of error comes with the meaning that the channel has declared, and `tls` as its cause.
fn format_error(AttemptError { error, cause, meaning }: &AttemptError) -> Option<String> {
    let declared = meaning.as_ref().map(|meaning| format!("{meaning} ({error})"));
    declared.or(cause.clone().filter(|_| error == "tls")).or((!error.is_empty()).then(|| error.clone()))
}
