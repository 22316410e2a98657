//! Sums up the runs of many seeds.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt::{self, Display};
use std::time::Duration;

use super::history::History;
use super::plan::Plan;
use super::rules::{Rule, judge, longest_wait};
use support::logins::Verdict;

#[derive(Default)]
pub struct Report {
    bound: Duration,
    seeds: usize,
    /// The number of seeds with each feature.
    features: BTreeMap<&'static str, usize>,
    /// The number of messages in each channel.
    messages: BTreeMap<&'static str, usize>,
    repeats: usize,
    aged: u64,
    host: Verdict,
    /// With its seed.
    longest_wait: (Duration, u64),
    /// The sums over all seeds.
    stalled: Duration,
    duration: Duration,
    longest_stall: Duration,
    findings: Vec<(u64, String)>,
    /// The seeds with a violation.
    failed: BTreeSet<u64>,
    /// The seeds whose only finding is lateness that stalls explain.
    unjudged: BTreeSet<u64>,
}

impl Report {
    pub fn new(bound: Duration) -> Self {
        Self { bound, ..Self::default() }
    }

    /// `history` is `None` if the run panicked.
    pub fn add(&mut self, plan: &Plan, history: Option<History>) {
        self.seeds += 1;
        let Some(history) = history else {
            self.failed.insert(plan.seed);
            return self.findings.push((plan.seed, "the run panicked".into()));
        };
        plan.features().into_iter().for_each(|feature| *self.features.entry(feature).or_default() += 1);
        for message in &history.messages {
            let channel = plan.receivers.get(message.receiver).map_or("announcement", |one| one.kind.channel());
            *self.messages.entry(channel).or_default() += 1;
        }
        let ids: HashSet<_> = history.receipts.iter().map(|receipt| receipt.delivery).collect();
        self.repeats += history.receipts.len() - ids.len();
        self.aged += history.aged;
        self.longest_wait = self.longest_wait.max((longest_wait(&history), plan.seed));
        self.duration += history.duration;
        for stall in history.stalls.iter().map(|stall| stall.end - stall.start) {
            self.stalled += stall;
            self.longest_stall = self.longest_stall.max(stall);
        }

        self.host.add(&history.host);
        for (rule, all) in &history.host.violations {
            self.findings.push((plan.seed, format!("{rule:?} x {}; first: {}", all.len(), all[0])));
        }

        let mut alike = BTreeMap::new();
        for violation in judge(&history, self.bound) {
            alike.entry((violation.receiver, violation.rule)).or_insert((0, violation.details)).0 += 1;
        }
        for ((receiver, rule), (count, first)) in &alike {
            let place = receiver.map(|index| match plan.receivers.get(index) {
                Some(one) => format!("\n    receiver {index}: {one:?}"),
                None => format!("\n    the newsletter: {:?}", plan.relay),
            });
            self.findings.push((plan.seed, format!("{rule:?} x {count}; first: {first}{}", place.unwrap_or_default())));
        }
        if !alike.is_empty() || !history.host.is_clean() {
            self.findings.push((plan.seed, format!("script: {:?}\n    replicas: {:?}", plan.acts, plan.replicas)));
        }
        if !history.host.is_clean() || alike.keys().any(|(_, rule)| *rule != Rule::TooBusyToJudge) {
            self.failed.insert(plan.seed);
        } else if !alike.is_empty() {
            self.unjudged.insert(plan.seed);
        }
        self.findings.sort_by_key(|(seed, _)| *seed);
    }

    /// A run passes only if every seed was judged and is clean.
    pub fn verdict(&self) -> Result<(), String> {
        let reason = match (self.failed.is_empty(), self.unjudged.is_empty()) {
            (true, true) => return Ok(()),
            (true, false) => "the machine was too busy to judge",
            (false, _) => "a rule was broken",
        };
        let seeds: Vec<_> = self.failed.union(&self.unjudged).map(u64::to_string).collect();
        Err(format!("{reason}; repeat with `make progress SEED={}`", seeds.join(",")))
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (seed, finding) in &self.findings {
            writeln!(f, "seed {seed}: {finding}")?;
        }
        let (failed, unjudged) = (self.failed.len(), self.unjudged.len());
        let (wait, seed) = self.longest_wait;
        writeln!(f, "seeds         {}, {failed} with a violation, {unjudged} too busy to judge", self.seeds)?;
        writeln!(f, "features      {:?}", self.features)?;
        writeln!(f, "messages      {:?}", self.messages)?;
        writeln!(f, "repeats       {}", self.repeats)?;
        writeln!(f, "aged in holds {}", self.aged)?;
        writeln!(f, "longest wait  {wait:.1?} in seed {seed}, of at most {:.1?}", self.bound)?;
        writeln!(
            f,
            "stalls        {:.1?} of {:.1?}, the longest {:.1?}",
            self.stalled, self.duration, self.longest_stall
        )?;
        write!(f, "{:14}", self.host)
    }
}
