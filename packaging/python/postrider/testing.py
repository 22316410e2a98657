"""Reads back the mail that a test has recorded. It needs no `serve`, but a role that may read Postrider's tables."""

import email
import email.policy
import json
import re
from base64 import b64decode
from dataclasses import dataclass
from email.message import EmailMessage
from typing import Any
from uuid import UUID

from ._attachments import Attachment, decoded
from ._drivers import Connection, run, run_async
from ._seal import SealError, SealKey, key_in_environment
from ._sessions import allow_close
from ._sql import Call

__all__ = ["RecordedMail", "forget_mail", "forget_mail_async", "recorded_mail", "recorded_mail_async"]

# Brackets belong to a link only in pairs, and the punctuation at its end belongs to the sentence.
_LINK = re.compile(
    r"https?://(?:[^\s<>\"`()[\]«»\u2000-\u206f\u3000-\u303f\uff01-\uff1f]|\([^\s()]*\)|\[[^\s[\]]*\])+"
    r"(?<![.,:;!?*'])"
)
# Bulk mail waits in the channel of announcements.
_MAIL = "(channel = 'email' or channel = 'announcement' and payload #>> '{message,kind}' = 'mail')"
_WAITING = f"""
    with mail as (select id, channel, metadata, payload -> 'message' as message from postrider.deliveries
                   where {_MAIL} and status = 'pending' and payload #>> '{{message,kind}}' = 'mail'
                     and payload #>> '{{message,address}}' = coalesce(%s::text, payload #>> '{{message,address}}'))
    select jsonb_build_object(
        'messages', (select coalesce(jsonb_agg(message || jsonb_build_object(
                         'id', id, 'channel', channel, 'reference', metadata -> 'reference') order by id), '[]')
                       from mail),
        'bodies', (select jsonb_object_agg(b.id, encode(b.content, 'base64')) from postrider.bodies b
                    where b.id in (select (message ->> 'body')::uuid from mail)))
"""
# These are two statements, because some drivers get each one inside a `with`.
_BODIES = f"postrider.bodies where id in (select event_id from postrider.deliveries where {_MAIL})"
_FORGET_BODIES = Call(f"delete from {_BODIES} returning to_jsonb(id)", [], lambda _: None)
_FORGET = Call(f"delete from postrider.deliveries where {_MAIL} returning to_jsonb(id)", [], lambda _: None)


@dataclass(frozen=True)
class RecordedMail:
    """One delivery, opened. A template is not rendered. `mime` also fills `subject`, the bodies and `attachments`."""

    id: UUID
    to: str
    sender: str | None = None
    subject: str | None = None
    text: str | None = None
    html: str | None = None
    reply_to: str | None = None
    headers: dict[str, str] | None = None
    template: str | None = None
    fields: dict[str, Any] | None = None
    language: str | None = None
    mime: EmailMessage | None = None
    attachments: tuple[Attachment, ...] = ()
    reference: str | None = None
    # `announcement` for bulk mail.
    channel: str = "email"

    @property
    def links(self) -> list[str]:
        """The URLs in the text."""
        return _LINK.findall(self.text or "")


def recorded_mail(
    connection: Connection, seal_key: SealKey | None = None, *, to: str | None = None
) -> list[RecordedMail]:
    """The mail that waits, oldest first. Pass the connection that recorded it, if that has not committed."""
    allow_close(connection)
    return run(_call(seal_key, to), connection)


async def recorded_mail_async(
    connection: Connection, seal_key: SealKey | None = None, *, to: str | None = None
) -> list[RecordedMail]:
    """Like `recorded_mail`, on an asynchronous connection or session."""
    allow_close(connection)
    return await run_async(_call(seal_key, to), connection)


def forget_mail(connection: Connection) -> None:
    """Deletes all mail in the database, sent or not, so that the next test finds none. It does not commit."""
    run(_FORGET_BODIES, connection)
    run(_FORGET, connection)


async def forget_mail_async(connection: Connection) -> None:
    """Like `forget_mail`, on an asynchronous connection or session."""
    await run_async(_FORGET_BODIES, connection)
    await run_async(_FORGET, connection)


def _call(key: SealKey | None, to: str | None) -> Call[list[RecordedMail]]:
    return Call(_WAITING, [to], lambda found: [_opened(each, found["bodies"], key) for each in found["messages"]])


def _opened(message: dict[str, Any], bodies: dict[str, str], key: SealKey | None) -> RecordedMail:
    content = b64decode(bodies[message["body"]] if "body" in message else message.get("sealed", ""))
    if "sealed" in message:
        if (key := key or key_in_environment()) is None:
            raise SealError("The mail is sealed. Pass the key that recorded it.")
        content = key.open(content, message.get("sender"), message["recipients"])
    elif "mime" in message:
        content = b"M" + b64decode(message["mime"])
    if content.startswith(b"M"):
        message |= _parsed(content[1:])
    elif content:
        message |= json.loads(content[1:])
        message["attachments"] = tuple(map(decoded, message.get("attachments") or ()))
    message |= {"id": UUID(message["id"]), "to": message["address"]}
    return RecordedMail(**{name: value for name, value in message.items() if name in RecordedMail.__annotations__})


def _parsed(content: bytes) -> dict[str, Any]:
    mime = email.message_from_bytes(content, policy=email.policy.default)
    parts: dict[str, Any] = {"mime": mime, "subject": mime["subject"]}
    for name, subtype in (("text", "plain"), ("html", "html")):
        if (body := mime.get_body((subtype,))) is not None:
            parts[name] = body.get_content().replace("\r\n", "\n")
    files = [part for part in mime.walk() if not part.is_multipart() and (part.get_filename() or part["content-id"])]
    return parts | {"attachments": tuple(map(_attached, files))}


def _attached(part: Any) -> Attachment:
    content_id = part["content-id"] and part["content-id"].strip("<>")
    return Attachment(part.get_filename(""), part.get_payload(decode=True), part.get_content_type(), content_id)
