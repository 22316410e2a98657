import logging
import re
from importlib.resources import files

from django.db import ProgrammingError, router
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ProjectState

from ._settings import database

# It reads only the catalog, which needs no privilege.
_CANNOT_READ_MIGRATIONS = """
select from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace
 where n.nspname = 'postrider' and c.relname = 'queue_migrations'
   and not (pg_catalog.has_schema_privilege(n.oid, 'usage') and pg_catalog.has_table_privilege(c.oid, 'select'))
"""
_FUNCTIONS = "select proname from pg_catalog.pg_proc where pronamespace = 'postrider'::pg_catalog.regnamespace"


def update_schema(editor: BaseDatabaseSchemaEditor) -> None:
    """Runs schema.sql: the output of `postrider migrate --print-sql`, which `make schema` renews.

    A role that only records can neither change the schema nor read its version. It checks that the functions exist.
    """
    sql = files("postrider.django").joinpath("schema.sql").read_text("utf-8")
    with editor.connection.cursor() as cursor:
        cursor.execute(_CANNOT_READ_MIGRATIONS)
        if editor.collect_sql or cursor.rowcount == 0:
            editor.execute(sql, params=None)
            return
        cursor.execute(_FUNCTIONS)
        missing = _functions_of_queue(sql) - {name for (name,) in cursor.fetchall()}
    remedy = "To update it, run `postrider migrate` as its owner."
    if missing:
        raise ProgrammingError(f"Postrider's schema lacks {min(missing)}(), and this role only records. {remedy}")
    logging.getLogger("postrider").info("This role only records, so Postrider's schema stays as it is. %s", remedy)


def _functions_of_queue(sql: str) -> set[str]:
    """Those of the identity schema are left out, because a database may do without it."""
    start, end = sql.rindex("(select queue_functions from"), sql.rindex("set queue_functions =")
    return set(re.findall(r"^create (?:or replace )?function postrider\.(\w+)", sql[start:end], re.MULTILINE))


class UpdateSchema(Operation):
    """Creates or updates Postrider's schemas.

    The SQL applies only what the database lacks. So each release of the package adds one migration with this operation:
    an older database catches up, and a fresh one gets everything from the first.
    """

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        """Postrider's tables have no models."""

    def database_forwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        alias = schema_editor.connection.alias
        # Many projects develop and test on SQLite. The check postrider.E001 refuses that if mail would go there.
        is_ours = alias == database() and schema_editor.connection.vendor == "postgresql"
        # With a schema for each tenant, a router lets the app in only once.
        if is_ours and router.allow_migrate(alias, app_label):
            update_schema(schema_editor)

    def database_backwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        """The schema stays, because deliveries may wait in it and the previous release works with it."""

    def describe(self) -> str:
        return "Create or update Postrider's schemas"
