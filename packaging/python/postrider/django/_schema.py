from importlib.resources import files

from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ProjectState

from ._settings import database


def update_schema(editor: BaseDatabaseSchemaEditor) -> None:
    """Runs schema.sql: the output of `postrider migrate --print-sql`, which `make schema` renews."""
    editor.execute(files("postrider.django").joinpath("schema.sql").read_text("utf-8"), params=None)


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
        # Many projects run their tests on SQLite. Outside tests, the check postrider.E001 refuses such a database.
        if schema_editor.connection.alias == database() and schema_editor.connection.vendor == "postgresql":
            update_schema(schema_editor)

    def database_backwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        """The schema stays, because deliveries may wait in it and older releases work with it."""

    def describe(self) -> str:
        return "Create or update Postrider's schemas"
