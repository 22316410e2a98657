//! A log of everything that was seen from outside during the run.

use std::sync::Mutex;
use std::time::Duration;

use crate::fault::Fault;
use crate::hosts::Commit;
use crate::operator::Act;
use crate::standby::{Backends, Excess};
use support::SeededRng;

#[derive(Default)]
pub struct Log {
    waits_for_room: Mutex<Vec<Duration>>,
    commits: Mutex<Vec<Commit>>,
    acts: Mutex<Vec<Act>>,
    faults: Mutex<Vec<Fault>>,
    backends: Mutex<Backends>,
}

impl Log {
    pub fn waited_for_room(&self, wait: Duration) {
        self.waits_for_room.lock().unwrap().push(wait);
    }

    pub fn waits_for_room(&self) -> Vec<Duration> {
        self.waits_for_room.lock().unwrap().clone()
    }

    pub fn commit(&self, commit: Commit) {
        self.commits.lock().unwrap().push(commit);
    }

    pub fn act(&self, act: Act) {
        self.acts.lock().unwrap().push(act);
    }

    pub fn fault(&self, fault: Fault) {
        self.faults.lock().unwrap().push(fault);
    }

    /// Notes how many backends one replica had.
    pub fn backends_seen(&self, count: u64) {
        let mut backends = self.backends.lock().unwrap();
        backends.most = backends.most.max(count);
    }

    pub fn excess(&self, excess: Excess) {
        self.backends.lock().unwrap().excess.push(excess);
    }

    pub fn backends(&self) -> Backends {
        self.backends.lock().unwrap().clone()
    }

    /// One of the last twenty commits.
    pub fn recent_commit(&self, rng: &mut SeededRng) -> Option<Commit> {
        let commits = self.commits.lock().unwrap();
        let back = rng.index(20);
        commits.iter().rev().nth(back).cloned()
    }

    pub fn commits(&self) -> Vec<Commit> {
        self.commits.lock().unwrap().clone()
    }

    pub fn acts(&self) -> Vec<Act> {
        self.acts.lock().unwrap().clone()
    }

    pub fn faults(&self) -> Vec<Fault> {
        self.faults.lock().unwrap().clone()
    }
}
