//! Runs `facts.sql`, which reads a [`SampleKind`] of deliveries and adds up those that are alike. The statement looks
//! nothing up for a delivery without an ordering key, so it costs about as much as the pages that the sample lies on.

use std::collections::HashSet;

use sqlx::{AssertSqlSafe, PgConnection};
use uuid::Uuid;

use super::TEST_SUBJECT;
use super::context::DiagnosisContext;
use super::sample::{COLUMNS_SQL, LATE_CUTOFF_SQL, SampleKind};
use crate::model::diagnosis::{BUILT_IN_CHANNELS, DeliveryGroup, counts_replaced};
use crate::model::error_kinds::KindTrait;
use crate::model::policy::{MAIL_CHANNELS, SIMPLE_CHANNEL_OWNER};
use crate::queue::inspect::bounded_count::MAX_COUNT;
use crate::queue::restore::mail::is_set_aside;
use crate::queue::sql::{
    attempt_field, attempt_position, count_unfinished, last_attempt, last_attempt_cause, was_cancelled_by_postrider,
};

/// The parameters of a sample. Each sample uses only some of them.
#[derive(Clone, Copy, Default)]
struct SampleParameters<'a> {
    ids: &'a [Uuid],
    status: &'a str,
    owner: &'a str,
    /// The sample has a tenth of the usual size.
    is_small: bool,
}

pub(super) async fn read_by_ids(
    connection: &mut PgConnection,
    context: &DiagnosisContext,
    ids: &[Uuid],
) -> Result<Vec<DeliveryGroup>, sqlx::Error> {
    read_sample(
        connection,
        context,
        SampleKind::ById,
        &context.channels,
        SampleParameters { ids, ..SampleParameters::default() },
    )
    .await
}

pub(super) async fn read_for_owner(
    connection: &mut PgConnection,
    context: &DiagnosisContext,
    owner: &str,
) -> Result<Vec<DeliveryGroup>, sqlx::Error> {
    let mut all = Vec::new();
    for status in ["pending", "failed"] {
        let parameters = SampleParameters { status, owner, ..SampleParameters::default() };
        all.extend(read_sample(connection, context, SampleKind::ByOwner, &context.channels, parameters).await?);
    }
    Ok(all)
}

/// Reads the deliveries that may have problems: reset links that have ended unsent, pending deliveries, and failed
/// ones.
pub(super) async fn read_problem_candidates(
    connection: &mut PgConnection,
    context: &DiagnosisContext,
) -> Result<Vec<DeliveryGroup>, sqlx::Error> {
    let small = SampleParameters { is_small: true, ..SampleParameters::default() };
    let mut all = read_sample(connection, context, SampleKind::EndedLinks, &context.channels, small).await?;

    // The oldest deliveries can all be delayed on purpose.
    let further = [SampleKind::WithError, SampleKind::SomeOfEachError, SampleKind::LongestReady];
    all.extend(read_by_status(connection, context, "pending", SampleKind::Oldest, &further).await?);

    // One receiver can have all the latest failures.
    let further = [SampleKind::SomeOfEachError];
    all.extend(read_by_status(connection, context, "failed", SampleKind::Latest, &further).await?);
    Ok(all)
}

/// Reads the replaced deliveries of each channel, if one of its `current` ones came after its last success.
pub(super) async fn read_replaced(
    connection: &mut PgConnection,
    context: &DiagnosisContext,
    current: &[DeliveryGroup],
) -> Result<Vec<DeliveryGroup>, sqlx::Error> {
    let mut channels = context.channels.clone();
    channels.retain(|channel| {
        counts_replaced(channel)
            && current.iter().any(|group| group.channel == *channel && group.counts.after_success > 0)
    });
    let small = SampleParameters { is_small: true, ..SampleParameters::default() };
    read_sample(connection, context, SampleKind::Replaced, &channels, small).await
}

/// Reads the `first` sample of each channel. It can miss some problems if a channel has more deliveries than fit, so
/// such a channel also gets the `further` samples, which are small.
async fn read_by_status(
    connection: &mut PgConnection,
    context: &DiagnosisContext,
    status: &str,
    first: SampleKind,
    further: &[SampleKind],
) -> Result<Vec<DeliveryGroup>, sqlx::Error> {
    let parameters = SampleParameters { status, ..SampleParameters::default() };
    let mut found = read_sample(connection, context, first, &context.channels, parameters).await?;

    let mut cut_channels = context.channels.clone();
    cut_channels.retain(|channel| found.iter().any(|group| group.channel == *channel && group.counts.is_truncated));
    for sample in further {
        let mut more =
            read_sample(connection, context, *sample, &cut_channels, SampleParameters { is_small: true, ..parameters })
                .await?;
        let known: HashSet<_> = found.iter().map(ProblemKey::from_group).collect();
        more.retain(|group| !known.contains(&ProblemKey::from_group(group)));
        found.extend(more);
    }
    Ok(found)
}

/// A kind of problem. Samples overlap, so each kind counts only from the first sample that has it.
#[derive(PartialEq, Eq, Hash)]
struct ProblemKey<'a> {
    channel: &'a str,
    owner: &'a str,
    error: &'a str,
    is_head: bool,
    is_late_or_has_fault: bool,
}

impl<'a> ProblemKey<'a> {
    fn from_group(group: &'a DeliveryGroup) -> Self {
        Self {
            channel: &group.channel,
            owner: &group.owner,
            error: &group.fault.error,
            is_head: group.is_head,
            is_late_or_has_fault: group.is_late || group.has_fault,
        }
    }
}

/// Reads one sample of each of `channels`, in one statement.
async fn read_sample(
    connection: &mut PgConnection,
    context: &DiagnosisContext,
    sample: SampleKind,
    channels: &[String],
    parameters: SampleParameters<'_>,
) -> Result<Vec<DeliveryGroup>, sqlx::Error> {
    if channels.is_empty() {
        return Ok(Vec::new());
    }

    let unserved: Vec<_> = channels.iter().filter(|channel| context.why_unserved(channel).is_some()).collect();
    let successes: Vec<_> = channels.iter().filter_map(|channel| context.successes.get(channel)).collect();
    let last_success: Vec<_> = successes.iter().map(|success| success.last_at).collect();
    let counted_since: Vec<_> = successes.iter().map(|success| success.counted_since).collect();
    let limit = if parameters.is_small { MAX_COUNT / 10 } else { MAX_COUNT };

    let mut groups: Vec<DeliveryGroup> = sqlx::query_as(AssertSqlSafe(build_sql(sample)))
        .bind(unserved) // $1
        .bind(BUILT_IN_CHANNELS) // $2
        .bind(KindTrait::Routine.names()) // $3
        .bind(TEST_SUBJECT) // $4
        .bind(channels) // $5
        .bind(last_success) // $6
        .bind(counted_since) // $7
        .bind(context.recent_since) // $8
        .bind(limit + 1) // $9: one more delivery shows that the sample is cut
        .bind(parameters.ids) // $10
        .bind(parameters.status) // $11
        .bind(parameters.owner) // $12
        .bind(KindTrait::TimeRanOut.names()) // $13
        .bind(KindTrait::AlwaysAFault.names()) // $14
        .bind(KindTrait::Unreadable.names()) // $15
        .bind(MAIL_CHANNELS) // $16
        .persistent(false)
        .fetch_all(connection)
        .await?;

    for channel in channels {
        let of_channel = groups.iter_mut().filter(|group| group.channel == *channel).collect();
        mark_truncated_counts(of_channel, sample, limit);
    }
    Ok(groups)
}

fn build_sql(sample: SampleKind) -> String {
    format!(
        include_str!("facts.sql"),
        sample = sample.to_sql(),
        columns = COLUMNS_SQL,
        provider = SIMPLE_CHANNEL_OWNER,
        late_since = LATE_CUTOFF_SQL,
        is_set_aside = is_set_aside!(),
        unfinished = count_unfinished!(),
        was_cancelled_by_postrider = was_cancelled_by_postrider!(),
        first_attempt_ended_at_millis = attempt_field!("d.history[1]", ended_at_millis),
        nth_attempt_error = attempt_field!("d.history[a.n]", error),
        next_attempt_ended_at_millis = attempt_field!("d.history[a.n + 1]", ended_at_millis),
        last_attempt_outcome = last_attempt!(outcome),
        last_attempt_error = last_attempt!(error),
        last_attempt_cause = last_attempt_cause!(),
        position_of_error = attempt_position!(error),
        position_of_detail = attempt_position!(detail),
    )
}

/// Marks the counts of one channel that may be too low, because the sample has left deliveries out.
fn mark_truncated_counts(of_channel: Vec<&mut DeliveryGroup>, sample: SampleKind, limit: i64) {
    let deliveries: i64 = of_channel.iter().map(|group| group.counts.deliveries).sum();
    let is_complete = deliveries <= limit && sample != SampleKind::SomeOfEachError;
    if is_complete {
        return;
    }
    // A sample of the latest failures that has reached old ones has all the others.
    let has_all_recent = sample == SampleKind::Latest && of_channel.iter().any(|group| group.is_old);
    for group in of_channel {
        group.counts.is_truncated = group.is_old || !has_all_recent;
    }
}

#[test]
#[allow(clippy::unwrap_used)]
fn both_copies_of_the_rule_for_a_fault_are_the_same() {
    let statement = Vec::from_iter(include_str!("facts.sql").split_whitespace()).join(" ");
    let (before, after) = statement.split_once(" as has_fault").unwrap();
    let (_, rule) = before.rsplit_once("f.is_head and ").unwrap();
    assert!(after.contains(rule), "{rule}");
}
