#!/usr/bin/env python3
"""Adds to the book each file of the repository that a page links to, so that no link leaves the book.

mdBook calls this as a preprocessor: it passes the book as JSON, and reads the changed book.
"""

import json
import posixpath
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT: Path = Path(__file__).resolve().parents[2]
LINK: re.Pattern[str] = re.compile(r"(?<=\]\()(?![a-z]+:|#)([^)#\s]+)")
# The repository's path of each file that has become a page, and the files that are still to be added.
pages: dict[str, str] = {}
waiting: list[str] = []


def page_of(file: str) -> str:
    """The path in the book of a path in the repository."""
    if file == "docs/SUMMARY.md":
        return "toc.html"
    if file.startswith("docs/"):
        # mdBook renames these pages, but not the links to them.
        return re.sub(r"README\.md$", "index.md", file.removeprefix("docs/"))
    if file not in pages:
        pages[file] = f"files/{re.sub(r'[/.]', '-', file)}.md"
        waiting.append(file)
    return pages[file]


def with_links_into_the_book(text: str, file: str, page: str) -> str:
    def moved(link: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join(posixpath.dirname(file), link[1]))
        if not (ROOT / target).exists():
            return link[1]  # code that only looks like a link; scripts/check/docs.py finds dead ones
        return posixpath.relpath(page_of(target), posixpath.dirname(page) or ".")

    return LINK.sub(moved, text)


def content_of(file: str) -> str:
    path = ROOT / file
    if path.is_dir():
        names = sorted(inner.name for inner in path.iterdir())
        return f"# {file}\n\nThis folder of the repository has:\n\n" + "".join(f"- `{name}`\n" for name in names)
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".md":
        return with_links_into_the_book(text, file, pages[file])
    # Rust is left plain, because the book would add buttons that run it and hide lines.
    return f"# {file}\n\n````{path.suffix[1:].replace('rs', 'text') or 'text'}\n{text}````\n"


def chapters(items: list[Any]) -> Iterator[dict[str, Any]]:
    for item in items:
        if "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def main() -> None:
    _, book = json.load(sys.stdin)
    for chapter in chapters(book["items"]):
        chapter["content"] = with_links_into_the_book(
            chapter["content"], f"docs/{chapter['source_path']}", chapter["path"]
        )
    contents: dict[str, str] = {}
    while waiting:
        file = waiting.pop()
        contents[file] = content_of(file)
    book["items"].append({"PartTitle": "Files that the manual names"})
    for file, content in sorted(contents.items()):
        chapter = {"name": file, "content": content, "path": pages[file], "sub_items": [], "parent_names": []}
        book["items"].append({"Chapter": chapter})
    json.dump(book, sys.stdout)


# With arguments, mdBook only asks whether a format is supported.
if len(sys.argv) == 1:
    main()
