//! `postrider deliveries retry` and `cancel` of many deliveries: shows a plan, and carries it out in batches.

use std::io::{self, IsTerminal, Write};

use clap::Args;
use postrider::internal::search::{Criteria, PlanRequest, RetryRisk};
use postrider::queue::{self, BulkAction, OperateError, Operator, Plan, PlanResult};
use postrider_actors::{DeliveryId, Status};
use sqlx::PgConnection;

use super::which::{FilterArguments, Purpose};
use super::{failed, known, operate};
use crate::arguments::Global;
use crate::connection::{BULK_TIMEOUT, Session, change_for};
use crate::failure::{Exit, Failure};
use crate::operator::By;
use crate::or_fail::OrFail;
use crate::progress::Progress;
use crate::signals::Signals;
use crate::tell::tell;
use crate::unless_interrupted;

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
    pub(super) by: By,
}

/// The choice about deliveries that a retry can send, but usually should not.
#[derive(Debug, Default, Args)]
pub(crate) struct DoubtfulArguments {
    /// Also retry these kinds of deliveries: replaced (by a newer message), ended (cancelled by Postrider), expired
    /// (past their own max_age), bounced (mail that was refused permanently). By default, a retry that asks for
    /// confirmation leaves them out.
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    include: Vec<RetryRisk>,
    /// Do not retry these kinds of deliveries (see --include). By default, a retry with --yes or --dry-run includes
    /// them.
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    leave_out: Vec<RetryRisk>,
}

impl DoubtfulArguments {
    pub(super) fn is_given(&self) -> bool {
        !self.include.is_empty() || !self.leave_out.is_empty()
    }

    /// Scripts of earlier releases retry all kinds, so only a person who is asked gets the cautious default.
    fn included(&self, is_asked: bool) -> Vec<RetryRisk> {
        let named = |kind| match (self.leave_out.contains(&kind), self.include.contains(&kind)) {
            (false, false) => None,
            (is_left_out, _) => Some(!is_left_out),
        };
        // In released commands, a flag that names one of these two kinds does the opposite with the other.
        let implied = |kind| match kind {
            RetryRisk::Expired => named(RetryRisk::Bounced).map(|is_included| !is_included),
            RetryRisk::Bounced => named(RetryRisk::Expired).map(|is_included| !is_included),
            RetryRisk::Replaced | RetryRisk::Ended => None,
        };
        RetryRisk::ALL.into_iter().filter(|kind| named(*kind).or(implied(*kind)).unwrap_or(!is_asked)).collect()
    }
}

impl BulkArguments {
    /// The id, if the command changes exactly one named delivery. That needs no plan.
    pub(super) fn only_id(&self) -> Option<DeliveryId> {
        let is_all = !self.dry_run && !self.filter.is_given();
        self.ids.first().copied().filter(|_| is_all && self.ids.len() == 1)
    }

    /// Whether a person can be asked before the act.
    pub(super) fn is_asked(&self) -> bool {
        !self.yes && !self.dry_run && is_terminal()
    }
}

pub(super) async fn run(
    global: &Global,
    act: BulkAction,
    arguments: &BulkArguments,
    doubtful: &DoubtfulArguments,
    signals: &mut Signals,
) -> Result<String, Failure> {
    let by = arguments.by.operator()?;
    let filter = arguments.filter.filter();
    let described = arguments.filter.is_given();
    if described != arguments.ids.is_empty() {
        let what = if described { "both ids and filters" } else { "neither ids nor filters" };
        return Err(Failure::new(Exit::Usage, format!("cannot {}: {what} were given", act.word()))
            .advise("pass either ids, or filters such as --channel and --status; --dry-run prints the plan"));
    }
    if let Some((status, why)) = filter.status.zip(act.check(filter.status).err()) {
        return Err(Failure::new(Exit::Usage, format!("--status {status}: {why}")));
    }
    let is_asked = arguments.is_asked();
    let include = doubtful.included(is_asked);
    let planning = PlanRequest { action: act, include: &include, time_budget: BULK_TIMEOUT };
    change_for(BULK_TIMEOUT, global, "run the command again to continue", async |connection| {
        let plan = unless_interrupted(signals, plan(connection, planning, arguments)).await?;
        describe(&plan, is_asked || arguments.dry_run);
        if act == BulkAction::Retry {
            super::hold::tell_of_held_channels(connection, None).await?;
        }
        let count = counted(plan.ids.len(), plan.more);
        if arguments.dry_run {
            return Ok(format!("would {} {count}\n", act.word()));
        }
        if plan.ids.is_empty() {
            tell(if plan.left_out.is_empty() { "no deliveries match" } else { "all matches are left out" });
            return Ok(String::new());
        }
        if is_asked {
            tell(act.effect());
        }
        let question = format!("{} {count}?", capitalized(act.word()));
        unless_interrupted(signals, confirm(&question, arguments.yes)).await?;
        carry_out(connection, &plan, &by, signals).await
    })
    .await
}

async fn plan(
    connection: &mut PgConnection,
    planning: PlanRequest<'_>,
    arguments: &BulkArguments,
) -> Result<Plan, Failure> {
    let plan = if arguments.ids.is_empty() {
        let criteria = known_criteria(connection, &arguments.filter).await?;
        planning.plan_matches(connection, &criteria).await
    } else {
        check_ids(connection, planning.action, &arguments.ids).await?;
        planning.plan_ids(connection, &arguments.ids).await
    };
    plan.map_err(failed("selecting deliveries"))
}

/// Tells what a plan warns of and leaves out, and `with_parts` also what it changes.
fn describe(plan: &Plan, with_parts: bool) {
    plan.parts.iter().filter(|_| with_parts).for_each(tell);
    for (label, remarks, flag) in
        [("warning", &plan.warnings, "--leave-out"), ("left out", &plan.left_out, "--include")]
    {
        for remark in remarks {
            let name = remark.rule.name;
            let choice = name.parse::<RetryRisk>().map(|_| format!(" To change that, pass {flag} {name}."));
            tell(format!("{label}: {remark}{}", choice.unwrap_or_default()));
        }
    }
    if plan.more {
        tell(format!("more deliveries may match; one run of this command changes at most {}", Plan::MOST));
    }
}

pub(crate) fn counted(count: usize, more: bool) -> String {
    let deliveries = if count == 1 && !more { "delivery" } else { "deliveries" };
    format!("{count}{} {deliveries}", if more { "+" } else { "" })
}

fn capitalized(word: &str) -> String {
    let (first, rest) = word.split_at(1);
    first.to_uppercase() + rest
}

async fn known_criteria(connection: &mut PgConnection, arguments: &FilterArguments) -> Result<Criteria, Failure> {
    let mut criteria = arguments.criteria(connection, Purpose::Change).await?;
    super::list::tell_if_partial(connection, &criteria).await?;
    let filter = &mut criteria.filter;
    known::refuse_unknown_in(connection, filter).await?;
    filter.owner = known::one_owner(connection, filter.channel.as_ref(), filter.owner.as_deref()).await?;
    Ok(criteria)
}

/// If a named delivery is missing or its status does not allow the action, nothing is changed.
async fn check_ids(connection: &mut PgConnection, act: BulkAction, ids: &[DeliveryId]) -> Result<(), Failure> {
    for id in ids.iter().copied() {
        let row = queue::get(connection, id).await.map_err(failed("reading a delivery"))?;
        let row = row.ok_or_else(|| operate::failure(&OperateError::NotFound(id)))?;
        let status: Status = row.status.parse().or_exit(Exit::Failed)?;
        let ordered = row.ordering_key.is_some();
        if !act.allows(status, ordered) {
            return Err(operate::failure(&OperateError::NotAllowed { id, status, ordered, wish: act.done() }));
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
    if !is_terminal() {
        return Err(Failure::new(Exit::Usage, format!("confirmation needed, but this is not a terminal: {question}"))
            .advise("pass --yes to confirm, or --dry-run to only count them"));
    }
    let _ = write!(io::stderr(), "{question} [y/N] ");
    let answer = tokio::task::spawn_blocking(|| {
        let mut line = String::new();
        io::stdin().read_line(&mut line).map(|_| line)
    });
    match answer.await {
        Ok(Ok(line)) if matches!(line.trim(), "y" | "Y" | "yes") => Ok(()),
        _ => Err(Failure::new(Exit::Failed, "not confirmed: nothing was changed")),
    }
}

async fn carry_out(
    connection: &mut Session<'_>,
    plan: &Plan,
    by: &Operator,
    signals: &mut Signals,
) -> Result<String, Failure> {
    let (done, total) = (plan.action.done(), plan.ids.len());
    let mut progress = Progress::new("", done, total as u64);
    let (mut result, mut stop) = (PlanResult::default(), false);
    let so_far = |result: PlanResult| format!("{done} {} of {}", result.done, counted(total, false));
    while result.seen < total {
        if stop {
            progress.end();
            return Err(Failure::new(Exit::Interrupted, format!("interrupted: {}", so_far(result)))
                .advise("run the command again to continue"));
        }
        let advance = async move |connection: &mut PgConnection| plan.advance(connection, result, by).await;
        let mut advancing = std::pin::pin!(connection.transact(advance));
        let advanced = loop {
            tokio::select! {
                biased;
                advanced = &mut advancing => break advanced,
                () = signals.next() => {
                    if stop {
                        return Err(Failure::new(Exit::Interrupted, format!("interrupted: {}", so_far(result))));
                    }
                    stop = true;
                    tell("stopping after this batch; press Ctrl-C again to stop at once");
                }
            }
        };
        result = advanced.map_err(|error| {
            progress.end();
            failed("the next batch")(error).advise(format!("{}; run the command again to continue", so_far(result)))
        })?;
        progress.draw(result.done as u64);
    }
    progress.end();
    result.notes().into_iter().for_each(tell);
    Ok(format!("{done} {}\n", counted(result.done, false)))
}
