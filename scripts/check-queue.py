#!/usr/bin/env python3
"""Fails if the code in src/queue names a built-in channel or looks into a payload.

usage: check-queue.py [FOLDER]     (default: src)

Comments may give a channel as an example. The words for errors may name a protocol, such as SMTP or SCIM.
"""
import re
import sys
from pathlib import Path

source: Path = Path(sys.argv[1] if len(sys.argv) > 1 else "src")
declared: str = (source / "model/names.rs").read_text(encoding="utf-8")
channels: list[str] = re.findall(r'const \w+: &str = "(\w+)";', declared)
if not channels:
    sys.exit("model/names.rs declares no channel; tell check-queue.py where the names are now")

RULES: dict[str, str] = {
    "names a channel": rf"(?<![a-z])({'|'.join(channels)})(?![a-z])|\bnames::",
    "looks into a payload": r"payload(::jsonb?)?\)? *(->|#>|@>|@\?|@@|\?[ |&])|jsonb?_\w+\((\w+\.)?payload",
}

faults: list[str] = [
    f"{path}:{number}: the queue {fault}; move this into the channel's folder"
    for path in sorted((source / "queue").rglob("*.rs"))
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), start=1)
    for fault, pattern in RULES.items()
    if not line.lstrip().startswith("//") and re.search(pattern, line)
]
sys.exit("\n".join(faults) or 0)
