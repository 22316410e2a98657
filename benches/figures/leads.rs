//! Reports Postrider's lead over each peer, and over the better one. Postrider is ahead if a lead is above 1.

use crate::peer::Language;
use crate::report::{Figure, Report};

/// The results of one peer, with one run for each round.
pub struct PeerRuns<T> {
    pub language: Language,
    pub runs: Vec<T>,
}

impl<T> PeerRuns<T> {
    pub fn new(language: Language) -> Self {
        Self { language, runs: Vec::new() }
    }
}

/// The least leads that Postrider should have.
#[derive(Clone, Copy)]
pub struct Goals {
    pub node: Option<f64>,
    pub rust: Option<f64>,
}

impl Goals {
    pub const NONE: Self = Self { node: None, rust: None };

    fn over(self, language: Language) -> Option<f64> {
        match language {
            Language::Node => self.node,
            Language::Rust => self.rust,
        }
    }
}

pub struct Comparison<'a, T> {
    pub case: &'static str,
    pub ours: &'a [T],
    pub theirs: &'a [PeerRuns<T>],
}

impl<T> Comparison<'_, T> {
    /// `lead` gets Postrider's run and the peer's run of one round.
    pub fn add(&self, report: &mut Report, quantity: &str, goals: Goals, lead: impl Fn(&T, &T) -> f64) {
        let mut over_each = Vec::new();
        for peer in self.theirs {
            let leads: Vec<f64> = self.ours.iter().zip(&peer.runs).map(|(ours, theirs)| lead(ours, theirs)).collect();
            let figure = report.add(self.case, format!("lead in {quantity} over the {}", peer.language), "×", &leads);
            if let Some(goal) = goals.over(peer.language) {
                figure.at_least(goal);
            }
            over_each.push(figure.clone());
        }

        // The medians decide which peer is better. A choice in each round would add the luck of both peers.
        let by_median = |one: &&Figure, other: &&Figure| one.median.total_cmp(&other.median);
        if over_each.len() > 1
            && let Some(least) = over_each.iter().min_by(by_median)
        {
            report.add(self.case, format!("lead in {quantity} over the better peer"), "×", &least.repeats);
        }
    }
}
