"""One method for each SQL function. The functions judge the arguments; the methods only name and cast them."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from email.message import Message
from types import EllipsisType
from typing import Any
from uuid import UUID

from ._attachments import Attachment
from ._drivers import Connection
from ._flatten import flatten
from ._mail import mail_call
from ._seal import SealError, SealKey, is_clear_mail_meant, key_in_environment
from ._sql import Call, rows_of, value_of

Id = str | int | UUID
# A number counts seconds.
Duration = timedelta | float


@dataclass(frozen=True)
class Result:
    """The state of a delivery. A success with a `last_error` was no longer needed, and was not sent."""

    id: UUID
    channel: str
    status: str
    attempts: int
    last_error: str | None
    owner: str
    created_at: datetime
    ended_at: datetime | None


@dataclass(frozen=True)
class Erasure:
    """The deliveries about a person that were erased, and those that remain because they must still be sent."""

    erased: int
    remaining: int


class Calls:
    def __init__(self, connection: Connection, *, seal_key: SealKey | None = None) -> None:
        self._connection = connection
        self._seal_key = seal_key

    def _send_mail(
        self,
        recipients: str | Iterable[str],
        *,
        subject: str | None = None,
        text: str | None = None,
        html: str | None = None,
        sender: str | None = None,
        reply_to: str | None = None,
        headers: Mapping[str, str] | None = None,
        template: str | None = None,
        fields: Mapping[str, Any] | None = None,
        language: str | None = None,
        mime: bytes | Message | None = None,
        max_age: Duration | None = None,
        dedup_key: str | None = None,
        account: Id | None = None,
        delay: Duration | None = None,
        traceparent: str | None = None,
        attachments: Iterable[Attachment] | None = None,
        bulk: bool = False,
        replace: bool = False,
        reference: Id | None = None,
        seal: bool = True,
    ) -> Call[list[UUID]]:
        """Records one delivery for each recipient, however many there are, and returns their ids.

        The content is a subject with text or HTML, a template with fields, or a finished MIME message. It is sealed
        unless `seal` is false or POSTRIDER_SEAL_KEY is `none`. A mistake in it raises the same error either way.
        """
        content = {
            "subject": ("text", subject),
            "text": ("text", text),
            "html": ("text", html),
            "reply_to": ("text", reply_to),
            "headers": ("jsonb", headers),
            "template": ("text", template),
            "fields": ("jsonb", fields),
            "language": ("text", language),
            "mime": ("bytea", flatten(mime) if isinstance(mime, Message) else mime),
        }
        options = {
            "sender": ("text", sender),
            "max_age": ("interval", max_age),
            "dedup_key": ("text", dedup_key),
            "account": ("text", account),
            "delay": ("interval", delay),
            "traceparent": ("text", traceparent),
            "bulk": ("boolean", bulk or None),
            "replace": ("boolean", replace or None),
            "reference": ("text", reference),
        }
        addresses = [recipients] if isinstance(recipients, str) else [str(address) for address in recipients]
        return mail_call(addresses, content, list(attachments or ()), options, self._key() if seal else None)

    def _key(self) -> SealKey | None:
        key = self._seal_key or key_in_environment()
        if key is None and not is_clear_mail_meant():
            raise SealError(
                "The mail was not recorded, because the recorder has no key to seal it. "
                "Set POSTRIDER_SEAL_KEY, give it a seal_key, or pass seal=False for a mail without secrets."
            )
        return key

    def _send_webhook(
        self,
        owner: Id,
        type: str,
        data: Any,
        *,
        delay: Duration | None = None,
        traceparent: str | None = None,
        reference: Id | None = None,
    ) -> Call[int]:
        """Records an event for each endpoint of the owner that wants its type, and returns how many there are."""
        return value_of(
            "send_webhook",
            int,
            owner=("text!", owner),
            type=("text!", type),
            data=("jsonb!", data),
            delay=("interval", delay),
            traceparent=("text", traceparent),
            reference=("text", reference),
        )

    def _log_out(
        self,
        subject: Id | None,
        *,
        session: Id | None = None,
        client: str | None = None,
        traceparent: str | None = None,
    ) -> Call[int]:
        """Tells the clients that are registered with Postrider, or one of them, and returns how many are told."""
        return value_of(
            "log_out",
            int,
            subject=("text!", subject),
            session=("text", session),
            client=("text", client),
            traceparent=("text", traceparent),
        )

    def _log_out_client(
        self,
        client: str,
        uri: str,
        subject: Id | None,
        *,
        session: Id | None = None,
        algorithm: str | None = None,
        traceparent: str | None = None,
    ) -> Call[UUID]:
        """Tells a client from your own registry, with the `sub` and `sid` that it knows. Returns the delivery's id."""
        return value_of(
            "log_out_client",
            UUID,
            client=("text!", client),
            uri=("text!", uri),
            subject=("text!", subject),
            session=("text", session),
            algorithm=("text", algorithm),
            traceparent=("text", traceparent),
        )

    def _tell_streams(
        self,
        event: str,
        subject: Id,
        details: Mapping[str, str] | None = None,
        *,
        session: Id | None = None,
        email: str | None = None,
        traceparent: str | None = None,
    ) -> Call[int]:
        """Records a security event for each stream that asked for it, and returns how many there are."""
        return value_of(
            "tell_streams",
            int,
            event=("text!", event),
            subject=("text!", subject),
            details=("jsonb", details),
            session=("text", session),
            email=("text", email),
            traceparent=("text", traceparent),
        )

    def _results(self, ids: Iterable[UUID | str]) -> Call[list[Result]]:
        """Returns the state of these deliveries. Those that cleanup has deleted are left out."""
        return rows_of("results", _result, ids=("uuid[]", ids))

    def _last_delivery_ids(self) -> Call[list[UUID]]:
        """Returns the deliveries of this transaction's last `log_out`, `send_webhook` or `tell_streams`."""
        return value_of("last_delivery_ids", _ids)

    def _erase(
        self, *, account: Id | None = None, address: str | None = None, channels: Iterable[str] | None = None
    ) -> Call[Erasure]:
        """Erases a person, who is named by account, by address or by both."""
        return value_of(
            "erase",
            lambda row: Erasure(row["erased"], row["remaining"]),
            account=("text", account),
            address=("text", address),
            channels=("text[]", channels),
        )

    def _put_account(
        self,
        id: Id,
        user_name: str,
        *,
        address: str | EllipsisType | None = ...,
        given_name: str | EllipsisType | None = ...,
        family_name: str | EllipsisType | None = ...,
        active: bool | None = None,
        language: str | EllipsisType | None = ...,
    ) -> Call[bool]:
        """Creates or changes the copy of an account for SCIM and announcements. Returns whether anything changed.

        An omitted argument keeps its value, and `None` removes the address, a name or the language. A new account is
        active.
        """
        return value_of(
            "put_account",
            bool,
            id=("text!", id),
            user_name=("text!", user_name),
            address=_nullable_text(address),
            given_name=_nullable_text(given_name),
            family_name=_nullable_text(family_name),
            active=("boolean", active),
            language=_nullable_text(language),
        )

    def _remove_account(self, id: Id) -> Call[bool]:
        """Removes the copy of an account, and returns whether it existed."""
        return value_of("remove_account", bool, id=("text!", id))

    def _set_announcements(self, account: Id, wanted: bool) -> Call[bool]:
        """Sets whether an account gets announcements by e-mail, and returns whether that changed."""
        return value_of("set_announcements", bool, account=("text!", account), wanted=("boolean!", wanted))

    def _wants_announcements(self, account: Id) -> Call[bool | None]:
        """Returns whether an account gets announcements by e-mail, or `None` if there is no such account."""
        return value_of("wants_announcements", lambda wanted: wanted, account=("text!", account))

    def _put_group(self, id: Id, name: str) -> Call[bool]:
        """Creates or renames the copy of a group, and returns whether anything changed."""
        return value_of("put_group", bool, id=("text!", id), name=("text!", name))

    def _remove_group(self, id: Id) -> Call[bool]:
        """Removes the copy of a group, and returns whether it existed."""
        return value_of("remove_group", bool, id=("text!", id))

    def _put_member(self, group_id: Id, account_id: Id) -> Call[bool]:
        """Adds an account to a group, and returns whether it was no member before."""
        return value_of("put_member", bool, group_id=("text!", group_id), account_id=("text!", account_id))

    def _remove_member(self, group_id: Id, account_id: Id) -> Call[bool]:
        """Removes an account from a group, and returns whether it was a member."""
        return value_of("remove_member", bool, group_id=("text!", group_id), account_id=("text!", account_id))


def _nullable_text(value: str | EllipsisType | None) -> tuple[str, str | None]:
    """Passes `None` as null, and leaves out only an argument that the caller has omitted."""
    return ("text", None) if isinstance(value, EllipsisType) else ("text!", value)


def _ids(ids: list[str]) -> list[UUID]:
    return [UUID(each) for each in ids]


def _result(row: Mapping[str, Any]) -> Result:
    return Result(
        id=UUID(row["id"]),
        channel=row["channel"],
        status=row["status"],
        attempts=row["attempts"],
        last_error=row["last_error"],
        owner=row["owner"],
        created_at=datetime.fromisoformat(row["created_at"]),
        ended_at=row["ended_at"] and datetime.fromisoformat(row["ended_at"]),
    )
