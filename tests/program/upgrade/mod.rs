//! Each release opens the databases of all earlier ones. It also has the commands, flags, metrics, routes and JSON
//! fields of the last release, and runs beside its replicas.
//!
//! `tests/data/releases` has `VERSION.sql.gz` for every release: a database that it wrote ([`past`]), with sealed values
//! and tokens from 0.2.0 on ([`secrets`]), and large, bulk and replaced [`mail`] from 0.3.0 on. No dump is ever deleted.
//! Two releases were called 0.1.0, so their names add the queue's schema. `zless` shows a compressed file.
//!
//! The other files describe the last release alone:
//!
//! * `VERSION.statements.sql`, its central statements, which must run beside the newer schema ([`rolling`]),
//! * `VERSION.hosts.sql`, its grants, its manual's calls and a host's objects, for `tests/database/schema/released.rs`,
//! * `VERSION.api.gz`, the public interface of both crates, without hidden items, which `make api` compares,
//! * `VERSION.values.yaml`, the defaults of its Helm chart, for `tests/chart/released.py`,
//! * `all.names`, the names that users may have written into scripts, rules and dashboards ([`names`]),
//! * `all.openapi`, `all.python` and `all.node`, the HTTP API ([`openapi`]) and the public names of the packages, which
//!   `make api` compares.
//!
//! `tests/data/unreleased` lists the public items that no release has yet. Run these commands on the code of a new
//! release. They add its dump and replace the lists:
//!
//! ```sh
//! make api KEEP=VERSION
//! POSTRIDER_KEEP_RELEASE=VERSION scripts/with-postgres.sh cargo test --workspace --bin postrider --test program -- --include-ignored a_database_in_use the_names_of
//! ```
//!
//! Rename the statements, the hosts' SQL and the chart's defaults, and renew them by hand from the source and the manual.
//! Each new flag of `serve` needs a row with its effect in `src/service/plan/released.rs`. Name the release as `LAST` in
//! `tests/support/src/releases.rs`, in `tests/install/released_packages.py`, and as the default `FROM` of
//! `make rolling-upgrade`. A dump from after 0.11.0 counts as restored, so a test that sends from it calls [`dump::recover`].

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

/// The columns that migrations have dropped. The last release neither reads nor writes them.
const DROPPED_COLUMNS: [&str; 5] = [
    "delivery_holds.is_soft",
    "delivery_lanes.dead_destination",
    "delivery_lanes.held",
    "delivery_lanes.next_retry_at",
    "scim_destinations.status",
];
