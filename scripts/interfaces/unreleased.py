#!/usr/bin/env python3
"""Fails unless a committed list names each public item, so that each new promise is a line in a diff.

usage: unreleased.py FOLDER RELEASES UNRELEASED [--renew]

FOLDER has today's lists, as `now.api`, `now.openapi`, `now.python` and `now.node`. The folder UNRELEASED must have
exactly those lines that no list in RELEASES names, in a file for each kind. `--renew` writes these files.
"""

import difflib
import gzip
import re
import sys
from collections.abc import Iterator
from pathlib import Path

KINDS = ("api", "openapi", "python", "node")
MODULES = re.compile(r"(?:\w+::)+")


def rust_promises(lines: list[str]) -> Iterator[list[set[str]]]:
    """The promises of each line, each in all its spellings, because lists may call an item by different paths."""
    parts = [(*line.split(" ", 2), "")[:3] for line in lines]
    paths = {name: set(rest.split(" | ")) for kind, name, rest in parts if kind == "paths"}
    for kind, name, rest in parts:
        item = name.partition("<")[0]
        while "::" in item and item not in paths:
            item = item.rpartition("::")[0]
        names = {path + name.removeprefix(item) for path in paths.get(item, {item})}
        if kind == "impls":
            yield [{f"{one} is {MODULES.sub('', trait)}" for one in names} for trait in rest.split(" | ")]
        elif kind == "paths":
            yield [{path} for path in names]
        else:
            yield [{f"{kind} {one}" for one in names}]


def unreleased(kind: str, now: list[str], releases: list[list[str]]) -> list[str]:
    """The lines of `now` that promise more than the releases did."""
    if kind != "api":
        known = {line for lines in releases for line in lines}
        return [line for line in now if line not in known]
    known = {name for lines in releases for line in rust_promises(lines) for names in line for name in names}
    return [line for line, made in zip(now, rust_promises(now), strict=True) if any(map(known.isdisjoint, made))]


def read(file: Path) -> list[str]:
    return file.read_text().splitlines() if file.exists() else []


def released(kind: str, folder: str) -> list[list[str]]:
    """The lists of the last release."""
    if kind != "api":
        return [read(Path(folder, f"all.{kind}"))]
    return [gzip.decompress(file.read_bytes()).decode().splitlines() for file in Path(folder).glob("*.api.gz")]


def main(folder: str, releases: str, committed: str, *flags: str) -> None:
    differences: list[str] = []
    for kind in KINDS:
        new = unreleased(kind, Path(folder, f"now.{kind}").read_text().splitlines(), released(kind, releases))
        file = Path(committed, f"next.{kind}")
        if "--renew" in flags:
            file.write_text("".join(f"{line}\n" for line in new))
        differences += difflib.unified_diff(read(file), new, str(file), "today", n=0, lineterm="")
        print(f"{file.name}: {len(new)} promises that no release has made yet")
    if differences:
        print(*differences, sep="\n")
        sys.exit(
            "The public items differ from the committed lists, and every later release must keep a public item.\n"
            "Make a new item private, or export it from `internal`.\n"
            "If hosts need it, run `make api RENEW=yes` and commit."
        )


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
