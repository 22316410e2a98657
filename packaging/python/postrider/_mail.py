"""Turns a mail into calls of `postrider.send_mail`: seals its content, and splits its recipients."""

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from ._addresses import address_in
from ._attachments import Attachment, encoded, encoded_bytes
from ._content import checked_parts
from ._errors import Refusal, invalid, too_large
from ._mime import check_mime
from ._seal import SealKey
from ._sql import Arguments, Call, to_json, value_of, values_of
from ._templates import blanked

_MOST_RECIPIENTS = 100
_MOST_BYTES = 16 * 1024 * 1024
# The server holds a statement's parameters in memory several times.
_MOST_SEALED_BYTES = 128 * 1024 * 1024


def mail_call(
    recipients: Sequence[str], content: Arguments, files: Sequence[Attachment], options: Arguments, key: SealKey | None
) -> Call[list[UUID]]:
    """Without a key, the content goes to the database in clear."""
    try:
        # Before anything is encoded, so that a mail of any size is refused at once.
        bodies = sum(len(value) for _, value in content.values() if isinstance(value, str | bytes | bytearray))
        _check_size(bodies + sum(map(encoded_bytes, files)))
        attachments = list(map(encoded, files))
        shown: Arguments
        if key is None:
            plaintext, shown = b"", {**content, "attachments": ("jsonb", attachments or None)}
        else:
            plaintext, shown = _plaintext(content, attachments)
            _check_size(len(plaintext) - 1)

        def own(group: Sequence[str]) -> Arguments:
            sealed = {"sealed": ("bytea", key.seal(plaintext, options["sender"][1], group))} if key else {}
            return {"recipients": ("text[]", group), **sealed}

        if len(recipients) <= _MOST_RECIPIENTS:
            return value_of("send_mail", lambda ids: list(map(UUID, ids)), **own(recipients), **shown, **options)
        addresses = _addresses(recipients)
        # An address that stands twice gets one mail.
        distinct = list(dict.fromkeys(addresses))
        if options["dedup_key"][1]:
            # All sessions take the keys in the same order, so that none deadlocks with another.
            distinct.sort()
        groups = [distinct[at : at + _MOST_RECIPIENTS] for at in range(0, len(distinct), _MOST_RECIPIENTS)]
        _check_seals(len(plaintext), len(groups))
    except Refusal as refusal:
        return Call("", [], list, refusal)

    def read(ids: list[list[str]]) -> list[UUID]:
        of_address = dict(zip(distinct, (each for group in ids for each in group), strict=True))
        return [UUID(of_address[address]) for address in addresses]

    return values_of("send_mail", read, list(map(own, groups)), **shown, **options)


def _plaintext(content: Arguments, attachments: list[dict[str, str]]) -> tuple[bytes, Arguments]:
    """Also returns the arguments that let the database check the template."""
    given: dict[str, Any] = {
        name: str(value) if kind == "text" else value for name, (kind, value) in content.items() if value is not None
    }
    if "mime" not in given:
        parts = checked_parts(to_json(given), attachments)
        shape = {"template": ("text", parts.get("template")), "fields": ("jsonb", blanked(parts.get("fields")))}
        return b"J" + to_json(parts).encode(), shape if "template" in parts else {}
    mime = bytes(given.pop("mime"))
    if others := [*given, *(["attachments"] if attachments else [])]:
        raise TypeError(
            f"A finished MIME message cannot be combined with {', '.join(others)}. Put that into the message."
        )
    check_mime(mime)
    return b"M" + mime, {}


def _addresses(recipients: Sequence[str]) -> list[str]:
    addresses = [address_in(recipient) or "" for recipient in recipients]
    if "" in addresses:
        raise invalid(
            f"recipient number {addresses.index('') + 1} is not an e-mail address",
            "Pass one address in each element, as ada@example.com or Ada <ada@example.com>. "
            "Quote a name that contains @.",
        )
    return addresses


def _check_size(size: int) -> None:
    if size > _MOST_BYTES:
        hint = f"Use at most {_MOST_BYTES}, with attachments in base64, and send a link to the rest."
        raise too_large(f"the message has {size} bytes", hint)


def _check_seals(size: int, count: int) -> None:
    if size * count > _MOST_SEALED_BYTES:
        raise too_large(
            f"the message needs {count} seals of {size} bytes, one for each {_MOST_RECIPIENTS} recipients",
            f"Pass at most {_MOST_SEALED_BYTES // size * _MOST_RECIPIENTS} recipients in one call, or do not seal it.",
        )
