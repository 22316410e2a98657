//! Random numbers for seeded simulations.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::ops::Range;
use std::time::Duration;

/// SplitMix64.
pub(crate) struct Dice(pub(crate) u64);

impl Dice {
    pub(crate) fn of(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x2545_f491_4f6c_dd1d))
    }

    /// The seeds that this variable names, or else the usual ones.
    pub(crate) fn seeds(variable: &str, usual: Range<u64>) -> Range<u64> {
        let Ok(seeds) = std::env::var(variable) else { return usual };
        let (first, end) = seeds.split_once("..").expect("the seeds are a range, such as 7..8");
        first.parse().unwrap()..end.parse().unwrap()
    }

    pub(crate) fn fraction(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) >> 11) as f64 / (1u64 << 53) as f64
    }

    pub(crate) fn one_in(&mut self, so_many: u32) -> bool {
        self.fraction() * f64::from(so_many) < 1.0
    }

    pub(crate) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[(self.fraction() * all.len() as f64) as usize]
    }

    pub(crate) fn seconds(&mut self, most: f64) -> Duration {
        Duration::from_millis((self.fraction() * most * 1000.0) as u64)
    }
}
