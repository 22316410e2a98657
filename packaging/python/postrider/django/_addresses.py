"""Rewrites the addresses that Django takes and Postrider does not. `send_mail` judges all others as they are."""

import email.policy
from copy import copy
from email.errors import HeaderParseError, NonASCIILocalPartDefect, ObsoleteHeaderDefect
from email.headerregistry import Address
from email.message import Message
from email.utils import parseaddr
from typing import Any

from django.conf import global_settings
from django.core.mail import EmailMessage

from .._addresses import MAX_TYPED_BYTES, address_in

# No relay sends for localhost. A project that has kept these has chosen no sender, so `--mail-from` applies.
_PLACEHOLDERS = (global_settings.DEFAULT_FROM_EMAIL, global_settings.SERVER_EMAIL)


def sender_of(message: EmailMessage) -> str | None:
    return None if str(message.from_email) in _PLACEHOLDERS else _without_comments(message.from_email)


def recipients_of(message: EmailMessage) -> list[str]:
    return [_without_comments(address) for address in message.recipients()]


def mime_of(message: EmailMessage) -> Message:
    """Postrider checks the domains in From and Sender, so it must be able to read both."""
    message = copy(message)
    message.from_email = _without_comments(message.from_email)
    message.extra_headers = {
        name: _without_comments(value) if name.lower() in ("from", "sender") else value
        for name, value in message.extra_headers.items()
    }
    mime: Message = message.message()
    if mime["From"] in _PLACEHOLDERS:
        del mime["From"]
    return mime


def _without_comments(address: object) -> str:
    """`Ada <ada@example.com>` for `ada@example.com (Ada)`."""
    text = str(address)
    if len(text) > MAX_TYPED_BYTES or address_in(text) or "(" not in text or "\r" in text or "\n" in text:
        return text
    try:
        header: Any = email.policy.default.header_factory("To", text)
    except (HeaderParseError, ValueError, IndexError, AttributeError, TypeError):
        # Python's parser raises each of these for some malformed address.
        return text
    harmless = NonASCIILocalPartDefect | ObsoleteHeaderDefect
    if len(header.addresses) != 1 or not all(isinstance(defect, harmless) for defect in header.defects):
        return text
    [only] = header.addresses
    return str(Address(only.display_name or parseaddr(text)[0], only.username, only.domain))
