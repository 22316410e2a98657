//! Postrider's connections to the database, and the handling of calls that fail.
//!
//! Start at [`Pool::acquire`](pool::Pool::acquire), which gives the actors a connection for one call.

pub(super) mod acquire;
pub(super) mod admission;
pub(super) mod backend;
pub(super) mod confirmation_error;
mod counter;
pub(super) mod database_error;
pub(super) mod guard;
pub(crate) mod idle_transaction;
pub(super) mod plans;
pub(super) mod pool;
pub(crate) mod privileges;
pub(super) mod purpose;
pub(super) mod retry_on_deadlock;
pub(crate) mod row_security;
pub(super) mod session;
