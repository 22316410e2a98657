from collections.abc import Sequence
from email.generator import BytesGenerator
from io import BytesIO

from django.core.mail import EmailMessage
from django.core.mail.backends.base import BaseEmailBackend
from django.db import Error, transaction

from .. import SealError
from ._settings import database, recorder


class EmailBackend(BaseEmailBackend):
    """Seals each message and records it on Django's connection.

    A message's attribute `postrider` may hold further arguments of `send_mail`, such as `{"max_age": 300}`. Afterwards,
    its attribute `postrider_ids` has the ids of its deliveries.
    """

    def send_messages(self, email_messages: Sequence[EmailMessage]) -> int:
        recorded = 0
        for message in email_messages:
            if not message.recipients():
                continue
            try:
                _record(message)
                recorded += 1
            except (Error, SealError):
                if not self.fail_silently:
                    raise
        return recorded


def _record(message: EmailMessage) -> None:
    mime = BytesIO()
    BytesGenerator(mime, mangle_from_=False).flatten(message.message(), linesep="\r\n")
    arguments = {"sender": str(message.from_email), **getattr(message, "postrider", {})}
    # Callers catch the errors of mail and go on, as Django's password reset does. The savepoint lets them.
    with transaction.atomic(using=database()):
        ids = recorder().send_mail(message.recipients(), mime=mime.getvalue(), **arguments)
    vars(message)["postrider_ids"] = ids
