//! The reference domain's mail side: links and their keys, addresses, recoveries, inboxes, announcements, and the
//! directory that the channels read.

pub mod accounts;
mod accounts_with_pasted_addresses;
mod addresses;
mod announcements;
mod announcements_to_many;
mod directory;
pub mod fixture;
mod inbox;
pub mod link_keys;
pub mod messages_from_sql;
mod migration;
mod purge;
mod recovery;
mod reference_lookups;
pub mod same_messages;
