//! Each release keeps the promises of earlier ones. It carries on with their databases, and has all of their commands,
//! flags, metrics, routes and JSON fields.
//!
//! `tests/data/releases` has these files for each release. Two releases were called 0.1.0, so their names add the
//! queue's schema. `zless` shows a compressed file.
//!
//! * `VERSION.sql.gz`, a database that it wrote ([`past`]), with sealed values and tokens from 0.2.0 on ([`secrets`]), and
//!   large, bulk and replaced [`mail`] from 0.3.0 on,
//! * `VERSION.statements.sql`, its central statements, which must run beside the newer schema ([`rolling`]),
//! * `VERSION.hosts.sql`, its grants, its manual's calls and a host's objects, for `tests/database/schema/released.rs`,
//! * `VERSION.api.gz`, the public interface of both crates, without hidden items, which `make api` compares. A later list may spell
//!   the same promise differently, so delete an older list only if a later one has all its lines,
//! * `VERSION.values.yaml`, the defaults of its Helm chart, for `tests/chart/released.py`. A release whose defaults equal those
//!   of the release before it has no such file.
//!
//! All releases share these lists:
//!
//! * `all.names`, the names that users may have written into scripts, rules and dashboards ([`names`]),
//! * `all.openapi`, `all.python` and `all.node`, the HTTP API ([`openapi`]) and the public names of the packages, which
//!   `make api` compares.
//!
//! `tests/data/unreleased` lists the public items that no release has yet. Run these commands on the code of a new release.
//! They write its files and extend the shared lists:
//!
//! ```sh
//! make api KEEP=VERSION
//! POSTRIDER_KEEP_RELEASE=VERSION scripts/with-postgres.sh cargo test --workspace --bin postrider --test program -- --include-ignored a_database_in_use the_names_of
//! ```
//!
//! The statements and the chart's defaults are copied from the source and the manual by hand. Each new flag of `serve` needs a
//! row with its effect in `src/service/plan/released.rs`. Name the release in `tests/install/released_packages.py`, and as the
//! default `FROM` of `make rolling-upgrade`.

mod carried_over;
mod dump;
mod fixture;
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

use support::releases::{DUMP, dumps, dumps_since, keep_dump, released};
