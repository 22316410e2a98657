//! Runs `facts.sql`, which reads a [`Sample`] of deliveries and adds up those that are alike. The statement looks nothing up for a
//! delivery without an ordering key, so it costs about as much as the pages that the sample lies on.

use std::collections::HashSet;

use sqlx::{AssertSqlSafe, PgConnection};
use uuid::Uuid;

use super::TEST_SUBJECT;
use super::sample::{COLUMNS, LATE_SINCE, Sample};
use super::scene::Scene;
use crate::model::diagnosis::{BUILT_IN_CHANNELS, DeliveryGroup, ROUTINE_DEFERRAL_REASONS};
use crate::model::policy::SIMPLE_CHANNEL_OWNER;
use crate::queue::inspect::bounded_count::COUNTED;
use crate::queue::sql::{attempt_field, attempt_position, cause, last_attempt, unfinished, was_cancelled_by_postrider};

/// The parameters of a sample. Each sample uses only some of them.
#[derive(Clone, Copy, Default)]
struct Wanted<'a> {
    ids: &'a [Uuid],
    status: &'a str,
    owner: &'a str,
    /// The sample has a tenth of the usual size.
    is_small: bool,
}

pub(super) async fn by_id(
    connection: &mut PgConnection,
    scene: &Scene,
    ids: &[Uuid],
) -> Result<Vec<DeliveryGroup>, sqlx::Error> {
    read(connection, scene, Sample::ById, &scene.channels, Wanted { ids, ..Wanted::default() }).await
}

pub(super) async fn of_owner(
    connection: &mut PgConnection,
    scene: &Scene,
    owner: &str,
) -> Result<Vec<DeliveryGroup>, sqlx::Error> {
    let mut all = Vec::new();
    for status in ["pending", "failed"] {
        let wanted = Wanted { status, owner, ..Wanted::default() };
        all.extend(read(connection, scene, Sample::OfOwner, &scene.channels, wanted).await?);
    }
    Ok(all)
}

/// Reads the deliveries that may be in trouble: reset links that have ended unsent, pending deliveries, and failed ones.
pub(super) async fn in_trouble(
    connection: &mut PgConnection,
    scene: &Scene,
) -> Result<Vec<DeliveryGroup>, sqlx::Error> {
    let small = Wanted { is_small: true, ..Wanted::default() };
    let mut all = read(connection, scene, Sample::EndedLinks, &scene.channels, small).await?;

    // The oldest deliveries can all be delayed on purpose.
    let further = [Sample::WithError, Sample::SomeOfEachError, Sample::LongestReady];
    all.extend(of_status(connection, scene, "pending", Sample::Oldest, &further).await?);

    // One receiver can have all the latest failures.
    let further = [Sample::SomeOfEachError];
    all.extend(of_status(connection, scene, "failed", Sample::Latest, &further).await?);
    Ok(all)
}

/// Reads the `first` sample of each channel. It can miss some trouble if a channel has more deliveries than fit, so such a channel
/// also gets the `further` samples, which are small.
async fn of_status(
    connection: &mut PgConnection,
    scene: &Scene,
    status: &str,
    first: Sample,
    further: &[Sample],
) -> Result<Vec<DeliveryGroup>, sqlx::Error> {
    let wanted = Wanted { status, ..Wanted::default() };
    let mut found = read(connection, scene, first, &scene.channels, wanted).await?;

    let mut cut_channels = scene.channels.clone();
    cut_channels.retain(|channel| found.iter().any(|one| one.channel == *channel && one.counts.is_truncated));
    for sample in further {
        let mut more = read(connection, scene, *sample, &cut_channels, Wanted { is_small: true, ..wanted }).await?;
        let known: HashSet<_> = found.iter().map(Kind::of).collect();
        more.retain(|one| !known.contains(&Kind::of(one)));
        found.extend(more);
    }
    Ok(found)
}

/// A kind of trouble. Samples overlap, so each kind counts only from the first sample that has it.
#[derive(PartialEq, Eq, Hash)]
struct Kind<'a> {
    channel: &'a str,
    owner: &'a str,
    error: &'a str,
    is_head: bool,
    is_late_or_has_fault: bool,
}

impl<'a> Kind<'a> {
    fn of(facts: &'a DeliveryGroup) -> Self {
        Self {
            channel: &facts.channel,
            owner: &facts.owner,
            error: &facts.fault.error,
            is_head: facts.is_head,
            is_late_or_has_fault: facts.is_late || facts.has_fault,
        }
    }
}

/// Reads one sample of each of `channels`, in one statement.
async fn read(
    connection: &mut PgConnection,
    scene: &Scene,
    sample: Sample,
    channels: &[String],
    wanted: Wanted<'_>,
) -> Result<Vec<DeliveryGroup>, sqlx::Error> {
    if channels.is_empty() {
        return Ok(Vec::new());
    }
    let unserved: Vec<_> = channels.iter().filter(|channel| scene.why_unserved(channel).is_some()).collect();
    let successes: Vec<_> = channels.iter().filter_map(|channel| scene.successes.get(channel)).collect();
    let last_success: Vec<_> = successes.iter().map(|one| one.last_at).collect();
    let counted_since: Vec<_> = successes.iter().map(|one| one.counted_since).collect();
    let most = if wanted.is_small { COUNTED / 10 } else { COUNTED };
    let mut found: Vec<DeliveryGroup> = sqlx::query_as(AssertSqlSafe(statement(sample)))
        .bind(unserved) // $1
        .bind(BUILT_IN_CHANNELS) // $2
        .bind(ROUTINE_DEFERRAL_REASONS) // $3
        .bind(TEST_SUBJECT) // $4
        .bind(channels) // $5
        .bind(last_success) // $6
        .bind(counted_since) // $7
        .bind(scene.recent) // $8
        .bind(most + 1) // $9: one more delivery shows that the sample is cut
        .bind(wanted.ids) // $10
        .bind(wanted.status) // $11
        .bind(wanted.owner) // $12
        .persistent(false)
        .fetch_all(connection)
        .await?;
    for channel in channels {
        let of_channel = found.iter_mut().filter(|one| one.channel == *channel).collect();
        mark_cut_counts(of_channel, sample, most);
    }
    Ok(found)
}

fn statement(sample: Sample) -> String {
    format!(
        include_str!("facts.sql"),
        sample = sample.query(),
        columns = COLUMNS,
        provider = SIMPLE_CHANNEL_OWNER,
        late_since = LATE_SINCE,
        unfinished = unfinished!(),
        was_cancelled_by_postrider = was_cancelled_by_postrider!(),
        first_attempt_ended_at_millis = attempt_field!("d.history[1]", ended_at_millis),
        last_attempt_outcome = last_attempt!(outcome),
        last_attempt_error = last_attempt!(error),
        last_attempt_cause = cause!(),
        position_of_error = attempt_position!(error),
        position_of_detail = attempt_position!(detail),
    )
}

/// Marks the counts of one channel that may be too low, because the sample has left deliveries out.
fn mark_cut_counts(of_channel: Vec<&mut DeliveryGroup>, sample: Sample, most: i64) {
    let deliveries: i64 = of_channel.iter().map(|one| one.counts.deliveries).sum();
    let is_complete = deliveries <= most && sample != Sample::SomeOfEachError;
    if is_complete {
        return;
    }
    // A sample of the latest failures that has reached old ones has all the others.
    let has_all_recent = sample == Sample::Latest && of_channel.iter().any(|one| one.is_old);
    for one in of_channel {
        one.counts.is_truncated = one.is_old || !has_all_recent;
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
