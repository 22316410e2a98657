#!/usr/bin/env python3
"""Makes a copy of a Cargo workspace whose lock file has the oldest versions that its manifests allow.

usage: oldest.py SOURCE COPY [PACKAGE...]

The copy consists of links, apart from its lock file. It lowers the named packages, or else all direct dependencies.
Cargo fails if another crate needs more than a declared minimum. Other crates keep their locked versions if they can.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

CARGO = os.environ.get("CARGO", "cargo")


def link(source: Path, copy: Path) -> None:
    shutil.rmtree(copy, ignore_errors=True)
    copy.mkdir(parents=True)
    for entry in source.iterdir():
        if entry.name not in ("target", "Cargo.lock", ".git"):
            (copy / entry.name).symlink_to(entry)
    shutil.copyfile(source / "Cargo.lock", copy / "Cargo.lock")


def direct_dependencies(workspace: Path, names: tuple[str, ...]) -> dict[str, tuple[str, str]]:
    """The locked version and the declared minimum of each, by Cargo's id of the package."""
    command = [CARGO, "metadata", "--format-version", "1", "--all-features", "--filter-platform", "host-tuple"]
    metadata: dict[str, Any] = json.loads(subprocess.check_output(command, cwd=workspace))
    packages = {package["id"]: package for package in metadata["packages"]}
    found = {}
    for node in metadata["resolve"]["nodes"]:
        if node["id"] not in metadata["workspace_members"]:
            continue
        for declared in packages[node["id"]]["dependencies"]:
            name = declared["rename"] or declared["name"]
            if declared["source"] and (name in names or not names):
                candidates = [edge for edge in node["deps"] if packages[edge["pkg"]]["name"] == declared["name"]]
                named = [edge for edge in candidates if edge["name"] == name.replace("-", "_")]
                package = (named or candidates)[0]["pkg"]
                minimum = re.findall(r"\d+", declared["req"].split(",")[0])
                found[package] = packages[package]["version"], ".".join([*minimum, "0", "0"][:3])
    return found


def main(source: str, copy: str, *names: str) -> None:
    workspace = Path(copy)
    link(Path(source).resolve(), workspace)
    # RUSTC_BOOTSTRAP lets a stable Cargo take the unstable flag. Nothing is compiled with it.
    lower = [CARGO, "update", "--quiet", "-Z", "direct-minimal-versions", *direct_dependencies(workspace, names)]
    if subprocess.run(lower, cwd=workspace, env={**os.environ, "RUSTC_BOOTSTRAP": "1"}, check=False).returncode:
        sys.exit("A declared minimum cannot be chosen. Raise it, or use an older release of the crate that needs more.")
    for package, (version, minimum) in direct_dependencies(workspace, names).items():
        if version != minimum:
            sys.exit(f"{package} is the oldest release that Cargo can choose, so declare {version} and not {minimum}.")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
