//! Random cases for tests that cannot run inside `proptest!`, because they await a database.

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

/// The same cases in every run, or others if `POSTRIDER_SEED` is another number.
pub struct Cases(TestRunner);

impl Cases {
    pub fn new() -> Self {
        let seed: u64 = std::env::var("POSTRIDER_SEED").map_or(0, |seed| seed.parse().unwrap());
        println!("POSTRIDER_SEED={seed}");
        let random = TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_le_bytes().repeat(4));
        Self(TestRunner::new_with_rng(Config::default(), random))
    }

    pub fn next<S: Strategy>(&mut self, strategy: S) -> S::Value {
        strategy.new_tree(&mut self.0).unwrap().current()
    }
}
