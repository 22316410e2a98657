"""The seal that keeps the content of a mail from the database. The manual's page on mail has the format."""

import base64
import codecs
import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from ._shown import shown

_VERSION = b"\x01"
_NONCE_BYTES = 12
_MAKE_ONE = "Create a key with `postrider keys generate-secret FILE`."
_TEXT = "If you have the text of a key, use `SealKey(text)`."


class SealError(ValueError):
    """A key is missing or unusable, or does not open a mail. The message never repeats a part of the key."""


class SealKey:
    """The secret that `postrider serve --seal-key` has too."""

    def __init__(self, text: str) -> None:
        """Takes one line with 32 to 1024 bytes, in hex or base64."""
        secret = _decode(text.strip())
        if secret is None or not 32 <= len(secret) <= 1024:
            raise SealError(f"The seal key is not one line of 32 to 1024 bytes in hex or base64. {_MAKE_ONE}")
        self._cipher = AESGCM(HKDF(SHA256(), 32, None, b"postrider mail key").derive(secret))
        self._head = _VERSION + HKDF(SHA256(), 8, None, b"postrider mail key id").derive(secret)

    @classmethod
    def from_file(cls, path: str | os.PathLike[str]) -> Self:
        """Reads the key from a file in UTF-8, or in UTF-16 with a byte-order mark."""
        try:
            content = Path(path).read_bytes()
            is_wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
            return cls(content.decode("utf-16" if is_wide else "utf-8-sig", "replace"))
        except OSError as error:
            message = f"Cannot read the seal key {shown(path)}: {error.strerror}. {_MAKE_ONE} {_TEXT}"
        except SealError as error:
            message = f"{shown(path)}: {error}"
        # Inside `except`, the new error would keep the old one, whose `filename` may be a key.
        raise SealError(message)

    @property
    def id(self) -> str:
        """The id by which `serve` names a missing key. It is not secret."""
        return self._head[1:].hex()

    def seal(self, plaintext: bytes, sender: str | None, recipients: Sequence[str]) -> bytes:
        """Returns the argument `sealed` for a call of `postrider.send_mail` with this sender and these recipients."""
        nonce = os.urandom(_NONCE_BYTES)
        return self._head + nonce + self._cipher.encrypt(nonce, plaintext, self._bound(sender, recipients))

    def open(self, sealed: bytes, sender: str | None, recipients: Sequence[str]) -> bytes:
        """Returns the plaintext that `seal` was given."""
        if not sealed.startswith(self._head):
            raise SealError(f"The mail was not sealed with the key {self.id}. Pass the key that recorded it.")
        body = sealed[len(self._head) :]
        try:
            return self._cipher.decrypt(body[:_NONCE_BYTES], body[_NONCE_BYTES:], self._bound(sender, recipients))
        except (InvalidTag, ValueError):
            raise SealError("The mail, its sender or its recipients have changed since it was sealed.") from None

    def _bound(self, sender: str | None, recipients: Sequence[str]) -> bytes:
        return self._head + "".join(f"{address}\n" for address in (sender or "", *recipients)).encode()


def _decode(line: str) -> bytes | None:
    """A text that is valid as both hex and base64 counts as hex, as it does for `serve`."""
    try:
        if re.fullmatch("[0-9A-Fa-f]*", line):
            return bytes.fromhex(line)
        bare = line.rstrip("=")
        return base64.b64decode(bare + "=" * (-len(bare) % 4), altchars=b"-_", validate=True)
    except ValueError:
        return None
