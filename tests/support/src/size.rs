//! The two sizes of the tests. `make test` runs the small one, and `make test SIZE=full` the full one.
//!
//! Both run every test. The small size has small volumes, few seeds and short timers, and no verdict in it depends on the
//! machine's speed.

/// Whether the tests run with full volumes, all seeds and the default timers.
pub fn is_full() -> bool {
    match std::env::var("POSTRIDER_TEST_SIZE").unwrap_or_default().as_str() {
        "" | "small" => false,
        "full" => true,
        other => panic!("POSTRIDER_TEST_SIZE is {other:?}; set it to small or full"),
    }
}

/// The value for the size that runs.
pub fn sized<T>(small: T, full: T) -> T {
    if is_full() { full } else { small }
}
