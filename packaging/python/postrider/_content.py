"""Applies the rules of `postrider.send_mail` to content before it is sealed, because SQL cannot look into a seal.

The codes and messages are those of the SQL functions. No message repeats the content.
"""

import json
import re
from typing import Any

from ._addresses import is_line, is_mailbox
from ._attachments import check_attachments
from ._errors import ONE_ADDRESS, invalid
from ._templates import check_template

_OWN_HEADER = re.compile("x-(?!envelope|forwarded|origina|received)[a-z0-9-]{1,60}")
_STANDARD_HEADERS = (
    *("Auto-Submitted", "Content-Language", "Feedback-ID", "Importance", "In-Reply-To", "List-Id"),
    *("List-Unsubscribe", "List-Unsubscribe-Post", "Precedence", "References"),
)


def checked_parts(given: str, attachments: list[dict[str, str]]) -> dict[str, Any]:
    """The arguments from `subject` to `language`, given as JSON, and the attachments, as the sender reads them."""
    if "\\u0000" in given.replace("\\\\", ""):
        raise invalid("the content has a NUL character", "Remove it, or pass a MIME message that encodes it.")
    may_be_empty = {"text": "", "html": "", "reply_to": "", "language": "", "headers": {}, "fields": {}}
    parts = {name: value for name, value in json.loads(given).items() if value != may_be_empty.get(name)}
    has_body = "text" in parts or "html" in parts
    if ("subject" in parts) != has_body or has_body == ("template" in parts):
        raise invalid(
            "a mail needs exactly one kind of content",
            "Pass a subject with text or html, or a template with its fields and language, or mime.",
        )
    if "reply_to" in parts and not is_mailbox(parts["reply_to"]):
        raise invalid("sender or reply_to is not an e-mail address", ONE_ADDRESS)
    if not is_line(parts.get("subject", ""), 998):
        raise invalid("the subject has a line break, a control character or over 998 bytes", "Pass one line of text.")
    _check_headers(parts.get("headers", {}))
    check_attachments(attachments)
    # Unlike SQL, this accepts a malformed language, and fields or a language without a template. `serve` ignores them,
    # so such mail is sent.
    check_template(parts.get("template"), parts.get("fields", {}))
    return parts | ({"attachments": attachments} if attachments else {})


def _check_headers(headers: Any) -> None:
    if not isinstance(headers, dict):
        raise invalid("the headers are not a JSON object", 'Pass names and texts, such as {"X-Tenant": "acme"}.')
    if len(headers) > 30 or len({name.lower() for name in headers}) < len(headers):
        raise invalid(
            "there are over 30 headers, or one name stands twice", "Names that differ only in case are the same."
        )
    for name, value in headers.items():
        is_own = _OWN_HEADER.fullmatch(name.lower())
        if not name.isascii() or not (is_own or name.lower() in map(str.lower, _STANDARD_HEADERS)):
            standard = f"{', '.join(_STANDARD_HEADERS[:-1])} or {_STANDARD_HEADERS[-1]}"
            raise invalid(
                f"the header {json.dumps(name[:80], ensure_ascii=False)} is not allowed",
                f"Use a name that begins with X- and says nothing about the route, or {standard}.",
            )
        if not (isinstance(value, str) and value and is_line(value, 900) and (is_own or value.isascii())):
            raise invalid(
                f"the value of the header {name} is not allowed",
                "Pass a text of one line with 1 to 900 bytes. "
                "Only headers that begin with X- may have more than ASCII.",
            )
        if name.lower() == "x-smtpapi" and not _are_only_options(value):
            raise invalid(
                f"the value of the header {name} is not allowed",
                "Pass a JSON object in ASCII, without =?, an escaped ASCII letter, or the keys to, cc and bcc.",
            )


def _are_only_options(value: str) -> bool:
    """Whether SendGrid can read the value of its X-SMTPAPI, and finds no recipient in it."""
    if not value.isascii() or "=?" in value or re.search(r'"(to|b?cc)":|\\u00[4-7]', value.lower().replace(" ", "")):
        return False
    try:
        # `int` refuses NaN and Infinity, which are not JSON.
        return isinstance(json.loads(value, parse_constant=int), dict)
    except (ValueError, RecursionError):
        return False
