//! The channels ssf_push and ssf_poll end to end, with the reference domain, PostgreSQL, the actors and real HTTPS
//! receivers. joserfc reads every token. The numbers of the checks are those of tests/data/ssf_push.md.

pub mod fixture;
mod management;
mod okta;
mod order;
mod other_tables;
mod poll;
mod push_channel;
mod response;
mod streams;
