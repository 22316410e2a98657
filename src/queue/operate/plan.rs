//! The plan of a bulk retry or cancel, and its result. The admin page, the API and the command line share both.
//!
//! A filter cannot fix which deliveries a plan covers: a delivery may begin to match the filter later, or commit late
//! with an older id and time. So a plan lists the ids of its deliveries.

use std::collections::HashSet;
use std::fmt;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use postrider_actors::{DeliveryId, Status};
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::connection::session::database_now;
use crate::queue::inspect::search::{DeliverySearch, SearchTerm};
use crate::queue::operate::action_log::BatchedAction;
use crate::queue::operate::bulk::Operated;
use crate::queue::operate::bulk_action::BulkAction;
use crate::queue::operate::single::Operator;

/// The matches that the first statement reads. Each further one reads eight times as many, up to [`MAX_STEP_ROWS`].
const FIRST_STEP_ROWS: u32 = 1_000;
/// One statement must stay far below the time limit of a page.
const MAX_STEP_ROWS: u32 = 64_000;
/// The deliveries that one [`Rule::check`] gets. Each may cost hundreds of reads.
const RULE_CHECK_BATCH_SIZE: usize = 500;

/// A reason to leave deliveries out of a plan, or to warn of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    /// The word for programs.
    pub name: &'static str,
    /// The deliveries in a few words.
    pub title: &'static str,
    /// The reason, in whole sentences.
    pub why: &'static str,
    /// SQL about a delivery `d`.
    pub(crate) condition: &'static str,
    /// For a rule that must read other deliveries, which is too slow for all matches of a step. This statement gets the
    /// ids `$1` that meet the condition, and returns those that the rule applies to.
    pub(crate) check: Option<&'static str>,
}

/// The number of deliveries that a rule applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Remark {
    /// The rule.
    pub rule: Rule,
    /// Never zero.
    pub count: usize,
}

impl fmt::Display for Remark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}. {}", self.rule.title, self.count, self.rule.why)
    }
}

/// The deliveries of a plan that have the same channel and status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanPart {
    /// Their channel.
    pub channel: String,
    /// The status of these deliveries before the action.
    pub status: Status,
    /// Never zero.
    pub count: usize,
}

impl fmt::Display for PlanPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} in {}", self.count, self.status, self.channel)
    }
}

/// The deliveries that an action would change. Making a plan changes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    /// The action.
    pub action: BulkAction,
    /// By channel and status, and then the longest in their status first.
    pub ids: Vec<DeliveryId>,
    /// When the plan was made, by the database's clock.
    pub at: DateTime<Utc>,
    /// The plan reached its limit of size or time, so more deliveries may match.
    pub more: bool,
    /// The numbers of the planned deliveries, by channel and status.
    pub parts: Vec<PlanPart>,
    /// The deliveries of the plan for which the action does harm or is final. One can count in several.
    /// If the time was up, a warning counts only the deliveries that were checked by then.
    pub warnings: Vec<Remark>,
    /// The matches that are not in the plan. Each counts for the first reason that it has.
    pub left_out: Vec<Remark>,
    log_entry: BatchedAction,
}

/// The changes that a plan has made so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct PlanResult {
    /// The deliveries that were changed or skipped.
    pub seen: usize,
    /// The deliveries that were changed.
    pub done: usize,
    /// The changed deliveries that had an attempt in flight.
    pub under_way: usize,
}

impl PlanResult {
    /// The deliveries that had changed since the plan was made, or were locked.
    pub const fn skipped(&self) -> usize {
        self.seen - self.done
    }

    /// Sentences that say how the result differs from the plan.
    pub fn notes(&self) -> Vec<String> {
        let skipped = self.skipped();
        let under_way = self.under_way;
        let notes = [
            (skipped, format!("Skipped {skipped}: they changed meanwhile, or another session locks them.")),
            (under_way, format!("{under_way} were being sent and may still reach their receivers.")),
        ];
        notes.into_iter().filter(|(count, _)| *count > 0).map(|(_, note)| note).collect()
    }

    pub(super) fn after_batch(self, batch: &[DeliveryId], operated: &Operated) -> Self {
        Self {
            seen: self.seen + batch.len(),
            done: self.done + operated.done.len(),
            under_way: self.under_way + operated.under_way,
        }
    }
}

impl Plan {
    /// The most deliveries in one plan.
    pub const MOST: usize = 1_000_000;

    /// Changes the batch that follows `so_far`, in one transaction. The plan is carried out when the result has seen
    /// all ids.
    ///
    /// # Errors
    /// The database failed. Nothing of this batch has changed.
    pub async fn advance(
        &self,
        connection: &mut PgConnection,
        so_far: PlanResult,
        by: &Operator,
    ) -> Result<PlanResult, sqlx::Error> {
        let rest = self.ids.get(so_far.seen..).unwrap_or_default();
        let batch = &rest[..rest.len().min(BulkAction::BATCH)];
        Ok(so_far.after_batch(
            batch,
            &self.action.perform(connection, batch, self.at, &by.with_action(self.to_log_entry())).await?,
        ))
    }

    /// Adds fields to the plan's entry in the history.
    pub(crate) fn with_log_fields(self, fields: Value) -> Self {
        Self { log_entry: self.log_entry.with_fields(fields), ..self }
    }

    pub(super) fn to_log_entry(&self) -> BatchedAction {
        let left_out: Value = self.left_out.iter().map(|remark| (remark.rule.name, remark.count)).collect();
        self.log_entry.clone().with_fields(json!({ "planned": self.ids.len(), "left_out": left_out }))
    }

    /// Adds a match and returns `true`, unless it is left out. The first bits of `marks` are those of `left_out`.
    fn add_match(&mut self, channel: &str, status: Status, id: Uuid, marks: i32) -> bool {
        if let Some(bit) = (0..self.left_out.len()).find(|bit| marks & (1 << bit) != 0) {
            self.left_out[bit].count += 1;
            return false;
        }
        if self.ids.len() == Self::MOST {
            self.more = true;
            return false;
        }
        self.ids.push(DeliveryId::from_uuid(id));
        match self.parts.last_mut().filter(|part| part.status == status && part.channel == channel) {
            Some(part) => part.count += 1,
            None => self.parts.push(PlanPart { channel: channel.to_owned(), status, count: 1 }),
        }
        true
    }
}

/// The instructions for making a plan. The queue knows nothing of payloads, so channels bring the rules.
pub(crate) struct BulkPlanner {
    pub(crate) action: BulkAction,
    pub(crate) statuses: Vec<Status>,
    pub(crate) exclusion_rules: Vec<Rule>,
    pub(crate) warning_rules: Vec<Rule>,
    /// After this time, the plan ends with the deliveries that it has.
    pub(crate) time_budget: Duration,
}

impl BulkPlanner {
    /// Reads the matches of `search` in short statements, so that a large plan holds no snapshot for long.
    pub(crate) async fn plan(
        &self,
        connection: &mut PgConnection,
        search: &DeliverySearch,
    ) -> Result<Plan, sqlx::Error> {
        let began = Instant::now();
        let empty_remarks = |rules: &[Rule]| rules.iter().map(|rule| Remark { rule: *rule, count: 0 }).collect();
        let mut plan = Plan {
            action: self.action,
            ids: Vec::new(),
            at: database_now(connection).await?,
            more: false,
            parts: Vec::new(),
            warnings: empty_remarks(&self.warning_rules),
            left_out: empty_remarks(&self.exclusion_rules),
            log_entry: BatchedAction::new(),
        };

        let marks_sql = self.marks_sql();
        let query = search.build_query(connection).await?;
        let mut planned_marks = Vec::new();
        for (channel, status) in query.channel_status_pairs(&self.statuses) {
            let mut after = None;
            let mut step_rows = FIRST_STEP_ROWS;
            while !plan.more {
                let (ids, mut marks_of_ids, last_time) = query
                    .find_with_rule_bits(connection, (channel, status), (after, plan.at), &marks_sql, step_rows)
                    .await?;
                after = last_time.zip(ids.last().copied());

                // If the time runs out during these checks, the plan ends before the first delivery that is unchecked.
                let mut checked = ids.len();
                for rule in self.rules_with_bits().take(self.exclusion_rules.len()) {
                    checked =
                        self.confirm_rule_matches(connection, rule, &ids[..checked], &mut marks_of_ids, began).await?;
                }
                for (id, marks) in ids[..checked].iter().zip(marks_of_ids) {
                    let is_planned = plan.add_match(channel, status, *id, marks);
                    if is_planned {
                        planned_marks.push(marks);
                    }
                }

                plan.more |= checked < ids.len();
                if ids.len() < step_rows as usize {
                    break;
                }
                plan.more |= began.elapsed() >= self.time_budget;
                step_rows = (step_rows * 8).min(MAX_STEP_ROWS);
            }
        }

        // Warnings get only the time that is left, so that they never shorten a plan.
        self.count_warnings(connection, &mut plan, &mut planned_marks, began).await?;
        plan.warnings.retain(|remark| remark.count > 0);
        plan.left_out.retain(|remark| remark.count > 0);
        Ok(plan)
    }

    /// Like [`plan`](Self::plan), for the deliveries with these ids.
    pub(crate) async fn plan_ids(
        &self,
        connection: &mut PgConnection,
        ids: &[DeliveryId],
    ) -> Result<Plan, sqlx::Error> {
        let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
        let search = DeliverySearch::default().with_term(SearchTerm::without_index("d.id = any ($0::uuid[])", ids));
        self.plan(connection, &search).await
    }

    /// An SQL expression for the marks of a delivery: the sum of the bits of the rules that it matches.
    fn marks_sql(&self) -> String {
        let terms: String = self
            .rules_with_bits()
            .map(|(rule, bit)| format!(" + case when {} then {bit} else 0 end", rule.condition))
            .collect();
        format!("0{terms}")
    }

    /// Counts the planned deliveries that each warning concerns. `marks` has an entry for each of them.
    async fn count_warnings(
        &self,
        connection: &mut PgConnection,
        plan: &mut Plan,
        marks: &mut [i32],
        began: Instant,
    ) -> Result<(), sqlx::Error> {
        let planned: Vec<Uuid> = plan.ids.iter().map(|id| id.as_uuid()).collect();
        let warning_rules = self.rules_with_bits().skip(self.exclusion_rules.len());
        for (warning, (rule, bit)) in plan.warnings.iter_mut().zip(warning_rules) {
            let checked = self.confirm_rule_matches(connection, (rule, bit), &planned, marks, began).await?;
            warning.count = marks[..checked].iter().filter(|marks| *marks & bit != 0).count();
        }
        Ok(())
    }

    /// Each rule with its bit in the marks.
    fn rules_with_bits(&self) -> impl Iterator<Item = (&Rule, i32)> {
        self.exclusion_rules.iter().chain(&self.warning_rules).enumerate().map(|(nth, rule)| (rule, 1 << nth))
    }

    /// Clears the marks that [`Rule::check`] does not confirm. Returns how many of `ids` it has checked before the time
    /// was up.
    async fn confirm_rule_matches(
        &self,
        connection: &mut PgConnection,
        (rule, bit): (&Rule, i32),
        ids: &[Uuid],
        marks: &mut [i32],
        began: Instant,
    ) -> Result<usize, sqlx::Error> {
        let Some(statement) = rule.check else { return Ok(ids.len()) };
        let indexes: Vec<usize> = (0..ids.len()).filter(|index| marks[*index] & bit != 0).collect();
        for (nth, indexes) in indexes.chunks(RULE_CHECK_BATCH_SIZE).enumerate() {
            if nth > 0 && began.elapsed() >= self.time_budget {
                return Ok(indexes[0]);
            }
            let asked: Vec<Uuid> = indexes.iter().map(|index| ids[*index]).collect();
            let confirmed = sqlx::query_scalar(statement).bind(asked).persistent(false);
            let confirmed: HashSet<Uuid> = confirmed.fetch_all(&mut *connection).await?.into_iter().collect();
            indexes.iter().filter(|index| !confirmed.contains(&ids[**index])).for_each(|index| marks[*index] &= !bit);
        }
        Ok(ids.len())
    }
}
