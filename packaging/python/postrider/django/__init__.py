"""Postrider for Django: an e-mail backend, a recorder on Django's connection, and a migration for the schema."""

from ._backend import EmailBackend
from ._settings import recorder, seal_key

__all__ = ["EmailBackend", "recorder", "seal_key"]
