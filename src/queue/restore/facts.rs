//! Recognises a restore by the OIDs that senders have noted in the rows of their channels.
//!
//! A dump, a template and logical replication copy those rows into a database or a table with another OID. A standby,
//! `pg_upgrade` and `vacuum full` keep both OIDs, and so does a provider's snapshot, which is therefore not recognised.
//! The server's system identifier would not do, because `pg_upgrade` changes it.
//!
//! Two restores into fresh servers can get the same OIDs. So a row also names the transaction that noted them. A
//! server that has not reached that transaction cannot be the same one.

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use crate::model::diagnosis::URGENT_MAIL_CHANNEL;

/// The OIDs of this database and of its table of deliveries. `claim.sql` has a copy.
macro_rules! own_oids {
    () => {
        "array[(select b.oid::bigint from pg_catalog.pg_database b where b.datname = pg_catalog.current_database()),
               'postrider.deliveries'::pg_catalog.regclass::bigint]"
    };
}

/// Whether the row of the channel `c` was written in another database. Null if no sender has marked it.
macro_rules! is_from_elsewhere {
    () => {
        concat!(
            "(c.served_in <> ",
            own_oids!(),
            " or c.marked_by >= pg_catalog.pg_snapshot_xmax(pg_catalog.pg_current_snapshot())
                 and c.marked_by is distinct from pg_catalog.pg_current_xact_id_if_assigned())"
        )
    };
}

#[derive(Debug, sqlx::FromRow)]
pub(super) struct DatabaseFacts {
    pub(super) oids: Vec<i64>,
    /// `pg_restore` builds a table's primary key after it has loaded the rows.
    pub(super) is_loaded: bool,
    /// `dev` or the demo was the last to start here.
    pub(super) is_dev: bool,
    /// The rows come from another database, and the old mail is not yet set aside.
    pub(super) is_copy: bool,
    /// They also come from another table, as with a dump, and unlike with a template.
    pub(super) has_other_table: bool,
    pub(super) restored_at: Option<DateTime<Utc>>,
    /// A channel that a restore would hold is not held.
    pub(super) has_open_channel: bool,
    pub(super) has_unmarked_channel: bool,
}

impl DatabaseFacts {
    pub(super) async fn read(connection: &mut PgConnection) -> Result<Self, sqlx::Error> {
        let facts = sqlx::query_as(concat! {
            "select ", own_oids!(), " as oids,
                    (select pg_catalog.count(*) = 2 from pg_catalog.pg_index i
                      where i.indisprimary
                        and i.indrelid in ('postrider.channels'::pg_catalog.regclass,
                                           'postrider.deliveries'::pg_catalog.regclass)) as is_loaded,
                    ((select k.dev_started_at from postrider.compatibility k) >= pg_catalog.max(c.declared_at)) is true as is_dev,
                    pg_catalog.bool_or(", is_from_elsewhere!(), ") is true as is_copy,
                    pg_catalog.bool_or(c.served_in[2] <> 'postrider.deliveries'::pg_catalog.regclass::bigint) is true
                        as has_other_table,
                    pg_catalog.min(c.restored_at) as restored_at,
                    pg_catalog.bool_or(c.held_since is null and c.name <> $1) is true as has_open_channel,
                    pg_catalog.bool_or(c.served_in is null) is true as has_unmarked_channel
               from postrider.channels c"
        });
        facts.bind(URGENT_MAIL_CHANNEL).fetch_one(connection).await
    }

    /// Keeps other processes from holding or releasing the database until `transaction` ends. Hosts only read the rows
    /// that this locks, and a replica that starts locks them in the same order.
    pub(super) async fn lock_and_read(transaction: &mut PgConnection) -> Result<Self, sqlx::Error> {
        sqlx::query("select from postrider.channels c order by c.name for no key update")
            .execute(&mut *transaction)
            .await?;
        Self::read(transaction).await
    }

    pub(super) fn is_restored(&self) -> bool {
        self.is_copy || self.restored_at.is_some()
    }
}

/// Returns when a restore began to hold the urgent mail, or `None` if none holds it. In a restored database, no mail is
/// set aside or brought back until `transaction` ends.
pub(in crate::queue) async fn lock_mail_hold(
    transaction: &mut PgConnection,
) -> Result<Option<DateTime<Utc>>, sqlx::Error> {
    let lock = sqlx::query_scalar(concat! {
        "select c.restored_at from postrider.channels c
          where c.name = $1 and (c.restored_at is not null or ", is_from_elsewhere!(), ")
            for share"
    });
    Ok(lock.bind(URGENT_MAIL_CHANNEL).fetch_optional(transaction).await?.flatten())
}

/// Notes that a sender uses this database, so that a copy of it is recognised. Skips the rows that are locked, and
/// those of a restore that has happened since the caller's last look.
pub(super) async fn mark_as_served(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    let mark = sqlx::query(concat! {
        "update postrider.channels
            set served_in = ", own_oids!(), ", marked_by = pg_catalog.pg_current_xact_id()
          where name = any (array(
                select c.name from postrider.channels c
                 where ", is_from_elsewhere!(), " is not true
                 order by c.name
                   for no key update skip locked))"
    });
    mark.execute(connection).await.map(drop)
}

/// Ends [`DatabaseFacts::is_copy`].
pub(super) async fn mark_as_own(transaction: &mut PgConnection) -> Result<(), sqlx::Error> {
    let mark = concat! {
        "update postrider.channels set served_in = ", own_oids!(), ", marked_by = pg_catalog.pg_current_xact_id()"
    };
    sqlx::query(mark).execute(transaction).await.map(drop)
}

/// Makes [`DatabaseFacts::is_copy`] last, also if only the transaction has shown it. No database has the OID 0.
pub(super) async fn mark_as_copy(transaction: &mut PgConnection) -> Result<(), sqlx::Error> {
    let mark = "update postrider.channels set served_in[1] = 0 where served_in is not null";
    sqlx::query(mark).execute(transaction).await.map(drop)
}

#[test]
fn the_claim_reads_the_same_oids() {
    let bare = |text: &str| text.split_whitespace().collect::<String>();
    assert!(bare(include_str!("../claim/claim.sql")).contains(&bare(own_oids!())));
}
