"""The rules of `postrider.mail_address`."""

import ipaddress
import re

MAX_TYPED_BYTES = 8192
_BREAKS_A_LINE = re.compile("[\x00-\x1f\x7f-\x9f\u2028\u2029]")
_NAMED = re.compile(r'(?:"(?:[^"\\]|\\.)*" *|[^@<>]*)<([^<>]*)>')
_LOCAL_PART = re.compile(r'"(?:[^"<>\\]|\\[ -;=?-~])+"|[.]*[^][ "(),.:;<>@\\][^][ "(),:;<>@\\]*')
_NEEDS_QUOTES = re.compile(r'[.]|[^"]*[.](?:[.]|$)')
_HOST_NAME = re.compile(r"[^ -/:-@[-`{-~]+(?:(?:[.]|-+)[^ -/:-@[-`{-~]+)*")
_LITERAL = re.compile(r"\[(ipv6:)?([0-9a-f:.]+)\]", re.IGNORECASE | re.ASCII)
_WHITE_SPACE = re.compile("[\xa0\u1680\u2000-\u200a\u202f\u205f\u3000]")
# A label that is too long, marks of direction, private characters and wide punctuation.
_IN_NO_DOMAIN = re.compile(
    "[^.]{64}|[\u200e\u200f\u202a-\u202e\u2066-\u2069\ue000-\uf8ff\uff01-\uff0c\uff0f\uff1a-\uff20\ufffd]"
)
# These come along when an address is copied from a page. U+200C and U+200D stay, because Persian needs them.
_INVISIBLE = re.compile("[\xad\u061c\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]")


def address_in(text: str) -> str | None:
    """The address in `ada@example.com` or `Ada <ada@example.com>`. Invisible characters are removed if possible."""
    if len(text[: MAX_TYPED_BYTES + 1].encode(errors="replace")) > MAX_TYPED_BYTES:
        return None
    return _exact_address_in(_INVISIBLE.sub("", text)) or _exact_address_in(text)


def _exact_address_in(text: str) -> str | None:
    address = text.strip(" \t\r\n")
    if _BREAKS_A_LINE.search(address):
        return None
    if named := _NAMED.fullmatch(address):
        address = named[1]
    local_part, _, domain = address.rpartition("@")
    sent = len(local_part.encode()) + (2 if _NEEDS_QUOTES.match(local_part) else 0)
    if sent > 64 or sent + len(domain) > 253 or _WHITE_SPACE.search(address):
        return None
    return address if _LOCAL_PART.fullmatch(local_part) and _is_domain(domain) else None


def is_mailbox(text: str) -> bool:
    """Whether the text can be the sender or the target of replies."""
    return len(text.encode()) <= 998 and address_in(text) is not None


def is_line(text: str, most_bytes: int) -> bool:
    return not _BREAKS_A_LINE.search(text) and len(text.encode()) <= most_bytes


def _is_domain(domain: str) -> bool:
    if literal := _LITERAL.fullmatch(domain):
        try:
            return ipaddress.ip_address(literal[2]).version == (6 if literal[1] else 4)
        except ValueError:
            return False
    return bool(_HOST_NAME.fullmatch(domain)) and not _IN_NO_DOMAIN.search(domain)
