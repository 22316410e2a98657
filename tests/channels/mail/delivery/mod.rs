//! The parts of the mail channels together, from the event to the mailbox, and the hosts that other tests share.

pub mod backlog;
pub mod club;
pub mod fixture;
pub mod idp;
mod other_tables;
mod slow_relay;
mod waiting;
