"""Keeps a key out of messages if it was given in place of the path of its file. The program has the same rule."""

import os
import re
from pathlib import Path

_HIDDEN = "[hidden: give the path of a file, not the secret itself]"


def shown(path: str | os.PathLike[str]) -> str:
    """The part of the path that exists stays. The rest stays if it reads like the name of a file."""
    given, whole = os.fspath(path), Path(path)
    existing = next((part for part in (whole, *whole.parents) if os.path.lexists(part)), Path(whole.anchor))
    is_one_word = not re.search(r"[/\\.]", given)
    if existing == whole or (not is_one_word and _reads_like_a_name(str(whole.relative_to(existing)))):
        return given
    return str(existing / _HIDDEN)


def _reads_like_a_name(text: str) -> bool:
    """A key has long words, or switches often between lower case, upper case and digits."""
    is_plain = re.fullmatch(r"[\w/\\. ~$-]*", text) and not re.search("[A-Za-z0-9]{25}", text)
    return bool(is_plain) and switches(text) <= 4


def switches(text: str) -> int:
    """Counts the steps from lower to upper case, and between letters and digits."""
    return len(re.findall("[a-z](?=[A-Z])|[A-Za-z](?=[0-9])|[0-9](?=[A-Za-z])", text))
