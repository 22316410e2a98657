from importlib.resources import files

from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ProjectState

from ._settings import database


class UpdateSchema(Operation):
    """Runs schema.sql: the output of `postrider migrate --print-sql`, which the build puts into the wheel.

    The SQL applies only what the database lacks. So each release of the package adds one migration with this operation:
    an older database catches up, and a fresh one gets everything from the first.
    """

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        """Postrider's tables have no models."""

    def database_forwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        if schema_editor.connection.alias == database():
            schema_editor.execute(files("postrider.django").joinpath("schema.sql").read_text("utf-8"), params=None)

    def database_backwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        """The schema stays, because deliveries may wait in it and older releases work with it."""

    def describe(self) -> str:
        return "Create or update Postrider's schemas"
