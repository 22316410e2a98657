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

from ._shown import shown, switches

# In place of a key, this word asks for mail in clear.
NO_KEY = "none"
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

    @classmethod
    def from_env(cls) -> "SealKey | None":
        """Reads POSTRIDER_SEAL_KEY, as a recorder without a key does for each mail. This finds a mistake earlier.

        Returns `None` only if the variable is `none`.
        """
        key = key_in_environment()
        if key is None and not is_clear_mail_meant():
            raise SealError(f"POSTRIDER_SEAL_KEY is not set. Set it to the key, or to its file. {_MAKE_ONE}")
        return key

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


def key_in_environment() -> SealKey | None:
    """The first key in POSTRIDER_SEAL_KEY. As for the program, each is a key or a path."""
    first = next(iter(_entries("POSTRIDER_SEAL_KEY")), None)
    if first is None or is_clear_mail_meant():
        return None
    if first == NO_KEY:
        raise SealError("POSTRIDER_SEAL_KEY is `none`, but a seal key is set too. Remove one of them.")

    is_key = (re.fullmatch("[0-9A-Fa-f]+|.*=", first) or _is_random(first)) and not os.path.exists(first)
    try:
        return SealKey(first) if is_key else SealKey.from_file(first)
    except SealError as error:
        message = str(error).replace(_TEXT, "If it is a key in base64, add = at its end.")
    raise SealError(f"Cannot use the variable POSTRIDER_SEAL_KEY. {message}")


def is_clear_mail_meant() -> bool:
    """Whether the program's two variables for seal keys say `none`, and nothing else."""
    return {*_entries("POSTRIDER_SEAL_KEY"), *_entries("POSTRIDER_SEAL_KEYS")} == {NO_KEY}


def _entries(variable: str) -> list[str]:
    """As for the program, quotes around the value do not count."""
    value = re.sub(r"""^(["'])(.*)\1$""", r"\2", os.environ.get(variable, "").strip(), flags=re.DOTALL)
    return [entry for entry in map(str.strip, re.split("[,\n]", value)) if entry]


def _is_random(text: str) -> bool:
    """Tells base64 without padding from the path of a missing file, which must not pass for a guessable key."""
    folder = re.match("/*[^/]+/", text)
    if not re.fullmatch("[0-9A-Za-z+/_-]{43,}", text) or (folder and os.path.exists(folder[0])):
        return False
    return 7 * min(sum(map(str.isupper, text)), sum(map(str.islower, text)), switches(text)) >= len(text)


def _decode(line: str) -> bytes | None:
    """A text that is valid as both hex and base64 counts as hex, as it does for `serve`."""
    try:
        if re.fullmatch("[0-9A-Fa-f]*", line):
            return bytes.fromhex(line)
        bare = line.rstrip("=")
        return base64.b64decode(bare + "=" * (-len(bare) % 4), altchars=b"-_", validate=True)
    except ValueError:
        return None
