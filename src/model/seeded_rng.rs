//! Random numbers for seeded simulations.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::ops::Range;
use std::time::Duration;

/// The test kit's generator, with the draws on which the scorecard's worlds depend.
pub(crate) struct SeededRng(support::SeededRng);

impl SeededRng {
    pub(crate) fn from_seed(seed: u64) -> Self {
        Self::from_state(seed.wrapping_mul(0x2545_f491_4f6c_dd1d))
    }

    pub(crate) fn from_state(state: u64) -> Self {
        Self(support::SeededRng::from_state(state))
    }

    /// The seeds that this variable names, or else the usual ones.
    pub(crate) fn seeds_from_env(variable: &str, default_seeds: Range<u64>) -> Range<u64> {
        let Ok(seeds) = std::env::var(variable) else { return default_seeds };
        let (first, end) = seeds.split_once("..").expect("the seeds are a range, such as 7..8");
        first.parse().unwrap()..end.parse().unwrap()
    }

    pub(crate) fn next_f64(&mut self) -> f64 {
        (self.0.next_u64() >> 11) as f64 / (1u64 << 53) as f64
    }

    pub(crate) fn one_in(&mut self, denominator: u32) -> bool {
        self.next_f64() * f64::from(denominator) < 1.0
    }

    pub(crate) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[(self.next_f64() * choices.len() as f64) as usize]
    }

    pub(crate) fn duration_up_to(&mut self, max_seconds: f64) -> Duration {
        Duration::from_millis((self.next_f64() * max_seconds * 1000.0) as u64)
    }
}
