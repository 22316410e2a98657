//! Records events: inserts each event and its deliveries in the host's transaction.

pub(crate) mod insert;
mod raise;
pub(crate) mod refusal;
pub(crate) mod savepoint;
pub(crate) mod statement;

pub(crate) use self::raise::run_or_raise;
pub(crate) use self::refusal::Refusal;
pub(crate) use self::statement::Statement;
