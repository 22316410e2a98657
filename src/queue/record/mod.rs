//! Records events: inserts each event and its deliveries in the host's transaction.

pub(crate) mod insert;
pub(crate) mod refusal;
pub(crate) mod savepoint;
pub(crate) mod statement;

pub(crate) use self::refusal::Refusal;
pub(crate) use self::statement::Statement;
