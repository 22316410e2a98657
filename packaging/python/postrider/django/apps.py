from django.apps import AppConfig
from django.core import checks
from django.db.models.signals import post_migrate

from ._settings import check_settings
from ._test_database import prepare_for_tests


class PostriderConfig(AppConfig):
    name = "postrider.django"
    label = "postrider"

    def ready(self) -> None:
        checks.register(check_settings)
        # For every sender, because Django sends none for an app without models.
        post_migrate.connect(prepare_for_tests)
