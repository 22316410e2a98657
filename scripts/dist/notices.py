"""Prints the licences of the crates in the program. Most of them demand that a copy of the program has their text.

usage: notices.py TARGET
"""

import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path


def cargo(*arguments: str) -> str:
    return subprocess.run(["cargo", *arguments, "--locked"], check=True, stdout=subprocess.PIPE, text=True).stdout


def main(target: str) -> None:
    tree = cargo("tree", "--package=postrider", "--edges=normal,no-proc-macro", "--prefix=none", f"--target={target}")
    linked = set(re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE))
    packages = json.loads(cargo("metadata", "--format-version=1", f"--filter-platform={target}"))["packages"]
    crates_by_text: defaultdict[str, list[str]] = defaultdict(list)
    for package in packages:
        if package["source"] and (package["name"], package["version"]) in linked:
            folder = Path(package["manifest_path"]).parent
            # A crate that wraps a C library may have the licence only in that library's folder.
            files = sorted(filter(is_licence, folder.glob("*"))) or sorted(filter(is_licence, folder.glob("*/*")))
            files = [file for path in files for file in (sorted(path.iterdir()) if path.is_dir() else [path])]
            texts = [file.read_text(encoding="utf-8", errors="replace").strip() for file in files]
            for text in texts or [f"The crate has no licence file. Its manifest names {package['license']}."]:
                crates_by_text[text].append(f"{package['name']} {package['version']}")
    print("The program postrider contains these crates, each under the licences that follow its name.")
    for text, crates in crates_by_text.items():
        print(f"\n{'=' * 80}\n{', '.join(crates)}\n\n{text}")


def is_licence(path: Path) -> bool:
    return path.name.upper().startswith(("LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE"))


if __name__ == "__main__":
    main(sys.argv[1])
