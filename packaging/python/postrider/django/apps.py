from django.apps import AppConfig
from django.core import checks

from ._settings import check_settings


class PostriderConfig(AppConfig):
    name = "postrider.django"
    label = "postrider"

    def ready(self) -> None:
        checks.register(check_settings)
