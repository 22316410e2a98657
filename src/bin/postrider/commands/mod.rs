//! The commands that end by themselves: one file or folder for each.

pub(crate) mod announce;
pub(crate) mod audit;
pub(crate) mod clients;
pub(crate) mod deliveries;
pub(crate) mod demo;
pub(crate) mod erase;
pub(crate) mod health;
pub(crate) mod history;
pub(crate) mod keys;
pub(crate) mod mail;
pub(crate) mod manuals;
pub(crate) mod migrate;
pub(crate) mod receivers;
pub(crate) mod scim;
pub(crate) mod streams;
pub(crate) mod test;
pub(crate) mod tokens;
pub(crate) mod webhooks;
