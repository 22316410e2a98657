//! `postrider deliveries retry` and `cancel` of many deliveries: shows a plan, and carries it out in batches.

use std::io::{self, IsTerminal, Write};

use clap::Args;
use postrider::internal::plans::{BulkAction, Plan, PlanResult};
use postrider::internal::search::{Criteria, PlanRequest, RetryRisk};
use postrider::queue::{self, OperateError, Operator};
use postrider_actors::{DeliveryId, Status};
use sqlx::PgConnection;

use super::filters::FilterArguments;
use super::{lookup, query_failure, single};
use crate::arguments::GlobalArguments;
use crate::connection::{BULK_TIMEOUT, ReconnectingSession, with_locking_session};
use crate::failure::{Exit, Failure};
use crate::operator::OperatorArgument;
use crate::or_fail::OrFail;
use crate::progress::ProgressBar;
use crate::run_until_interrupted;
use crate::signals::ShutdownSignals;
use crate::stderr::print_stderr;

#[derive(Debug, Args)]
pub(crate) struct BulkArguments {
    /// The ids of the deliveries. Without ids, the filters select them.
    #[arg(value_name = "ID")]
    ids: Vec<DeliveryId>,
    #[command(flatten)]
    filter: FilterArguments,
    /// Print the plan and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    pub(super) by: OperatorArgument,
}

/// The choice about deliveries that a retry can send, but usually should not.
#[derive(Debug, Default, Args)]
pub(crate) struct RetryKindArguments {
    /// Also retry these kinds of deliveries: replaced (by a newer message), ended (cancelled by Postrider), expired
    /// (past their own max_age), bounced (mail that was refused permanently). By default, a retry leaves them out.
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    include: Vec<RetryRisk>,
    /// Leave these kinds out even if --include names them.
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    leave_out: Vec<RetryRisk>,
}

impl RetryKindArguments {
    pub(super) fn is_given(&self) -> bool {
        !self.include.is_empty() || !self.leave_out.is_empty()
    }

    fn included_kinds(&self) -> Vec<RetryRisk> {
        self.include.iter().copied().filter(|kind| !self.leave_out.contains(kind)).collect()
    }
}

impl BulkArguments {
    /// The id, if the command changes exactly one named delivery. That needs no plan.
    pub(super) fn single_id(&self) -> Option<DeliveryId> {
        let is_all = !self.dry_run && !self.filter.is_given();
        self.ids.first().copied().filter(|_| is_all && self.ids.len() == 1)
    }

    /// Whether the operator can be asked for confirmation.
    pub(super) fn is_interactive(&self) -> bool {
        !self.yes && !self.dry_run && is_terminal()
    }
}

pub(super) async fn run(
    global: &GlobalArguments,
    action: BulkAction,
    arguments: &BulkArguments,
    kinds: &RetryKindArguments,
    signals: &mut ShutdownSignals,
) -> Result<String, Failure> {
    let by = arguments.by.operator()?;
    let filter = arguments.filter.filter();
    let has_filter = arguments.filter.is_given();
    let has_ids = !arguments.ids.is_empty();
    if has_filter == has_ids {
        let given = if has_filter { "both ids and filters" } else { "neither ids nor filters" };
        return Err(Failure::new(Exit::Usage, format!("cannot {}: {given} were given", action.word()))
            .advise("pass either ids, or filters such as --channel and --status; --dry-run prints the plan"));
    }
    if let Some((status, why)) = filter.status.zip(action.check(filter.status).err()) {
        return Err(Failure::new(Exit::Usage, format!("--status {status}: {why}")));
    }

    let is_interactive = arguments.is_interactive();
    // The retry of one named delivery only warns, so its dry run must not leave it out.
    let names_one = arguments.ids.len() == 1 && !kinds.is_given();
    let include = if names_one { RetryRisk::ALL.to_vec() } else { kinds.included_kinds() };
    let planning = PlanRequest { action, include: &include, time_budget: BULK_TIMEOUT };
    with_locking_session(BULK_TIMEOUT, global, "run the command again to continue", async |connection| {
        let plan = run_until_interrupted(signals, build_plan(connection, planning, arguments)).await?;
        print_plan(&plan, is_interactive || arguments.dry_run);
        if action == BulkAction::Retry {
            super::hold::report_held_channels(connection, None).await?;
        }

        let count = format_delivery_count(plan.ids.len(), plan.more);
        if arguments.dry_run {
            return Ok(format!("would {} {count}\n", action.word()));
        }
        if plan.ids.is_empty() {
            print_stderr(if plan.left_out.is_empty() { "no deliveries match" } else { "all matches are left out" });
            return Ok(String::new());
        }

        if is_interactive {
            print_stderr(action.effect());
        }
        let question = format!("{} {count}?", capitalize(action.word()));
        run_until_interrupted(signals, confirm(&question, arguments.yes)).await?;
        execute_plan(connection, &plan, &by, signals).await
    })
    .await
}

async fn build_plan(
    connection: &mut PgConnection,
    planning: PlanRequest<'_>,
    arguments: &BulkArguments,
) -> Result<Plan, Failure> {
    let plan = if arguments.ids.is_empty() {
        let criteria = resolve_criteria(connection, &arguments.filter).await?;
        planning.plan_matches(connection, &criteria).await
    } else {
        check_ids(connection, planning.action, &arguments.ids).await?;
        planning.plan_ids(connection, &arguments.ids).await
    };
    plan.map_err(query_failure("selecting deliveries"))
}

/// Prints what a plan warns of and leaves out, and `with_parts` also what it changes.
fn print_plan(plan: &Plan, with_parts: bool) {
    plan.parts.iter().filter(|_| with_parts).for_each(print_stderr);
    for remark in &plan.warnings {
        print_stderr(format!("warning: {remark}"));
    }
    for remark in &plan.left_out {
        let name = remark.rule.name;
        let choice = name.parse::<RetryRisk>().map(|_| format!(" To change that, pass --include {name}."));
        print_stderr(format!("left out: {remark}{}", choice.unwrap_or_default()));
    }
    if plan.more {
        print_stderr(format!("more deliveries may match; one run of this command changes at most {}", Plan::MOST));
    }
}

pub(crate) fn format_delivery_count(count: usize, more: bool) -> String {
    let deliveries = if count == 1 && !more { "delivery" } else { "deliveries" };
    format!("{count}{} {deliveries}", if more { "+" } else { "" })
}

fn capitalize(word: &str) -> String {
    let (first, rest) = word.split_at(1);
    first.to_uppercase() + rest
}

async fn resolve_criteria(connection: &mut PgConnection, arguments: &FilterArguments) -> Result<Criteria, Failure> {
    let mut criteria = arguments.criteria(connection).await?;
    super::list::warn_if_search_is_partial(connection, &criteria).await?;
    let filter = &mut criteria.filter;
    lookup::check_filter(connection, filter).await?;
    filter.owner = lookup::resolve_single_owner(connection, filter.channel.as_ref(), filter.owner.as_deref()).await?;
    Ok(criteria)
}

/// If a named delivery is missing or its status does not allow the action, nothing is changed.
async fn check_ids(connection: &mut PgConnection, action: BulkAction, ids: &[DeliveryId]) -> Result<(), Failure> {
    for id in ids.iter().copied() {
        let row = queue::get(connection, id).await.map_err(query_failure("reading a delivery"))?;
        let row = row.ok_or_else(|| single::to_failure(&OperateError::NotFound(id)))?;
        let status: Status = row.status.parse().or_exit(Exit::Failed)?;
        let ordered = row.ordering_key.is_some();
        if !action.allows(status, ordered) {
            return Err(single::to_failure(&OperateError::NotAllowed { id, status, ordered, wish: action.done() }));
        }
    }
    Ok(())
}

pub(crate) fn is_terminal() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks for confirmation on a terminal. Elsewhere, only `--yes` confirms.
pub(crate) async fn confirm(question: &str, yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    ask(question, "pass --yes to confirm, or --dry-run to only count them").await
}

/// Fails unless the operator agrees. `advice` is for a caller without a terminal.
pub(crate) async fn ask(question: &str, advice: &str) -> Result<(), Failure> {
    if !is_terminal() {
        return Err(Failure::new(Exit::Usage, format!("confirmation needed, but this is not a terminal: {question}"))
            .advise(advice));
    }
    let _ = write!(io::stderr(), "{question} [y/N] ");
    let input = tokio::task::spawn_blocking(|| {
        let mut line = String::new();
        io::stdin().read_line(&mut line).map(|_| line)
    });
    match input.await {
        Ok(Ok(line)) if matches!(line.trim(), "y" | "Y" | "yes") => Ok(()),
        _ => Err(Failure::new(Exit::Failed, "not confirmed: nothing was changed")),
    }
}

async fn execute_plan(
    connection: &mut ReconnectingSession<'_>,
    plan: &Plan,
    by: &Operator,
    signals: &mut ShutdownSignals,
) -> Result<String, Failure> {
    let past_verb = plan.action.done();
    let total = plan.ids.len();
    let mut progress = ProgressBar::new("", past_verb, total as u64);
    let mut result = PlanResult::default();
    let mut is_stopping = false;
    let has_more = false;
    let progress_text =
        |result: PlanResult| format!("{past_verb} {} of {}", result.done, format_delivery_count(total, has_more));

    while result.seen < total {
        if is_stopping {
            progress.finish();
            return Err(Failure::new(Exit::Interrupted, format!("interrupted: {}", progress_text(result)))
                .advise("run the command again to continue"));
        }

        let advance = async move |connection: &mut PgConnection| plan.advance(connection, result, by).await;
        let mut advancing = std::pin::pin!(connection.run_with_retry(advance));
        let advanced = loop {
            tokio::select! {
                biased;
                advanced = &mut advancing => break advanced,
                () = signals.next() => {
                    if is_stopping {
                        return Err(Failure::new(Exit::Interrupted, format!("interrupted: {}", progress_text(result))));
                    }
                    is_stopping = true;
                    print_stderr("stopping after this batch; press Ctrl-C again to stop at once");
                }
            }
        };

        result = advanced.map_err(|error| {
            progress.finish();
            query_failure("the next batch")(error)
                .advise(format!("{}; run the command again to continue", progress_text(result)))
        })?;
        progress.draw(result.done as u64);
    }

    progress.finish();
    result.notes().into_iter().for_each(print_stderr);
    Ok(format!("{past_verb} {}\n", format_delivery_count(result.done, has_more)))
}
