//! Measures the time to heal: from the death of an attempt with its sender until the end of its lease.

use std::collections::{HashMap, HashSet};
use std::fmt::{self, Display};
use std::time::Duration;

use uuid::Uuid;

use crate::hosts::Commit;
use crate::journal::Transition;
use crate::settings::send_timeout;
use crate::worker_log::Line;

#[derive(Default)]
pub struct Healing {
    pub unordered: Times,
    pub ordered: Times,
}

#[derive(Default)]
pub struct Times {
    healed: Vec<Duration>,
    /// The leases that ran out, for example because the process or the database died too. Each would show only
    /// the length of a lease, which doubles with each lapse.
    ran_out: usize,
}

/// When each attempt was aborted, by its token. Those that the send timeout may have ended are left out.
pub fn aborted(lines: &[Line]) -> HashMap<Uuid, i64> {
    let aborted = lines.iter().filter_map(|line| match line {
        Line::Dropped { token, after, at } if *after < send_timeout() * 3 / 4 => Some((*token, *at)),
        _ => None,
    });
    aborted.collect()
}

pub fn measure<'a>(journal: &[Transition], lines: &[Line], commits: impl Iterator<Item = &'a Commit>) -> Healing {
    let ordered: HashSet<Uuid> = commits.filter(|commit| commit.key.is_some()).map(|commit| commit.delivery).collect();
    let (aborted, mut healing) = (aborted(lines), Healing::default());
    for change in journal {
        let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
        let died = before.token.and_then(|token| aborted.get(&token));
        let Some(died) = died.filter(|_| after.status != "cancelled") else { continue };
        let times = if ordered.contains(&change.delivery) { &mut healing.ordered } else { &mut healing.unordered };
        if change.at < before.due {
            times.healed.push(Duration::from_micros((change.at - died).try_into().unwrap_or_default()));
        } else {
            times.ran_out += 1;
        }
    }
    healing
}

impl Display for Times {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut healed = self.healed.clone();
        healed.sort_unstable();
        if let Some(last) = healed.len().checked_sub(1) {
            let [median, p90, p99] = [50, 90, 99].map(|percent| healed[(last * percent).div_ceil(100)]);
            write!(f, "median {median:.1?}, p90 {p90:.1?}, p99 {p99:.1?}; ")?;
        }

        write!(f, "of {} aborted attempts' leases, {} ran out", healed.len() + self.ran_out, self.ran_out)
    }
}
