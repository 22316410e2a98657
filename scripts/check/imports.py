#!/usr/bin/env python3
"""Fails if top-level modules of src/ import each other in a circle, and prints who imports what.

usage: scripts/check/imports.py [FOLDER]     (default: src)

A path through a re-export of lib.rs counts as an import of the module that the re-export names.
"""

import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

Segments = tuple[str, ...]
# The path of each re-export, with the path that it stands for. The last segment of both is `*` for a glob.
ReExports = list[tuple[Segments, Segments]]
# imports[a][b]: the files of module a that name module b.
Imports = dict[str, dict[str, set[Path]]]

TOKEN = re.compile(r"\w+|::|\S")


def tokens(file: Path) -> list[str]:
    return TOKEN.findall(re.sub(r"^\s*//.*$", "", file.read_text(encoding="utf-8"), flags=re.M))


def leaves(code: list[str], at: int) -> Iterator[tuple[Segments, str]]:
    """Each path of the use tree that starts at a token, with the name that it binds."""
    groups: list[Segments] = []
    path: Segments = ()
    while True:
        if code[at] == "{":
            groups.append(path)
            at += 1
            continue
        if code[at] != "}":
            path += () if code[at] == "self" and path else (code[at],)
            if code[at + 1] == "::":
                at += 2
                continue
            renamed = code[at + 1] == "as"
            yield path, code[at + 2] if renamed else path[-1]
            at += 3 if renamed else 1
        while groups and code[at] == "}":
            groups.pop()
            at += 1
        if not groups:
            return
        path = groups[-1]
        at += 1


def re_exports(file: Path, module: Segments) -> ReExports:
    """The `use` declarations of a file, also those in its inline modules."""
    code = tokens(file)
    found: ReExports = []
    for at, token in enumerate(code):
        if token == "{":
            module += (code[at - 1],)
        elif token == "}":
            module = module[:-1]
        elif token == "use":
            for path, name in leaves(code, at + 1):
                found.append(((*module, name), path[1:] if path[0] in ("crate", "self") else path))
    return found


def homes(path: Segments, modules: set[str], exports: ReExports) -> set[str]:
    """The top-level modules that a path from the crate's root leads to."""
    if path and path[0] in modules:
        return {path[0]}
    path = path[:-1] if path[-1:] == ("*",) else path
    for name, meant in exports:
        if path[: len(name)] == name:
            return homes(meant + path[len(name) :], modules, exports)
    found: set[str] = set()
    for name, meant in exports:
        others = [export for export in exports if export != (name, meant)]
        if name[: len(path)] == path:
            # The path names a whole module of re-exports.
            found |= homes(meant, modules, others)
        elif name[-1] == "*" and path[: len(name) - 1] == name[:-1]:
            found |= homes(meant[:-1] + path[len(name) - 1 :], modules, others)
    return found


def paths_from_root(file: Path, depth: int) -> Iterator[Segments]:
    """The paths in a file that start with `crate`, or with as many `super` as its module is deep."""
    code = tokens(file)
    # Whether each open brace is that of an inline module.
    braces: list[bool] = []
    for at, token in enumerate(code):
        if token == "{":
            braces.append(code[at - 2] == "mod")
        elif token == "}":
            del braces[-1:]
        elif token in ("crate", "super") and code[at + 1] == "::" and code[at - 1] != "::":
            root = ("crate",) if token == "crate" else ("super",) * (depth + sum(braces))
            yield from (path[len(root) :] for path, _ in leaves(code, at) if path[: len(root)] == root)


def imports_of(source: Path) -> Imports:
    modules = {path.stem for path in source.iterdir()} - {"lib", "bin"}
    exports = re_exports(source / "lib.rs", ())
    imports: Imports = {module: defaultdict(set) for module in modules}
    for file in source.rglob("*.rs"):
        parts = file.relative_to(source).with_suffix("").parts
        if parts[0] in modules:
            for path in paths_from_root(file, len(parts) - (parts[-1] == "mod")):
                for module in homes(path, modules, exports) - {parts[0]}:
                    imports[parts[0]][module].add(file)
    return imports


def reached(start: str, imports: Imports) -> set[str]:
    """Every module that `start` imports, directly or not."""
    found: set[str] = set()
    ahead = list(imports[start])
    while ahead:
        module = ahead.pop()
        if module not in found:
            found.add(module)
            ahead.extend(imports[module])
    return found


def main(source: str = "src") -> None:
    imports = imports_of(Path(source))
    circles = [
        f"{module} imports {other}, which leads back to it: {', '.join(sorted(map(str, files)))}"
        for module, others in sorted(imports.items())
        for other, files in sorted(others.items())
        if module in reached(other, imports)
    ]
    if circles:
        sys.exit("\n".join(circles))


if __name__ == "__main__":
    main(*sys.argv[1:])
