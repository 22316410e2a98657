"""Finds the commands, API routes and admin pages that no job measures."""

import json
import os
import re
import subprocess
from collections.abc import Collection, Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
METHODS = ("get", "post", "put", "patch", "delete")
NO_DATABASE = "it uses no database"
LEFT_OUT = {
    "postrider demo": "it makes a database of its own",
    "postrider dev": "it is `serve` for a developer's own database",
    "postrider serve": "its routes and messages are measured one by one",
    "postrider mail preview": NO_DATABASE,
    "postrider keys generate": NO_DATABASE,
    "postrider keys generate-secret": NO_DATABASE,
    "postrider keys hash-password": NO_DATABASE,
    "postrider keys dkim-record": NO_DATABASE,
    "postrider keys jwks": NO_DATABASE,
    "postrider completions": NO_DATABASE,
    "postrider man": NO_DATABASE,
    "GET /admin/assets/{name}": NO_DATABASE,
    "GET /admin/receivers/endpoint/rotate": NO_DATABASE,
}


def list_commands(program: Path, *words: str) -> Iterator[str]:
    text = subprocess.check_output([program, *words, "--help"], text=True, env={"POSTRIDER_SETTINGS": os.devnull})
    if not re.search(r"^Usage: .*COMMAND", text, re.MULTILINE):
        yield " ".join(("postrider", *words))
        return

    # The commands stand between the usage and the options.
    listed = text.partition("\nUsage: ")[2].partition("\nOptions:")[0]
    for name in re.findall(r"^  ([a-z-]+)  ", listed, re.MULTILINE):
        if name != "help":
            yield from list_commands(program, *words, name)


def list_api_routes() -> Iterator[str]:
    for path, item in json.loads((ROOT / "docs/openapi.json").read_text())["paths"].items():
        yield from (f"{method.upper()} /api/v1{path}" for method in METHODS if method in item)


def list_admin_routes() -> Iterator[str]:
    """Reads the calls of `route` in the source, because a router cannot list its paths."""
    for file in sorted((ROOT / "src/web/admin").rglob("*.rs")):
        for call in re.split(r"\.route\(\s*", file.read_text())[1:]:
            argument, _, handlers = re.split(r";|\.(?:layer|merge|fallback)\(", call)[0].partition(",")
            # The forms of all kinds of receivers share their code, which calls their common path `path`.
            argument = argument.replace("&path", '"{path}"').replace("{path}", "/receivers/{noun}")
            path = re.search('"(.*)"', argument)
            methods = re.findall(rf"\b({'|'.join(METHODS)})\(", handlers.partition("\n}")[0])
            if not path or not methods:
                raise SystemExit(f"{Path(__file__).name} cannot read the route {argument} in {file}")
            yield from (f"{method.upper()} /admin{path[1].rstrip('/')}" for method in methods)


def find_omissions(program: Path, jobs: Collection[str]) -> Iterator[str]:
    surface = [*list_commands(program), *list_api_routes(), *list_admin_routes()]
    for name in surface:
        pattern = re.compile(re.sub(r"\{\w+\}", "[^/? ]+", name) + "([? ]|$)")
        if name not in LEFT_OUT and not any(map(pattern.match, jobs)):
            yield f"{name}: no job measures it; add one, or give a reason in benches/counts/surface.py"
    for name in sorted(LEFT_OUT.keys() - surface):
        yield f"{name}: it does not exist; remove it from benches/counts/surface.py"
