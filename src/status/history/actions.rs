//! Reads the history of actions a page at a time, the latest first.

use std::fmt;
use std::str::FromStr;

use chrono::{DateTime, SecondsFormat, Utc};
use sqlx::{AssertSqlSafe, PgConnection};
use uuid::Uuid;

use crate::queue::{IS_OPERATOR_ACTION_SQL, OperatorAct, Period, merge_action_batches};

/// The limit for one page. Each batch of an action is a row.
/// Only the time has an index, so another filter could read all of them.
const MAX_SCANNED_ROWS: i64 = 10_000;

/// Whether the row `e` matches the filter.
const MATCHES_FILTER_SQL: &str = "
    ($1::text is null or e.kind ~ $1 or ($12 and e.payload ? 'announcement'))
    and (not $2 or pg_catalog.starts_with(e.payload ->> 'by', 'token '))
    and ($3::text is null or pg_catalog.strpos(pg_catalog.lower(e.payload ->> 'by'), pg_catalog.lower($3)) > 0)
    and ($4::text is null or e.payload ->> 'owner' = any ($5::text[]) or e.payload -> 'receivers' ?| $5::text[]
         or e.payload #>> '{filter,owner}' = any ($5::text[])
         or pg_catalog.strpos(pg_catalog.lower((e.payload - 'by')::text), pg_catalog.lower($4)) > 0)";

/// A group of actions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ActionTopic {
    /// Retries, cancels and other actions on deliveries.
    Deliveries,
    /// Holds and releases.
    Holds,
    /// Actions on endpoints, clients, streams and destinations.
    Receivers,
    /// Announcements, their withdrawals, and other actions whose filter names one.
    Announcements,
    /// Tokens that operators added and revoked.
    Tokens,
    /// People whom operators erased.
    Erasures,
    /// Tokens that a portal added and revoked. No other topic has them, and no list without a topic.
    SignIns,
}

impl ActionTopic {
    /// All of them.
    pub const ALL: &[Self] = &[
        Self::Deliveries,
        Self::Holds,
        Self::Receivers,
        Self::Announcements,
        Self::Tokens,
        Self::Erasures,
        Self::SignIns,
    ];

    /// The word for it in links and on the command line.
    pub const fn as_str(self) -> &'static str {
        self.name_and_kind_pattern().0
    }

    /// The kinds are a regular expression.
    const fn name_and_kind_pattern(self) -> (&'static str, &'static str) {
        match self {
            Self::Deliveries => ("deliveries", "^(deliver|key_|receiver_replayed)"),
            Self::Holds => ("holds", "_(held|released)$"),
            Self::Receivers => ("receivers", "^(receiver|endpoints)_"),
            Self::Announcements => ("announcements", "^announce"),
            Self::Tokens => ("tokens", "^token_"),
            Self::Erasures => ("erasures", "^person_erased$"),
            Self::SignIns => ("sign-ins", "^token_"),
        }
    }
}

impl FromStr for ActionTopic {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = || Self::ALL.iter().map(|topic| topic.as_str()).collect::<Vec<_>>().join(", ");
        Self::ALL
            .iter()
            .copied()
            .find(|topic| topic.as_str() == text)
            .ok_or_else(|| format!("expected one of {}", names()))
    }
}

/// The actions to list. The default has all but the sign-ins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ActionFilter {
    /// Only the actions of this group.
    pub topic: Option<ActionTopic>,
    /// A part of the author's name, in any case.
    pub author: Option<String>,
    /// A part of anything that the action has recorded, in any case, or the name of its receiver. An account's id
    /// also finds where its access has ended.
    pub about: Option<String>,
    /// Only the actions of this time.
    pub period: Period,
    /// Also reads the ids of all deliveries that an action has changed in batches.
    pub with_deliveries: bool,
}

/// The position in the history at which a page ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActionCursor {
    /// The time of the last action that was read.
    pub at: DateTime<Utc>,
    pub(super) id: Uuid,
}

impl fmt::Display for ActionCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.at.to_rfc3339_opts(SecondsFormat::Micros, true), self.id)
    }
}

impl FromStr for ActionCursor {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (at, id) = text.split_once('_').ok_or(())?;
        Ok(Self { at: DateTime::parse_from_rfc3339(at).map_err(drop)?.to_utc(), id: id.parse().map_err(drop)? })
    }
}

/// A page of the history.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ActionPage<T> {
    /// The actions that match.
    pub actions: Vec<T>,
    /// The start of the next page. `None` if the history ends here.
    pub next: Option<ActionCursor>,
    /// The page ended at the scan limit, so the next one may have no match.
    pub is_truncated: bool,
}

#[derive(sqlx::FromRow)]
struct ActionRow {
    id: Uuid,
    #[sqlx(flatten)]
    action: OperatorAct,
    matches: bool,
    nth: i64,
}

/// Reads up to `limit` actions behind `after`. `owners` are the receivers that `filter.about` names.
///
/// `$1` is the topic's pattern of kinds. `$2` and `$12` say whether the topic is sign-ins or announcements. `$3` is the
/// author, `$4` is `filter.about`, and `$5` is `owners`. `$6` and `$7` are the period, and `$8` and `$9` the cursor.
/// `$10` limits the rows scanned, and `$11` the rows returned.
pub(super) async fn read_action_page(
    connection: &mut PgConnection,
    filter: &ActionFilter,
    owners: &[String],
    after: Option<ActionCursor>,
    limit: u32,
) -> Result<ActionPage<(Uuid, OperatorAct)>, sqlx::Error> {
    let is_of_sign_ins = filter.topic == Some(ActionTopic::SignIns);
    let index_condition = match is_of_sign_ins {
        true => format!("({IS_OPERATOR_ACTION_SQL})"),
        false => is_no_sign_in_sql(),
    };

    // An action may be logged in several batches. Only its first matching batch counts, so no other page repeats it.
    let statement = format!(
        "select e.id, e.recorded_at, e.kind, e.payload, e.nth, e.matches
           from (select e.id, e.recorded_at, e.kind, e.payload,
                        pg_catalog.row_number() over (order by e.recorded_at desc, e.id desc rows unbounded preceding) as nth,
                        case when {MATCHES_FILTER_SQL}
                             then (select true
                                     from (select b.kind, b.payload from postrider.events b
                                            where b.id >= (e.payload ->> 'act')::uuid and b.id < e.id
                                              and b.recorded_at >= coalesce($6, '-infinity'::timestamptz)
                                            -- Planner hint: `offset 0` keeps the filter outside, so that the events are read by id.
                                            order by b.id desc offset 0) e
                                    where {MATCHES_FILTER_SQL}
                                    limit 1) is null
                             else false end as matches
                   from postrider.events e
                  where {index_condition}
                    and e.recorded_at >= coalesce($6, '-infinity'::timestamptz) and e.recorded_at < coalesce($7, 'infinity'::timestamptz)
                    and (e.recorded_at, e.id) < (coalesce($8, 'infinity'::timestamptz), $9)
                  order by e.recorded_at desc, e.id desc
                  limit $10) e
          where e.matches or e.nth = $10
          order by e.recorded_at desc, e.id desc
          limit $11"
    );

    let rows = sqlx::query_as(AssertSqlSafe(statement))
        .bind(filter.topic.map(|topic| topic.name_and_kind_pattern().1))
        .bind(is_of_sign_ins)
        .bind(&filter.author)
        .bind(&filter.about)
        .bind(owners)
        .bind(filter.period.since)
        .bind(filter.period.until)
        .bind(after.map(|after| after.at))
        .bind(after.map_or(Uuid::max(), |after| after.id))
        .bind(MAX_SCANNED_ROWS)
        .bind(i64::from(limit) + 1)
        .bind(filter.topic == Some(ActionTopic::Announcements))
        .persistent(false);
    let mut rows: Vec<ActionRow> = rows.fetch_all(&mut *connection).await?;

    // The statement also returns the last row that it may scan, even if that row does not match. The next page goes on
    // from there if this one is not full.
    let cursor = |row: &ActionRow| ActionCursor { at: row.action.recorded_at, id: row.id };
    let scan_limit_cursor = rows.last().filter(|row| row.nth == MAX_SCANNED_ROWS).map(cursor);
    rows.retain(|row| row.matches);
    let has_more = rows.len() > limit as usize;
    rows.truncate(limit as usize);
    let next = if has_more { rows.last().map(cursor) } else { scan_limit_cursor };

    merge_action_batches(connection, rows.iter_mut().map(|row| &mut row.action), filter.with_deliveries).await?;
    let actions = rows.into_iter().map(|row| (row.id, row.action)).collect();
    Ok(ActionPage { actions, next, is_truncated: !has_more && next.is_some() })
}

/// Whether the event `e` is an action, but no sign-in of a portal. This is the condition of `events_without_sign_ins`.
fn is_no_sign_in_sql() -> String {
    format!(
        "case when e.kind in ('token_added', 'token_revoked')
              then not pg_catalog.starts_with(e.payload ->> 'by', 'token ') and e.is_act else {IS_OPERATOR_ACTION_SQL} end"
    )
}

/// A list that changes when an action commits. The latest id alone would miss an action that commits after a later one.
#[cfg(feature = "http")]
pub(crate) async fn latest_action_ids(connection: &mut PgConnection) -> Result<Vec<Uuid>, sqlx::Error> {
    let statement = format!(
        "select e.id from postrider.events e where {} order by e.recorded_at desc, e.id desc limit 100",
        is_no_sign_in_sql()
    );
    sqlx::query_scalar(AssertSqlSafe(statement)).fetch_all(connection).await
}
