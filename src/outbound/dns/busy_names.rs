//! Shares answers between attempts to a busy name.
//!
//! Each attempt asks a name server, so that a changed address counts at once. For a busy receiver these questions would
//! cost more than the requests, and could exceed the name server's rate limit. So after a few answers within a second,
//! the last one serves for the rest of that second. Each attempt still judges all of its addresses.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use hickory_resolver::proto::rr::{Name, RecordType};
use tokio::time::Instant;

use crate::model::mutex::IgnorePoison;

/// All answers are forgotten this often. It is the shortest time to live that allows keeping an answer at all.
const PERIOD: Duration = Duration::from_secs(1);
/// A name is busy after this many answers in one period.
const BUSY: usize = 10;

type Question = (Name, RecordType);

/// The answers of the present period.
#[derive(Default)]
pub(super) struct BusyNames(Mutex<Period>);

#[derive(Default)]
struct Period {
    began: Option<Instant>,
    /// How often each question was answered, and the last answer.
    answers: HashMap<Question, (usize, Vec<IpAddr>)>,
}

impl BusyNames {
    /// The last answer, if the name is busy.
    pub(super) fn answer(&self, question: &Question) -> Option<Vec<IpAddr>> {
        self.period().answers.get(question).filter(|(count, _)| *count >= BUSY).map(|(_, found)| found.clone())
    }

    pub(super) fn note(&self, question: Question, found: &[IpAddr]) {
        let mut period = self.period();
        let (count, last) = period.answers.entry(question).or_default();
        (*count, *last) = (*count + 1, found.to_vec());
    }

    fn period(&self) -> MutexGuard<'_, Period> {
        let mut period = self.0.locked();
        if period.began.is_none_or(|began| began.elapsed() >= PERIOD) {
            *period = Period { began: Some(Instant::now()), answers: HashMap::new() };
        }
        period
    }
}
