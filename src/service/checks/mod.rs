//! Checks of the settings and the database. The start runs the quick ones, and `postrider doctor` all of them.

pub mod activity;
pub mod check;
mod database_copy;
#[cfg(feature = "cli")]
pub mod direct_mail;
mod published_keys;
pub mod queue;
pub mod receivers;
pub mod server;
pub mod settings;
pub(super) mod start;
pub mod take_over;
pub mod templates;
