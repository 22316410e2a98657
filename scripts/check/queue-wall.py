#!/usr/bin/env python3
"""Checks the wall between the queue and the channels, in Rust and in SQL.

usage: scripts/check/queue-wall.py [REPOSITORY]     (default: the current folder)

The queue names no built-in channel and looks into no payload. No other code writes to the deliveries, except the
testing kit's clock and the test of harmful migrations. Comments may give a channel as an example.
The words for errors may name a protocol, such as SMTP.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

root: Path = Path(sys.argv[1] if len(sys.argv) > 1 else ".")
declared: str = (root / "src/model/names.rs").read_text(encoding="utf-8")
channels: list[str] = re.findall(r'const \w+: &str = "(\w+)";', declared)
if not channels:
    sys.exit("model/names.rs declares no channel; tell scripts/check/queue-wall.py where the names are now")

QUEUE: list[Path] = [root / "src/queue", root / "migrations/functions/queue"]
EXEMPT: list[Path] = [root / "src/host/testing/clock.rs", root / "src/schema/rules.rs"]
MOVE: str = "move this into the channel's folder"
# A hint may name a function that hosts call, such as send_webhook.
IN_THE_QUEUE: dict[str, str] = {
    f"the queue names a channel; {MOVE}": rf"(?<![a-z])(?<!send_)({'|'.join(channels)})(?![a-z])|\bnames::",
    f"the queue looks into a payload; {MOVE}": (
        r"payload(::jsonb?)?\)? *(->|#>(?! '\{\}')|#-|@>|@\?|@@|\?[ |&])|jsonb?_\w+\((\w+\.)?payload"
    ),
}
ELSEWHERE: dict[str, str] = {
    "only the queue writes to the deliveries; call one of its functions": (
        r"(?i)\b(insert\s+into|update|delete\s+from|merge\s+into)\s+(only\s+)?postrider\.deliver(ies|y_\w+)\b"
    ),
}


def faults(path: Path) -> Iterator[str]:
    code = re.sub(r"(?m)^[ \t]*(//|--).*", "", path.read_text(encoding="utf-8"))
    rules = IN_THE_QUEUE if any(folder in path.parents for folder in QUEUE) else ELSEWHERE
    for fault, pattern in rules.items():
        for found in re.finditer(pattern, code):
            line = code.count("\n", 0, found.start()) + 1
            yield f"{path}:{line}: {fault}"


sources: list[Path] = sorted(
    path
    for folder in ("src", "migrations/functions")
    for path in (root / folder).rglob("*")
    if path.suffix in (".rs", ".sql") and path not in EXEMPT
)
sys.exit("\n".join(fault for path in sources for fault in faults(path)) or 0)
