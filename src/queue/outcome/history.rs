//! Reads the history of a delivery's attempts from its own row.

use std::collections::HashMap;

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::DeliveryId;
use serde::Serialize;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::cause::ErrorCause;

const MAX_SHOWN_ATTEMPTS: usize = 20;

/// How an attempt ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum AttemptOutcome {
    /// The receiver has it, unless the attempt has an error. That error says why nothing had to be sent.
    Succeeded,
    /// It failed, but another attempt may succeed.
    Retried,
    /// It could not be made yet, and does not count as an attempt.
    Deferred,
    /// It failed for good.
    Failed,
    /// It is in flight, within its lease.
    UnderWay,
    /// No outcome was stored: the process died or lost the database, or an operator changed the delivery.
    Unrecorded,
}

impl AttemptOutcome {
    /// The word for it in JSON and on the admin page.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Retried => "retried",
            Self::Deferred => "deferred",
            Self::Failed => "failed",
            Self::UnderWay => "under_way",
            Self::Unrecorded => "unrecorded",
        }
    }

    fn from_stored(text: &str) -> Self {
        // The receiver is gone or no longer wants it, so no further attempt can succeed.
        let text = if text == "cancelled" { "failed" } else { text };
        let known = [Self::Succeeded, Self::Retried, Self::Deferred, Self::Failed];
        known.into_iter().find(|outcome| outcome.as_str() == text).unwrap_or(Self::Unrecorded)
    }
}

/// One attempt. Of an unrecorded one, only the number is known. A first attempt that succeeded names no replica, and
/// release 0.1 kept only its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Attempt {
    /// Counts from 1. A deferred attempt shares its number with the next one.
    pub number: u32,
    /// When it began.
    pub started_at: Option<DateTime<Utc>>,
    /// When its outcome was stored.
    pub ended_at: Option<DateTime<Utc>>,
    /// How it ended.
    pub outcome: AttemptOutcome,
    /// The error, as a status code or a kind of error.
    pub error: Option<String>,
    /// The process that made it: see [`Subsystem::replica`](crate::Subsystem::replica).
    pub replica: Option<String>,
    /// The HTTP status or SMTP code of the response. If the attempt made several requests, it is that of the last one.
    pub code: Option<u16>,
    /// How long it took, in milliseconds.
    pub duration_ms: Option<u32>,
    /// The cause of the error, if it is known.
    #[serde(skip)]
    pub(crate) cause: Option<ErrorCause>,
}

impl Attempt {
    /// The outcome as people read it.
    #[doc(hidden)]
    pub fn outcome_in_words(&self) -> String {
        match self.outcome {
            AttemptOutcome::Succeeded if self.error.is_some() => "not sent".to_owned(),
            outcome => outcome.as_str().replace('_', " "),
        }
    }

    const fn without_details(number: u32, outcome: AttemptOutcome) -> Self {
        let started_at = None;
        let ended_at = None;
        let code = None;
        let duration_ms = None;
        Self { number, started_at, ended_at, outcome, error: None, replica: None, code, duration_ms, cause: None }
    }

    fn with_timing(self, ended_at: Option<DateTime<Utc>>, duration_ms: Option<u32>) -> Self {
        let started = |(at, took): (DateTime<Utc>, u32)| at.checked_sub_signed(TimeDelta::milliseconds(took.into()));
        Self { started_at: ended_at.zip(duration_ms).and_then(started), ended_at, duration_ms, ..self }
    }

    /// Parses an entry as `postrider.with_attempt` writes it. Statements find the same fields by
    /// [`attempt_position`](crate::queue::sql::attempt_position).
    fn parse(entry: &str) -> Option<Self> {
        let mut fields = entry.split(' ');
        let number = fields.next()?.parse().ok()?;
        let ended_at = DateTime::from_timestamp_millis(fields.next()?.parse().ok()?)?;
        let took = fields.next()?.parse().ok();
        let outcome = AttemptOutcome::from_stored(fields.next()?);
        let replica = fields.next().map(str::to_owned);
        let error = fields.next().map(str::to_owned);
        let detail = fields.next();
        let cause = detail.and_then(ErrorCause::from_code);
        // Release 0.1 wrote a code only as the error.
        let code = [detail, fields.next(), error.as_deref()].into_iter().find_map(|code| code?.parse().ok());
        Some(
            Self { error, replica, code, cause, ..Self::without_details(number, outcome) }
                .with_timing(Some(ended_at), took),
        )
    }
}

#[derive(sqlx::FromRow)]
struct HistoryRow {
    id: Uuid,
    history: Option<Vec<String>>,
    attempt: i32,
    succeeded_at: Option<DateTime<Utc>>,
    success_millis: Option<i32>,
    success_code: Option<i16>,
    not_sent: Option<String>,
    under_way: bool,
}

/// Reads the latest 20 attempts of a delivery, the oldest first. There are none if there is no such delivery.
///
/// # Errors
/// The database failed.
pub async fn attempt_log(connection: &mut PgConnection, id: DeliveryId) -> Result<Vec<Attempt>, sqlx::Error> {
    Ok(attempt_logs(connection, &[id.as_uuid()]).await?.into_values().next().unwrap_or_default())
}

/// The [`attempt_log`] of each of `ids` that exists.
///
/// # Errors
/// The database failed.
pub async fn attempt_logs(
    connection: &mut PgConnection,
    ids: &[Uuid],
) -> Result<HashMap<Uuid, Vec<Attempt>>, sqlx::Error> {
    let stored: Vec<HistoryRow> = sqlx::query_as(
        "select d.id, d.history, d.attempt, case when d.status = 'succeeded' then d.status_since end as succeeded_at,
                d.success_millis, d.success_code, case when d.status = 'succeeded' then d.last_error end as not_sent,
                coalesce(d.claim_token is not null and d.due_at > pg_catalog.statement_timestamp(), false) as under_way
           from postrider.deliveries d
          where d.id = any ($1)",
    )
    .bind(ids)
    .fetch_all(connection)
    .await?;
    Ok(stored.into_iter().map(|row| (row.id, row.into_attempts())).collect())
}

impl HistoryRow {
    fn into_attempts(self) -> Vec<Attempt> {
        let entries = self.history.unwrap_or_default();
        let last = crate::queue::rows::to_unsigned(self.attempt);
        let mut attempts: Vec<Attempt> = Vec::new();
        // A full history has dropped the attempts before its first entry. These are not unrecorded.
        let mut next = if entries.len() < MAX_SHOWN_ATTEMPTS { 1 } else { u32::MAX };
        for attempt in entries.iter().filter_map(|entry| Attempt::parse(entry)) {
            attempts.extend(unrecorded_attempts(next, attempt.number));
            next = if attempt.outcome == AttemptOutcome::Deferred { attempt.number } else { attempt.number + 1 };
            attempts.push(attempt);
        }
        if next <= last {
            attempts.extend(unrecorded_attempts(next, last));
            let ending = match self.succeeded_at {
                Some(_) => AttemptOutcome::Succeeded,
                None if self.under_way => AttemptOutcome::UnderWay,
                None => AttemptOutcome::Unrecorded,
            };
            let took = self.success_millis.map(crate::queue::rows::to_unsigned);
            attempts.push(Attempt::without_details(last, ending).with_timing(self.succeeded_at, took));
        }
        if let Some(success) = attempts.last_mut().filter(|last| last.outcome == AttemptOutcome::Succeeded) {
            success.code = self.success_code.and_then(|code| code.try_into().ok());
            success.error = success.error.take().or(self.not_sent);
        }
        attempts.split_off(attempts.len().saturating_sub(MAX_SHOWN_ATTEMPTS))
    }
}

/// The unrecorded attempts from `next` up to, but not including, `until`, as far as they may be shown.
fn unrecorded_attempts(next: u32, until: u32) -> impl Iterator<Item = Attempt> {
    let first = next.max(until.saturating_sub(u32::try_from(MAX_SHOWN_ATTEMPTS).unwrap_or(u32::MAX)));
    (first..until).map(|number| Attempt::without_details(number, AttemptOutcome::Unrecorded))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn outcomes_from_row(
        history: &[&str],
        attempt: i32,
        succeeded: bool,
        under_way: bool,
    ) -> Vec<(u32, AttemptOutcome)> {
        let history = (!history.is_empty()).then(|| history.iter().copied().map(str::to_owned).collect());
        let succeeded_at = succeeded.then(|| DateTime::from_timestamp(1_800_000_000, 0).unwrap());
        let attempts = HistoryRow {
            id: Uuid::nil(),
            history,
            attempt,
            succeeded_at,
            success_millis: None,
            success_code: None,
            not_sent: None,
            under_way,
        }
        .into_attempts();
        attempts.iter().map(|attempt| (attempt.number, attempt.outcome)).collect()
    }

    #[test]
    fn attempts_missing_from_the_history_are_inferred_from_the_row() {
        use AttemptOutcome::{Deferred, Retried, Succeeded, UnderWay, Unrecorded};
        assert_eq!(outcomes_from_row(&[], 0, false, false), []);
        assert_eq!(outcomes_from_row(&[], 1, true, false), [(1, Succeeded)]);
        assert_eq!(outcomes_from_row(&[], 1, false, true), [(1, UnderWay)]);
        // The process of the first attempt died, and the second attempt is in flight.
        assert_eq!(outcomes_from_row(&[], 2, false, true), [(1, Unrecorded), (2, UnderWay)]);
        let retried = "2 1800000000000 12 retried ab12cd34 503";
        assert_eq!(outcomes_from_row(&[retried], 2, false, false), [(1, Unrecorded), (2, Retried)]);
        let deferred = "1 1800000000000 12 deferred ab12cd34 signing_key";
        assert_eq!(outcomes_from_row(&[deferred], 0, false, false), [(1, Deferred)]);
        assert_eq!(outcomes_from_row(&[deferred], 1, false, true), [(1, Deferred), (1, UnderWay)]);
    }

    #[test]
    fn only_the_latest_20_attempts_are_listed() {
        let history: Vec<String> = (31..=50).map(|n| format!("{n} 1800000000000 12 retried ab12cd34 503")).collect();
        let history: Vec<&str> = history.iter().map(String::as_str).collect();
        assert_eq!(outcomes_from_row(&history, 50, false, false).len(), 20);
        assert_eq!(outcomes_from_row(&history, 51, false, true).last(), Some(&(51, AttemptOutcome::UnderWay)));
        assert_eq!(outcomes_from_row(&[], 1_000_000, false, false).len(), 20);
    }

    #[test]
    fn a_success_without_a_send_is_not_shown_as_succeeded() {
        let mut attempt = Attempt::without_details(1, AttemptOutcome::Succeeded);
        assert_eq!(attempt.outcome_in_words(), "succeeded");
        attempt.error = Some("gone".to_owned());
        assert_eq!(attempt.outcome_in_words(), "not sent");
    }
}
