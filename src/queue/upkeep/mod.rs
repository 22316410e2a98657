//! Keeps the database in order: cleanup by age, and the audit.

pub mod audit;
pub(super) mod clean_up;
pub(super) mod progress;
