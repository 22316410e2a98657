#!/usr/bin/env python3
"""Copies the manual's whole Rust examples into the tests, which compile and run them.

A whole example is a block that begins with its imports and has a `pub async fn`. It becomes a module with the name of
its first such function, so it sees no imports but its own. A test fails if the copy differs from the manual. A build
script could do the same, but each change of a page would then rebuild the library.
"""
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGES = [
    "existing-provider", "mail", "off-boarding", "operations", "rust-tasks", "scim", "ssf", "templates", "testing",
    "webhooks",
]


def main() -> None:
    parts = ["//! Generated from the manual by scripts/manual/copy-examples.py. Edit the page, and run the script.\n"]
    for page in PAGES:
        text = (ROOT / f"docs/{page}.md").read_text(encoding="utf-8")
        for block in re.findall(r"```rust\n(use .*?)```", text, re.DOTALL):
            if function := re.search(r"^pub async fn (\w+)", block, re.MULTILINE):
                parts.append(f"\n// docs/{page}.md\npub mod {function[1]} {{\n{block}}}\n")
    (ROOT / "tests/program/manual/tasks/blocks.rs").write_text("".join(parts), encoding="utf-8")


if __name__ == "__main__":
    main()
