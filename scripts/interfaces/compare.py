#!/usr/bin/env python3
"""Compares the HTTP API and the packages with the lists of what releases promised.

usage: compare.py FOLDER LIST.KIND...

FOLDER has today's lists, as `now.openapi`, `now.python` and `now.node`. The other scripts here print them. A line is a
path such as `POST /endpoints > body > url`, and a part in brackets is a fact about the part before it.

Every released line must stay, and new lines pass. `(required)` is the exception: it may go, and only new things may
have it. So a new route may require a field, and a released one may not.
"""

import sys
from pathlib import Path

STEP = " > "
REQUIRED = f"{STEP}(required)"


def parent(line: str) -> str:
    return line.rpartition(STEP)[0]


def breaks(released: set[str], now: set[str]) -> list[str]:
    """The changes that break a program written against the released lines."""
    gone = {line for line in released - now if not line.endswith(REQUIRED)}
    required = {parent(line) for line in now - released if line.endswith(REQUIRED)}
    return sorted(
        [f"{line} is gone" for line in gone if parent(line) not in gone]
        + [f"{line} is required now" for line in required if parent(line) in released]
    )


def main(folder: str, *lists: str) -> None:
    is_broken = False
    for file in map(Path, lists):
        released = set(file.read_text().splitlines())
        found = breaks(released, set(Path(folder, f"now{file.suffix}").read_text().splitlines()))
        is_broken |= bool(found)
        print(f"{file.name}: {len(released)} promises, {len(found)} broken", *found, sep="\n  ")
    sys.exit(is_broken)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
