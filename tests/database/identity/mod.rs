//! The reference domain's mail side: links and their keys, addresses, recoveries, inboxes, announcements, and the
//! directory that the channels read.

mod addresses;
mod announcements;
mod directory;
mod erasing;
mod hosts_accounts;
mod inboxes;
mod link_key_files;
mod link_tokens;
mod look_ups;
mod many_recipients;
mod messages_from_sql;
mod migration;
mod pages;
mod pasted_addresses;
mod printed_sql;
mod purge;
mod recoveries;
mod same_messages;
mod transaction_pool;
mod unsubscribe_tokens;
pub mod world;
