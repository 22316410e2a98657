//! Reads the facts that [`verdict`](super::verdict) needs to recognise a copy. [`marks`](super::marks) writes them.

use chrono::{DateTime, Utc};
use serde::Deserialize;
use sqlx::PgConnection;
use sqlx::types::Json;
use uuid::Uuid;

use super::mail::OldMail;
use crate::model::diagnosis::URGENT_MAIL_CHANNEL;

/// The OIDs of this database and of its table of deliveries.
macro_rules! own_oids {
    () => {
        "array[(select b.oid::bigint from pg_catalog.pg_database b where b.datname = pg_catalog.current_database()),
               'postrider.deliveries'::pg_catalog.regclass::bigint]"
    };
}
pub(super) use own_oids;

/// Changes when a dump is loaded, or when the database's name leads to another one. `claim.sql` has a copy.
macro_rules! fingerprint {
    () => {
        "select m.xmin::text || pg_catalog.pg_relation_filepath(m.tableoid)
                || (' ' || 'postrider.deliveries'::pg_catalog.regclass::bigint::text)
           from postrider.database_marks m"
    };
}

/// A row of `postrider.database_marks`.
#[derive(Debug, Deserialize)]
pub(super) struct Mark {
    pub(super) id: Uuid,
    pub(super) oids: Vec<i64>,
    pub(super) server: Option<i64>,
    /// Another transaction than the sender's has inserted the row.
    pub(super) is_rewritten: bool,
}

/// The stored facts about the addresses in a sender's URL, and about the senders before it.
#[derive(Debug, Clone, Copy, sqlx::FromRow)]
pub(super) struct AddressFacts {
    /// One of the addresses is stored. A list of hosts may change, as long as one host stays.
    pub(super) is_known: bool,
    /// All of them were stored in the last hour.
    pub(super) is_fresh: bool,
    /// When any address was last stored, or a replica last shut down. `None` if none is stored.
    pub(super) last_use: Option<DateTime<Utc>>,
    /// The last heartbeat of the replicas at stored addresses that have not shut down.
    pub(super) last_heartbeat: Option<DateTime<Utc>>,
    #[cfg_attr(not(feature = "embed"), allow(dead_code))]
    pub(super) server_started_at: DateTime<Utc>,
}

#[derive(Debug, Default, sqlx::FromRow)]
pub(super) struct DatabaseFacts {
    pub(super) now: DateTime<Utc>,
    pub(super) oids: Vec<i64>,
    pub(super) fingerprint: Vec<String>,
    pub(super) marks: Json<Vec<Mark>>,
    pub(super) can_read_server: bool,
    /// The server's system identifier.
    #[sqlx(skip)]
    pub(super) server: Option<i64>,
    /// `None` for a process that does not send, because commands come through tunnels and other poolers.
    #[sqlx(skip)]
    pub(super) address: Option<AddressFacts>,
    /// `pg_restore` builds a table's primary key after it has loaded the rows.
    pub(super) is_loaded: bool,
    /// `dev` or the demo was the last to start here.
    pub(super) is_dev: bool,
    pub(super) restored_at: Option<DateTime<Utc>>,
    pub(super) old_mail_before: Option<DateTime<Utc>>,
    /// A channel's row names other OIDs.
    pub(super) has_channel_from_elsewhere: bool,
    /// A channel's row names another table of deliveries, as after a dump, and unlike in a template's copy.
    pub(super) has_channel_of_other_table: bool,
    /// A channel's row names a transaction that this server has not reached.
    pub(super) has_channel_from_future: bool,
    /// A channel that a restore would hold is not held.
    pub(super) has_open_channel: bool,
    pub(super) has_unmarked_channel: bool,
}

impl DatabaseFacts {
    /// Reads the facts. Only a sender passes the `addresses` of its URL.
    pub(super) async fn read(connection: &mut PgConnection, addresses: Option<&[String]>) -> Result<Self, sqlx::Error> {
        let read = sqlx::query_as(concat! {
            "select pg_catalog.statement_timestamp() as now, ", own_oids!(), " as oids, array(", fingerprint!(), ") as fingerprint,
                    pg_catalog.to_json(array(
                        select pg_catalog.json_build_object('id', m.id, 'oids', m.oids, 'server', m.server,
                                                            'is_rewritten', (m.xmin = m.written_by) is not true)
                          from postrider.database_marks m)) as marks,
                    pg_catalog.has_function_privilege('pg_catalog.pg_control_system()', 'execute') as can_read_server,
                    (select pg_catalog.count(*) = 3 from pg_catalog.pg_index i
                      where i.indisprimary
                        and i.indrelid in ('postrider.channels'::pg_catalog.regclass,
                                           'postrider.database_marks'::pg_catalog.regclass,
                                           'postrider.deliveries'::pg_catalog.regclass)) as is_loaded,
                    ((select k.dev_started_at from postrider.compatibility k) >= pg_catalog.max(c.declared_at)) is true as is_dev,
                    pg_catalog.min(c.restored_at) as restored_at,
                    pg_catalog.max(c.old_mail_before) as old_mail_before,
                    pg_catalog.bool_or(c.served_in <> ", own_oids!(), ") is true as has_channel_from_elsewhere,
                    pg_catalog.bool_or(c.served_in[2] <> 'postrider.deliveries'::pg_catalog.regclass::bigint) is true
                        as has_channel_of_other_table,
                    pg_catalog.bool_or(c.marked_by >= pg_catalog.pg_snapshot_xmax(pg_catalog.pg_current_snapshot())
                                       and c.marked_by is distinct from pg_catalog.pg_current_xact_id_if_assigned()) is true
                        as has_channel_from_future,
                    pg_catalog.bool_or(c.held_since is null and c.name <> $1) is true as has_open_channel,
                    pg_catalog.bool_or(c.served_in is null) is true as has_unmarked_channel
               from postrider.channels c"
        });
        let mut facts: Self = read.bind(URGENT_MAIL_CHANNEL).fetch_one(&mut *connection).await?;

        // A statement that names the function fails without the privilege, even if it does not call it.
        if facts.can_read_server {
            let server = sqlx::query_scalar("select s.system_identifier from pg_catalog.pg_control_system() s");
            facts.server = server.fetch_one(&mut *connection).await?;
        }
        if let Some(addresses) = addresses {
            facts.address = Some(AddressFacts::read(connection, addresses).await?);
        }
        Ok(facts)
    }

    /// Whether the only mark describes this database exactly.
    pub(super) fn has_current_mark(&self) -> bool {
        // Roles that may not read the identifier must not take turns with the others in rewriting the mark.
        let is_on_this_server = |mark: &Mark| self.server.is_none() || mark.server == self.server;
        matches!(self.marks.as_slice(), [mark] if mark.oids == self.oids && !mark.is_rewritten && is_on_this_server(mark))
    }

    /// The mail that the hold keeps back. `None` once a release has begun.
    pub(super) fn held_mail(&self) -> Option<OldMail> {
        self.restored_at.and(self.old_mail_before).map(OldMail::before)
    }
}

impl AddressFacts {
    async fn read(connection: &mut PgConnection, addresses: &[String]) -> Result<Self, sqlx::Error> {
        let read = sqlx::query_as(
            "select pg_catalog.bool_or(a.address = any ($1)) is true as is_known,
                    ($1 <@ pg_catalog.array_agg(a.address)
                           filter (where a.used_at > pg_catalog.statement_timestamp() - interval '1 hour')) is true as is_fresh,
                    pg_catalog.max(a.used_at) as last_use, pg_catalog.pg_postmaster_start_time() as server_started_at,
                    (select pg_catalog.max(r.seen_at) from postrider.replicas r
                      where r.addresses is null
                         or r.addresses && array(select known.address from postrider.database_addresses known)) as last_heartbeat
               from postrider.database_addresses a",
        );
        read.bind(addresses).fetch_one(connection).await
    }
}

/// Returns when a restore began to hold the urgent mail, or `None` if none holds it. In a restored database, no mail is
/// set aside or brought back until `transaction` ends.
pub(in crate::queue) async fn lock_mail_hold(
    transaction: &mut PgConnection,
) -> Result<Option<DateTime<Utc>>, sqlx::Error> {
    let lock = sqlx::query_scalar(
        "select c.restored_at from postrider.channels c where c.name = $1 and c.restored_at is not null for share",
    );
    lock.bind(URGENT_MAIL_CHANNEL).fetch_optional(transaction).await
}

#[test]
fn the_claim_reads_the_same_fingerprint() {
    let bare = |text: &str| text.split_whitespace().collect::<String>();
    assert!(bare(include_str!("../claim/claim.sql")).contains(&bare(fingerprint!())));
}
