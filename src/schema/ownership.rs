//! Gives all of Postrider's objects to the role that owns the deliveries, whichever role migrates.
//!
//! The functions run with their owner's privileges, so a table of another role would fail a host's call. Each
//! transaction therefore transfers what it has created. `set role` would not do: the owner may lack `create`, and
//! a database of 0.3.0 or older can have objects that belong to the administrator who migrated it.
//!
//! A host's own objects in Postrider's schemas keep their owners, except for a function that has the name of one of
//! Postrider's.

use std::sync::LazyLock;

use sqlx::{AssertSqlSafe, PgConnection};

use super::statements::split_statements;
use super::{IDENTITY_SCHEMA, QUEUE_SCHEMA, table_locks};
use crate::model::functions::sql_function_names;

/// The statement that selects the objects to transfer. It goes by their names, because a host may keep its own in the
/// schemas.
static WRONGLY_OWNED_OBJECTS_SQL: LazyLock<String> = LazyLock::new(|| {
    let migrations = QUEUE_SCHEMA.migrator.iter().chain(IDENTITY_SCHEMA.migrator.iter());
    let created =
        migrations.flat_map(|migration| split_statements(migration.sql.as_str())).filter_map(
            |statement| match statement.words[..] {
                ["create", "table" | "type" | "view" | "sequence", name, ..] => Some(name),
                _ => None,
            },
        );
    let relations = created.chain([QUEUE_SCHEMA.migrations_table, IDENTITY_SCHEMA.migrations_table]);
    format!(
        include_str!("misplaced.sql"),
        relations = relations.collect::<Vec<_>>().join(","),
        functions = sql_function_names().join(",")
    )
});

/// Whether some objects belong to an administrator, and this role can transfer all of them.
pub(super) async fn needs_transfer(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let sql = format!(
        "select pg_catalog.bool_and(m.is_own and m.is_accepted) is true from ({}) m",
        *WRONGLY_OWNED_OBJECTS_SQL
    );
    sqlx::query_scalar(AssertSqlSafe(sql)).fetch_one(connection).await
}

/// The transaction that transfers the objects of earlier upgrades.
pub(super) fn repair_sql() -> String {
    let lock = table_locks::lock_block_sql(&tables_to_transfer_sql(), table_locks::DEFAULT_LOCK_TIMEOUT);
    format!(
        "do $owner$ begin {} {lock} set local lock_timeout = '100ms'; {} end $owner$",
        check_privileges_sql(),
        transfer_sql()
    )
}

/// The expression for the tables that [`transfer_sql`] locks.
pub(super) fn tables_to_transfer_sql() -> String {
    format!("array(select m.name from ({}) m where m.kind = 'table' and m.is_own)", *WRONGLY_OWNED_OBJECTS_SQL)
}

/// The block of PL/pgSQL that stops an upgrade which this role could not finish.
pub(super) fn check_privileges_sql() -> String {
    format!(
        "declare
             one record;
         begin
             for one in select m.name, m.holder, m.owner from ({}) m where not m.is_own order by m.kind <> 'table', m.name loop
                 raise exception 'postrider: % belongs to %, but the deliveries belong to %, as after an upgrade by an \
                     administrator. Migrate once as %, which gives everything to %',
                     one.name, one.holder, one.owner, one.holder, one.owner using errcode = 'object_not_in_prerequisite_state';
             end loop;
             for one in select n.nspname, d.relowner::regrole as owner from pg_class d, pg_namespace n
                         where d.oid = to_regclass('postrider.deliveries') and n.nspname in ('postrider', 'postrider_identity')
                           and pg_get_userbyid(d.relowner) <> current_user and not current_setting('is_superuser')::boolean
                           and has_schema_privilege(d.relowner, n.oid, 'usage')
                           and not has_schema_privilege(d.relowner, n.oid, 'create') loop
                 raise exception 'postrider: % owns the deliveries, but cannot be given new tables. Migrate again after: grant \
                     create on schema % to %', one.owner, one.nspname, one.owner using errcode = 'object_not_in_prerequisite_state';
             end loop;
         end;",
        *WRONGLY_OWNED_OBJECTS_SQL
    )
}

/// The block of PL/pgSQL that changes the owners. Run it in the transaction that has created or locked the tables.
pub(super) fn transfer_sql() -> String {
    format!(include_str!("transfer.sql"), misplaced = *WRONGLY_OWNED_OBJECTS_SQL)
}
