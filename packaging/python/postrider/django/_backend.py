import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any
from uuid import UUID

from django.core.mail import EmailMessage
from django.core.mail.backends.base import BaseEmailBackend
from django.db import Error, connections, transaction
from django.utils.connection import ConnectionDoesNotExist

from .. import SealError
from .._drivers import given_back
from .._flatten import flatten
from ._addresses import mime_of, recipients_of, sender_of
from ._settings import database, recorder

_logger = logging.getLogger("postrider")
_is_logging = ContextVar("postrider.is_logging", default=False)
_reference: ContextVar[str | None] = ContextVar("postrider.reference", default=None)


@contextmanager
def mail_reference(reference: str) -> Iterator[None]:
    """Gives a reference to the mail that the backend records in a `with` block, or in a decorated synchronous function.

    The reference is stored in clear. A reference in a message's attribute `postrider` takes precedence.
    """
    before = _reference.set(reference)
    try:
        yield
    finally:
        _reference.reset(before)


class EmailBackend(BaseEmailBackend):
    """Seals each message and records it on Django's connection.

    A message's attribute `postrider` may hold further arguments of `send_mail`, such as `{"max_age": 300}`. Afterwards,
    its attribute `postrider_ids` has the ids of its deliveries. The option `bulk` marks all messages as bulk.
    Before Django 6.1, pass it as `get_connection(bulk=True)`.

    It works from any thread. With `fail_silently`, it records the messages that it can, and logs the others.
    """

    def __init__(self, fail_silently: bool = False, *, bulk: bool = False, **options: Any) -> None:
        # Since Django 6.1, a backend that supports fail_silently must keep it itself.
        super().__init__(**options)
        self.fail_silently = fail_silently
        self.bulk = bulk

    def send_messages(self, email_messages: Sequence[EmailMessage]) -> int:
        messages = [message for message in email_messages if message.recipients()]
        if not messages:
            return 0
        try:
            with given_back(connections[database()]):
                return self._send(messages)
        except Exception as error:
            # Django's password reset catches the error, and its own logger prints nothing unless DEBUG is set.
            _warn("Could not record a mail to %d recipient(s). The error: %s", messages, error)
            raise

    def _send(self, messages: Sequence[EmailMessage]) -> int:
        # A call that raises has recorded nothing, so the caller can repeat it. A silent one keeps what it can.
        groups = [[message] for message in messages] if self.fail_silently else [messages]
        recorded = 0
        for group in groups:
            try:
                _record_all(group, self.bulk)
                recorded += len(group)
            except (Error, SealError) as error:
                if not self.fail_silently:
                    raise
                _warn("Dropped a mail to %d recipient(s), because of fail_silently. The error: %s", group, error)
        return recorded


def _warn(text: str, messages: Sequence[EmailMessage], error: Exception) -> None:
    # A handler may mail the warning, and that mail may be dropped too.
    if _is_logging.get():
        return
    before = _is_logging.set(True)
    try:
        _logger.warning(text, sum(len(message.recipients()) for message in messages), _describe(error))
    finally:
        _is_logging.reset(before)


def _describe(error: Exception) -> str:
    """One line without the mail's content. Other errors may quote a header, and PostgreSQL's details a row."""
    if not isinstance(error, Error | SealError | ConnectionDoesNotExist):
        return type(error).__name__
    first, *further = str(error).split("\n")
    hints = [line.removeprefix("HINT:").strip() for line in further if line.startswith("HINT:")]
    return ". ".join([first, *hints])


def _record_all(messages: Sequence[EmailMessage], bulk: bool) -> None:
    # Callers catch the errors of mail and go on, as Django's password reset does. The savepoint lets them, even if
    # Postrider's schema is missing.
    with transaction.atomic(using=database()):
        recorded = [_record(message, bulk) for message in messages]
    for message, ids in zip(messages, recorded, strict=True):
        vars(message)["postrider_ids"] = ids


def _record(message: EmailMessage, bulk: bool) -> list[UUID]:
    mime = flatten(mime_of(message), linesep="\r\n")
    defaults = {"sender": sender_of(message), "bulk": bulk, "reference": _reference.get()}
    arguments: dict[str, Any] = {**defaults, **getattr(message, "postrider", {})}
    return recorder().send_mail(recipients_of(message), mime=mime, **arguments)
