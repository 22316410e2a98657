"""Does for a test runner's database what Django does only for the tables of models."""

from typing import Any

from django.apps import AppConfig, apps
from django.db import connections
from django.db.backends.base.creation import TEST_DATABASE_PREFIX
from django.db.migrations.loader import MigrationLoader

from ..testing import forget_mail
from ._schema import update_schema
from ._settings import database, is_testing


def prepare_for_tests(sender: AppConfig, using: str, **signal: Any) -> None:
    """Receives `post_migrate`, which has a plan after `migrate` and none after `flush`."""
    # Only a test runner's own database is changed: other tools send this signal too.
    if not is_testing() or using != database():
        return
    connection = connections[using]
    test_name = connection.settings_dict["TEST"]["NAME"] or TEST_DATABASE_PREFIX
    if connection.vendor != "postgresql" or not str(connection.settings_dict["NAME"]).startswith(test_name):
        return
    if "plan" in signal:
        _create_skipped_schema(sender, connection)
    # A `TestCase` rolls back, and the mail of its `setUpTestData` must stay.
    elif not connection.in_atomic_block:
        _forget_mail_of_test(connection)


def _create_skipped_schema(sender: AppConfig, connection: Any) -> None:
    """With `--no-migrations` or `"MIGRATE": False`, Django creates only the tables of models."""
    # The signal comes once for each app that has models.
    first = next((app for app in apps.get_app_configs() if app.models_module is not None), None)
    if sender is first and MigrationLoader.migrations_module("postrider")[0] is None:
        with connection.schema_editor() as editor:
            update_schema(editor)


def _forget_mail_of_test(connection: Any) -> None:
    """Django's flush after a `TransactionTestCase` empties only the tables of models."""
    with connection.cursor() as cursor:
        # A runner may have prepared its database without `migrate`.
        cursor.execute("select to_regproc('postrider.try_call') is not null")
        if cursor.fetchone() == (True,):
            forget_mail(connection)
