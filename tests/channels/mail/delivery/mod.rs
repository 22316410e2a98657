//! The channels `email` and `announcement`, from the event to the mailbox.

mod announcements;
mod attempts;
mod beside_serve;
mod budgets;
mod club;
mod idp;
mod links;
mod local_mailbox;
mod notices;
mod other_tables;
mod slow_relay;
mod unsubscribe;
mod verdicts;
mod waiting;
pub mod world;
