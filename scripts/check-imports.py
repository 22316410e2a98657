#!/usr/bin/env python3
"""Fails if top-level modules of src/ import each other in a circle, and prints who imports what.

usage: check-imports.py [FOLDER]     (default: src)
"""
import re
import sys
from collections import defaultdict
from pathlib import Path

source = Path(sys.argv[1] if len(sys.argv) > 1 else "src")
# compat.rs holds only re-exports, which keep released paths compiling.
modules = {path.stem for path in source.iterdir() if path.name not in ("lib.rs", "compat.rs", "bin")}
# imports[a][b]: the files of module a that name module b.
imports = defaultdict(lambda: defaultdict(set))
for path in source.rglob("*.rs"):
    own = path.relative_to(source).parts[0].removesuffix(".rs")
    if own not in modules:
        continue
    code = re.sub(r"^\s*//.*$", "", path.read_text(encoding="utf-8"), flags=re.M)
    for module in re.findall(r"\bcrate::(\w+)", code) + re.findall(r"\bcrate::\{\s*(\w+)", code):
        if module in modules and module != own:
            imports[own][module].add(path)


def reached(start):
    """Every module that `start` imports, directly or not."""
    found, ahead = set(), list(imports[start])
    while ahead:
        module = ahead.pop()
        if module not in found:
            found.add(module)
            ahead.extend(imports[module])
    return found


circle = sorted(module for module in modules if module in reached(module))
for module in circle:
    for other in sorted(set(imports[module]) & set(circle)):
        if module in reached(other):
            files = ", ".join(sorted(map(str, imports[module][other])))
            print(f"{module} imports {other}, which leads back to it: {files}", file=sys.stderr)
sys.exit(1 if circle else 0)
