"""Postrider for Django: an e-mail backend, a recorder on Django's connection, and a migration for the schema."""

from ._backend import EmailBackend, mail_reference
from ._settings import recorder, seal_key

__all__ = ["EmailBackend", "mail_reference", "recorder", "seal_key"]
