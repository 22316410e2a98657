//! The summary of a run that people read.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Display};
use std::time::Duration;

use crate::fault::{Fault, FaultKind, Nemesis};
use crate::gaps::Gap;
use crate::healing::Healing;
use crate::hosting::Hosting;
use crate::hosts::{Commit, Fate};
use crate::operator::Act;
use crate::receiver::{Answer, Received};
use crate::settings::Size;
use crate::standby::Backends;
use support::logins::Verdict;

pub struct Summary {
    pub size: Size,
    pub commits: Vec<Commit>,
    /// The deliveries of the host that logs in.
    pub login_commits: Vec<Commit>,
    pub host: Verdict,
    /// Each wait of a recording host for a connection that the server had refused.
    pub waits_for_room: Vec<Duration>,
    pub acts: Vec<Act>,
    pub faults: Vec<Fault>,
    pub backends: Backends,
    pub received: Vec<Received>,
    pub gaps: BTreeMap<Gap, usize>,
    pub healing: Healing,
    pub processes: u32,
    pub turned_away: u64,
    pub drained_in: Duration,
    pub drain_deadline: Duration,
}

fn counted<T: Ord>(all: impl IntoIterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    for one in all {
        *counts.entry(one).or_default() += 1;
    }
    counts
}

struct Row<'a, T>(&'a str, &'a BTreeMap<T, usize>);

impl<T: Debug> Display for Row<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<12}", self.0)?;
        for (index, (what, count)) in self.1.iter().enumerate() {
            let separator = if index == 0 { "" } else { ", " };
            write!(f, "{separator}{what:?} {count}")?;
        }
        writeln!(f)
    }
}

impl Summary {
    fn faults(&self) -> BTreeMap<FaultKind, usize> {
        counted(self.faults.iter().map(|fault| fault.kind))
    }

    /// Faults and events that never happened. Without them, the run proves nothing.
    pub fn missing(&self) -> Vec<String> {
        let least = if self.size.long { 20 } else { 1 };
        let faults = self.faults();
        let kinds =
            self.size.nemeses.iter().flat_map(|nemesis| nemesis.kinds()).filter(|kind| self.size.can_have(**kind));
        let kinds = kinds.filter(|kind| !faults.contains_key(kind)).map(|kind| format!("{kind:?}"));
        // The others need every nemesis.
        if self.size.nemeses.len() < Nemesis::ALL.len() {
            return kinds.collect();
        }
        let hits = |gap: &Gap| self.gaps.get(gap).copied().unwrap_or_default();
        let gaps = Gap::ALL.into_iter().filter(|gap| hits(gap) < least).map(|gap| format!("{gap:?} ({})", hits(&gap)));
        let answers = counted(self.received.iter().map(|one| one.answer));
        let wanted = [Answer::Success, Answer::Retry, Answer::Refuse, Answer::Nothing];
        let answers =
            wanted.into_iter().filter(move |answer| !answers.contains_key(answer)).map(|one| format!("{one:?}"));
        let fates = counted(self.commits.iter().map(|commit| commit.fate));
        let wanted = [Fate::Committed, Fate::RolledBack, Fate::Unknown];
        let fates = wanted.into_iter().filter(move |fate| !fates.contains_key(fate)).map(|one| format!("{one:?}"));
        kinds.chain(gaps).chain(answers).chain(fates).collect()
    }
}

impl Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let form = if self.size.long { "long" } else { support::sized("small", "short") };
        let database = if self.size.hosting == Hosting::Distant { ", distant database" } else { "" };
        writeln!(f, "chaos, {form} form{database}, seed {}", self.size.seed)?;
        write!(f, "{}", Row("recorded", &counted(self.commits.iter().map(|commit| commit.fate))))?;
        write!(f, "{}", Row("by logins", &counted(self.login_commits.iter().map(|commit| commit.fate))))?;
        write!(f, "{}", self.host)?;
        if let Some(longest) = self.waits_for_room.iter().max() {
            let waits = self.waits_for_room.len();
            writeln!(f, "{:<12}{waits} waits for a free connection; the longest took {longest:.2?}", "")?;
        }
        write!(f, "{}", Row("operators", &counted(self.acts.iter().map(|act| (act.kind, act.result)))))?;
        write!(f, "{}", Row("faults", &self.faults()))?;
        writeln!(
            f,
            "{:<12}{} replicas started; {} connections turned away by the receiver",
            "", self.processes, self.turned_away
        )?;
        let Backends { most, excess } = &self.backends;
        if *most > 0 {
            writeln!(f, "{:<12}at most {most} of one replica while the standby was away", "backends")?;
        }
        for one in excess {
            writeln!(f, "{:<12}too many: {one:?}", "")?;
        }
        write!(f, "{}", Row("receipts", &counted(self.received.iter().map(|one| one.answer))))?;
        write!(f, "{}", Row("leases lost", &self.gaps))?;
        writeln!(f, "{:<12}unordered: {}", "healed in", self.healing.unordered)?;
        writeln!(f, "{:<12}ordered: {}", "", self.healing.ordered)?;
        writeln!(f, "{:<12}in {:.1?}, of at most {:.1?}", "drained", self.drained_in, self.drain_deadline)
    }
}
