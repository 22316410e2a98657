//! Writes the facts that will give a copy of this database away.
//!
//! The mark is rewritten only if it is out of date. A blue/green deployment follows the original by logical
//! replication, where a changed row looks like that of a dump.
//!
//! The rows of the channels have a second mark, `served_in` and `marked_by`. Replicas of 0.12.0 read only that, and
//! hosts read it to keep an old mail from swallowing a new one.

use sqlx::PgConnection;
use uuid::Uuid;

use super::facts::{DatabaseFacts, own_oids};

/// Keeps other processes from marking, holding or releasing the database until `transaction` ends. No host waits.
pub(super) async fn lock_marks(transaction: &mut PgConnection) -> Result<(), sqlx::Error> {
    let lock = "select pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended('postrider.database_marks', 0))";
    sqlx::query(lock).execute(transaction).await.map(drop)
}

/// Like [`lock_marks`], and locks the rows of the channels too. Hosts only read those, and a replica that starts locks
/// them in the same order.
pub(super) async fn lock_marks_and_channels(transaction: &mut PgConnection) -> Result<(), sqlx::Error> {
    lock_marks(transaction).await?;
    let lock = "select from postrider.channels c order by c.name for no key update";
    sqlx::query(lock).execute(transaction).await.map(drop)
}

/// Like [`replace_marks`], unless the mark is current. A new one stops all claims until their process checks again.
pub(super) async fn renew_mark(transaction: &mut PgConnection, facts: &DatabaseFacts) -> Result<(), sqlx::Error> {
    if facts.has_current_mark() { Ok(()) } else { replace_marks(transaction, facts).await }
}

/// Replaces all marks by one of this database. Read `facts` after [`lock_marks`].
pub(super) async fn replace_marks(transaction: &mut PgConnection, facts: &DatabaseFacts) -> Result<(), sqlx::Error> {
    // A mark that a load has committed since the read must stay, so this deletes only those that were judged.
    let replace = sqlx::query_scalar(
        "with judged as (delete from postrider.database_marks m where m.id = any ($1))
         insert into postrider.database_marks (oids, server) values ($2, $3) returning id",
    );
    let judged = Vec::from_iter(facts.marks.iter().map(|mark| mark.id));
    let id: Uuid = replace.bind(judged).bind(&facts.oids).bind(facts.server).fetch_one(&mut *transaction).await?;

    // No function returns the id of a subtransaction.
    let sign = sqlx::query("update postrider.database_marks m set written_by = m.xmin where m.id = $1");
    sign.bind(id).execute(transaction).await.map(drop)
}

/// Stores that senders use this database at `addresses`, and forgets the addresses that none has used for a week.
pub(super) async fn store_addresses(connection: &mut PgConnection, addresses: &[String]) -> Result<(), sqlx::Error> {
    let store = sqlx::query(
        "with unused as (
             delete from postrider.database_addresses
              where address in (
                    select a.address from postrider.database_addresses a
                     where a.used_at < pg_catalog.statement_timestamp() - interval '7 days' and a.address <> all ($1)
                       for update skip locked))
         insert into postrider.database_addresses (address, used_at)
         select distinct own.address, pg_catalog.statement_timestamp()
           from pg_catalog.unnest($1::text[]) as own (address)
          order by own.address
             on conflict (address) do update set used_at = excluded.used_at",
    );
    store.bind(addresses).execute(connection).await.map(drop)
}

/// Makes the next sender's address the right one, whatever it is.
pub(super) async fn forget_addresses(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    let forget = "delete from postrider.database_addresses
                   where address in (select a.address from postrider.database_addresses a order by a.address for update)";
    sqlx::query(forget).execute(connection).await.map(drop)
}

/// Marks the channels as served here. Skips the rows that are locked, and those of a restore that has happened since
/// the caller's last check.
pub(super) async fn mark_served_channels(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    let mark = sqlx::query(concat! {
        "update postrider.channels
            set served_in = ", own_oids!(), ", marked_by = pg_catalog.pg_current_xact_id()
          where name = any (array(
                select c.name from postrider.channels c
                 where (c.served_in <> ", own_oids!(), ") is not true
                 order by c.name
                   for no key update skip locked))"
    });
    mark.execute(connection).await.map(drop)
}

/// Ends [`DatabaseFacts::has_channel_from_elsewhere`].
pub(super) async fn mark_channels_as_own(transaction: &mut PgConnection) -> Result<(), sqlx::Error> {
    let mark = concat! {
        "update postrider.channels set served_in = ", own_oids!(), ", marked_by = pg_catalog.pg_current_xact_id()"
    };
    sqlx::query(mark).execute(transaction).await.map(drop)
}

/// Begins [`DatabaseFacts::has_channel_from_elsewhere`]. No database has the OID 0.
pub(super) async fn mark_channels_as_copied(transaction: &mut PgConnection) -> Result<(), sqlx::Error> {
    let mark = "update postrider.channels
                   set served_in = array[0, coalesce(served_in[2], 'postrider.deliveries'::pg_catalog.regclass::bigint)]";
    sqlx::query(mark).execute(transaction).await.map(drop)
}
