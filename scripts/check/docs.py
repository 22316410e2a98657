#!/usr/bin/env python3
"""Checks the Markdown files of the repository: relative links, their anchors, and tables.

usage: scripts/check/docs.py [FILE ...]     (default: every Markdown file that git knows or would add)

Prints a line `FILE:LINE: what is wrong` for each fault and exits with 1 if there is one. Asks no network: links to
other sites are not followed.
"""
import functools
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
FENCE = re.compile(r"^\s*(```+|~~~+)")
CODE_SPAN = re.compile(r"(`+)(?!`).*?(?<!`)\1(?!`)")
LINK = re.compile(r"\]\(\s*<?([^)\s>]+)>?(?:\s+\"[^\"]*\")?\s*\)")
DEFINITION = re.compile(r"^\s{0,3}\[[^\]]+\]:\s*<?([^\s>]+)")
HEADING = re.compile(r"^ {0,3}#{1,6}\s+(.+?)\s*#*\s*$")
DELIMITERS = re.compile(r"^\s*\|?\s*:?-+:?\s*(\|\s*:?-+:?\s*)*\|?\s*$")
ELSEWHERE = re.compile(r"^([a-z][a-z0-9+.-]*:|//)", re.IGNORECASE)


def files_below(folder: pathlib.Path) -> Iterator[pathlib.Path]:
    """The Markdown files of a source archive, without those of builds and installed packages."""
    for path in folder.iterdir():
        if path.is_dir() and not path.is_symlink() and path.name not in ("target", "node_modules"):
            yield from files_below(path)
        elif path.suffix == ".md":
            yield path


def files():
    if not (ROOT / ".git").exists():
        return sorted(files_below(ROOT))
    command = ["git", "-C", str(ROOT), "ls-files", "--cached", "--others", "--exclude-standard", "-z", "--", "*.md"]
    names = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    return [path for name in sorted(set(names.split("\0")) - {""}) if (path := ROOT / name).exists()]


@functools.cache
def prose(path):
    """The lines of a file with their numbers. Lines of code blocks are left empty, so that they end a table."""
    lines, fence = [], None
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
        mark = FENCE.match(line)
        if fence is None and mark:
            fence, line = mark.group(1), ""
        elif fence is not None:
            if mark and mark.group(1).startswith(fence) and line.strip() == mark.group(1):
                fence = None
            line = ""
        lines.append((number, line))
    return lines


@functools.cache
def anchors(path):
    """The anchors that GitHub and mdBook give to the headings of a file."""
    found = set()
    for _, line in prose(path):
        found.update(re.findall(r"<a (?:id|name)=\"([^\"]+)\"", line))
        if heading := HEADING.match(line):
            text = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading.group(1)).lower()
            anchor = base = re.sub(r"[^\w\- ]", "", text).replace(" ", "-")
            again = 0
            while anchor in found:
                again += 1
                anchor = f"{base}-{again}"
            found.add(anchor)
    return found


def dead_links(path):
    for number, line in prose(path):
        text = CODE_SPAN.sub("", line)
        for link in LINK.findall(text) + DEFINITION.findall(text):
            if ELSEWHERE.match(link):
                continue
            name, _, anchor = link.partition("#")
            target = (path.parent / name).resolve() if name else path
            if not target.exists():
                yield number, f"dead link: {link}"
            elif anchor and target.suffix == ".md" and anchor not in anchors(target):
                yield number, f"dead link: no heading of {target.name} has the anchor #{anchor}"


def cells(line):
    """How many cells a row has. A `|` in code separates cells too, unless it is escaped."""
    row = line.strip().replace("\\|", "")
    return len(row.removeprefix("|").removesuffix("|").split("|"))


def broken_tables(path):
    width, lines = None, prose(path)
    for (number, line), (_, after) in zip(lines, lines[1:] + [(0, "")]):
        if width is None and "|" in line and "|" in after and DELIMITERS.match(after):
            width = cells(line)
        elif width is not None and not line.strip():
            width = None
        elif width is not None and cells(line) != width:
            yield number, f"table: {cells(line)} cells in a row, {width} in the head"
        elif width is None and line.startswith("|"):
            yield number, "table: a row without a head"


def main():
    paths = [pathlib.Path(name).resolve() for name in sys.argv[1:]] or files()
    faults = [(path, fault) for path in paths for check in (dead_links, broken_tables) for fault in check(path)]
    for path, (number, what) in faults:
        print(f"{path.relative_to(ROOT) if path.is_relative_to(ROOT) else path}:{number}: {what}")
    sys.exit(1 if faults else 0)


if __name__ == "__main__":
    main()
