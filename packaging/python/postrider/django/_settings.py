"""Reads the settings POSTRIDER_SEAL_KEY and POSTRIDER_DATABASE."""

import os
from typing import Any

import django
from django.conf import settings
from django.core import checks, mail
from django.db import DEFAULT_DB_ALIAS, NotSupportedError, connections
from django.utils.connection import ConnectionDoesNotExist, ConnectionProxy

from .. import Recorder, SealError, SealKey
from .._seal import NO_KEY, is_clear_mail_meant, key_in_environment

_BACKEND = "postrider.django.EmailBackend"


def database() -> str:
    """The alias of the database that has Postrider's schema."""
    alias = str(getattr(settings, "POSTRIDER_DATABASE", DEFAULT_DB_ALIAS))
    if alias not in connections:
        # The value may be a URL with a password, which Django's own error would repeat.
        raise ConnectionDoesNotExist(
            f"POSTRIDER_DATABASE is none of the aliases in DATABASES: {', '.join(connections)}."
        )
    return alias


def is_testing() -> bool:
    """Whether a test runner has replaced the e-mail backend, as Django's and pytest-django do."""
    return hasattr(mail, "outbox")


def seal_key() -> SealKey | None:
    """The key of the setting POSTRIDER_SEAL_KEY, a path or a `SealKey`, or else of the variable with that name.

    A file is read each time, so it can be replaced. `"none"` stands for no key.
    """
    key = _own_setting()
    if key is None:
        return key_in_environment()
    if key == NO_KEY:
        return None
    try:
        return key if isinstance(key, SealKey) else SealKey.from_file(key)
    except SealError as error:
        raise SealError(f"Cannot use POSTRIDER_SEAL_KEY. {error}") from None


def _own_setting() -> Any:
    """The setting POSTRIDER_SEAL_KEY, or `None` if the variable applies."""
    key = getattr(settings, "POSTRIDER_SEAL_KEY", None)
    # A setting is read as a path. One that copies the variable may hold the key itself, so the variable applies then.
    return None if key == os.environ.get("POSTRIDER_SEAL_KEY") else key


def _is_clear_mail_meant() -> bool:
    key = _own_setting()
    return is_clear_mail_meant() if key is None else key == NO_KEY


class _ClearRecorder(Recorder):
    """Ignores the variable, because the setting takes precedence."""

    def _key(self) -> None:
        return None


def recorder() -> Recorder:
    """A recorder on Django's connection. Its deliveries commit with the surrounding `atomic` block."""
    if connections[database()].vendor != "postgresql":
        raise NotSupportedError(
            f"Nothing was recorded, because the database {database()!r} is not PostgreSQL. "
            "Use PostgreSQL, also for the tests that call Postrider."
        )
    # Each thread has its own connection, and `sync_to_async` makes the call in another thread than this one.
    connection: Any = ConnectionProxy(connections, database())
    return _ClearRecorder(connection) if _is_clear_mail_meant() else Recorder(connection, seal_key=seal_key())


def check_settings(**_: Any) -> list[checks.CheckMessage]:
    """Finds at the start what would otherwise fail the first mail."""
    found: list[checks.CheckMessage] = []
    hint = "Change DATABASES, or name another alias in POSTRIDER_DATABASE."
    sends_mail = _is_a_mailer() or _is_the_backend()
    try:
        # Development with mail on the console may use any database, and so may tests that only read `mail.outbox`.
        if connections[database()].vendor != "postgresql" and sends_mail and not is_testing():
            found.append(checks.Error(f"The database {database()!r} is not PostgreSQL.", hint, id="postrider.E001"))
    except ConnectionDoesNotExist as error:
        found.append(checks.Error(str(error), hint, id="postrider.E001"))
    # Only warnings, because commands such as collectstatic run where there are no secrets.
    try:
        if seal_key() is None and sends_mail and not _is_clear_mail_meant():
            hint = "Give Django the variable that `postrider serve` has, or name the file of the key in the settings."
            found.append(checks.Warning("Mail needs POSTRIDER_SEAL_KEY.", hint, id="postrider.W001"))
    except SealError as error:
        found.append(checks.Warning(str(error), "Correct POSTRIDER_SEAL_KEY.", id="postrider.W002"))
    if django.VERSION < (6, 1) and _is_a_mailer() and not _is_the_backend():
        message = "Mail does not go through Postrider, because Django ignores MAILERS before release 6.1."
        found.append(checks.Warning(message, f'Set EMAIL_BACKEND = "{_BACKEND}" instead.', id="postrider.W003"))
    return found


def _is_a_mailer() -> bool:
    return any(mailer.get("BACKEND") == _BACKEND for mailer in getattr(settings, "MAILERS", {}).values())


def _is_the_backend() -> bool:
    # Django 6.1 warns or raises if a project that has not set it reads it.
    return settings.is_overridden("EMAIL_BACKEND") and getattr(settings, "EMAIL_BACKEND", None) == _BACKEND
