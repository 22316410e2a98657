#!/usr/bin/env python3
"""Fails if a statement in src has not run on the tests' PostgreSQL. No compiler checks their SQL.

usage: POSTRIDER_PG_STATEMENTS=yes with-postgres.sh sh -c 'TESTS && scripts/check/statements.py'

It reads the statements from src, and those that ran from pg_stat_statements, which replaces constants. So only
the words are compared. Each piece of a statement that macros or `format!` put together counts by itself.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

RUST_TOKEN: re.Pattern[str] = re.compile(r'//[^\n]*|\'"\'|r#"(.*?)"#|"((?:[^"\\]|\\.)*)"', re.DOTALL)
IS_STATEMENT: re.Pattern[str] = re.compile(
    r"\b(from|into|update|join)\s+postrider(_identity)?\.\w+|\bselect\b.*\bpostrider(_identity)?\.\w+\(", re.DOTALL
)
# A gap that `format!` fills. Inside quotes, it is a part of a constant.
GAP: re.Pattern[str] = re.compile(r"\{\w*\}")
NO_WORD: re.Pattern[str] = re.compile(r"--[^\n]*|(\b[eE])?'[^']*'|\b(true|false|null|epoch)\b")
# These run inside a `do` block, which pg_stat_statements does not look into.
BLOCKS: tuple[str, ...] = (
    "table_locks.sql", "functions.sql", "script.sql", "apply_missing.sql", "dependents.sql", "transfer.sql",
    "functions.rs", "script.rs", "rules.rs",
)


def words(sql: str) -> str:
    return " ".join(re.findall(r"[a-z_]{1,63}", NO_WORD.sub(" ", sql.lower())))


def has_run(sql: str, ran: str) -> bool:
    return all(words(piece) in ran for piece in GAP.split(NO_WORD.sub(" ", sql)))


def statements(path: Path) -> Iterator[tuple[int, str]]:
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".sql":
        yield 1, text
        return
    for token in RUST_TOKEN.finditer(text):
        literal = token[1] or token[2] or ""
        if IS_STATEMENT.search(literal):
            yield text.count("\n", 0, token.start()) + 1, literal


def have_run() -> str:
    binaries = subprocess.run(["scripts/find-postgres.sh"], capture_output=True, text=True, check=True).stdout.strip()
    create = "create extension if not exists pg_stat_statements"
    select = "select json_agg(distinct query) from pg_stat_statements"
    command = [f"{binaries}/psql", "-XAtq", os.environ["POSTRIDER_TEST_DATABASE_URL"], "-c", create, "-c", select]
    queries: list[str] = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout.strip() or "[]")
    return "\n".join({words(query) for query in queries})


def main() -> None:
    ran = have_run()
    sources = (path for path in Path("src").rglob("*") if path.suffix in (".rs", ".sql"))
    paths = sorted(path for path in sources if path.name not in BLOCKS)
    found = [(path, line, sql) for path in paths for line, sql in statements(path)]
    places = [f"{path}:{line}" for path, line, sql in found if not has_run(sql, ran)]
    missing = [f"{place}: no test runs this statement; add one" for place in places]
    print(f"{len(found) - len(missing)} of {len(found)} statements have run")
    sys.exit("\n".join(missing) or 0)


main()
