//! Random numbers for seeded simulations.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::ops::Range;
use std::time::Duration;

/// SplitMix64.
pub(crate) struct SeededRng(pub(crate) u64);

impl SeededRng {
    pub(crate) fn from_seed(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x2545_f491_4f6c_dd1d))
    }

    /// The seeds that this variable names, or else the usual ones.
    pub(crate) fn seeds_from_env(variable: &str, default_seeds: Range<u64>) -> Range<u64> {
        let Ok(seeds) = std::env::var(variable) else { return default_seeds };
        let (first, end) = seeds.split_once("..").expect("the seeds are a range, such as 7..8");
        first.parse().unwrap()..end.parse().unwrap()
    }

    pub(crate) fn next_f64(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) >> 11) as f64 / (1u64 << 53) as f64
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
