//! Each release keeps the promises of earlier ones. It carries on with their databases, and has all of their commands,
//! flags, metrics, routes and JSON fields.
//!
//! `tests/data/releases` has these files for each release, called after it:
//!
//! * `NAME.sql`, a database that it wrote ([`past`]), with sealed values and tokens from 07036b7 on ([`secrets`]), and
//!   large, bulk and replaced [`mail`] from bf0734d on,
//! * `NAME.statements.sql`, its central statements, which must run beside the newer schema ([`rolling`]),
//! * `NAME.hosts.sql`, its grants, its manual's calls and a host's objects, for `tests/database/schema/released.rs`,
//! * `NAME.names`, what its users may have written into scripts, rules and dashboards ([`names`]),
//! * `NAME.api`, the public interface of both crates, without hidden items, which `make api` compares,
//! * `NAME.openapi`, `NAME.python` and `NAME.node`, the HTTP API ([`openapi`]) and the public names of the packages, if it
//!   has them. `make api` compares these too,
//! * `NAME.values.yaml`, the defaults of its Helm chart, if it has one, for `tests/chart/released.py`.
//!
//! `tests/data/unreleased` lists the public items that no release has yet. A release adds its own files with the code
//! that it is made of:
//!
//! ```sh
//! make api KEEP=NAME
//! POSTRIDER_KEEP_RELEASE=NAME scripts/with-postgres.sh cargo test --bin postrider --test program -- a_database_in_use the_names_of
//! ```
//!
//! The statements and the chart's defaults are copied from the source and the manual by hand. Each new flag of `serve` needs a
//! row with its effect in `src/service/plan/released.rs`.

mod carried_over;
mod dump;
mod giving_way;
mod http;
mod letters;
mod mail;
mod meanings;
mod names;
mod openapi;
mod past;
mod receivers;
mod rolling;
mod secrets;
mod settings;
mod under_load;
mod world;

use support::releases::{keep, released};
