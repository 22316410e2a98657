"""The rules of `postrider.sender_of_mime` for a finished message."""

import re

from ._addresses import is_mailbox
from ._errors import invalid

_ONE_SENDER = (
    "Pass one address, as ada@example.com or Ada <ada@example.com>, without a comment after it. "
    "Quote a name that contains @ or parentheses."
)
_FIELD = re.compile(b"[0-9A-Za-z][!-9;-~]*:")


def check_mime(mime: bytes) -> None:
    lines = mime.removeprefix(b"\xef\xbb\xbf").replace(b"\r\n", b"\n")
    if not _FIELD.match(lines):
        raise invalid(
            "the MIME message does not begin with a header", "Pass the bytes of the whole message, not encoded again."
        )
    if b"\0" in lines or b"\r" in lines or max(map(len, lines.split(b"\n"))) > 998:
        raise invalid(
            "the MIME message has a NUL, a lone CR or a line of over 998 bytes",
            "Encode its parts as quoted-printable or base64.",
        )
    header = lines.partition(b"\n\n")[0].removesuffix(b"\n").replace(b"\t", b" ").replace(b"\n ", b" ").split(b"\n")
    if not all(map(_FIELD.match, header)):
        raise invalid("the MIME message has a malformed header", "Put an empty line between the headers and the body.")
    for name in ("Sender", "From"):
        start = f"{name.lower()}:".encode()
        if values := [line[len(start) :] for line in header if line[: len(start)].lower() == start]:
            # A byte that is no UTF-8 becomes a NUL, which no address has.
            value = re.sub("[\udc80-\udcff]", "\0", values[0].decode(errors="surrogateescape"))
            if len(values) > 1 or not is_mailbox(value):
                raise invalid(f"the header {name} of the MIME message is not one e-mail address", _ONE_SENDER)
