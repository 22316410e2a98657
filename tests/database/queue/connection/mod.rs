//! Tests of `src/queue/connection`.

mod acquire;
mod guard;
mod plans;
mod pool;
mod privileges;
mod reads;
mod retry_on_deadlock;
pub mod session;
