"""Compiles all mutants into one copy of the repository, because a build for each would take hours.

A mutated function begins with `if <the mutant is on> { return <the mutated body>; }`.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from sample import CARGO, Mutant

COPY = Path("target/mutants/tree").absolute()
CRATE_ROOTS = ("src/lib.rs", "actors/src/lib.rs")
LIBRARIES = ("postrider", "postrider_actors")

# Each mutant calls this once in a process, when its function first runs.
SWITCH = """
#[allow(dead_code)]
fn is_mutant_on(id: &str) -> bool {
    if let Ok(folder) = std::env::var("MUTANTS_REACHED") {
        let _ = std::fs::write(format!("{folder}/{id}"), "");
    }
    std::env::var("MUTANTS_ON").is_ok_and(|ids| ids.contains(id))
}
"""

BRANCH = """
if {{ static ON: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| crate::is_mutant_on("{id}")); *ON }} {{
    return {{ {body} }};
}}"""


@dataclass
class Build:
    # The test programs, by the name of Cargo's target. They are complete only if no mutant was rejected.
    programs: dict[str, str] = field(default_factory=dict)
    rejected: set[Mutant] = field(default_factory=set)


def branch(mutant: Mutant) -> str:
    return BRANCH.format(id=mutant.id, body=mutant.mutated_body)


def mutated(file: str, mutants: list[Mutant]) -> bytes:
    content = Path(file).read_bytes()
    own = [mutant for mutant in mutants if mutant.file == file]
    # The last comes first, so that the positions of the others stay valid.
    for mutant in sorted(own, key=lambda mutant: mutant.body_start, reverse=True):
        source = content.decode()
        content = (source[: mutant.body_start] + branch(mutant) + source[mutant.body_start :]).encode()
    if file in CRATE_ROOTS:
        content += SWITCH.encode()
    return content


def write_copy(mutants: list[Mutant]) -> None:
    """Writes only the files that differ, so that Cargo does not compile the others again."""
    listing = subprocess.check_output(
        ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], text=True
    )
    files = {file for file in listing.split("\0") if Path(file).is_file()}
    for copied in COPY.rglob("*"):
        if copied.is_file() and str(copied.relative_to(COPY)) not in files:
            copied.unlink()
    for file in files:
        content = mutated(file, mutants)
        copied = COPY / file
        if not copied.exists() or copied.read_bytes() != content:
            copied.parent.mkdir(parents=True, exist_ok=True)
            copied.write_bytes(content)
            copied.chmod(Path(file).stat().st_mode)


def spans_of(message: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """The places of an error, and the calls of the macros that they are in."""
    for span in message["spans"]:
        if not span["is_primary"]:
            continue
        yield span
        while span["expansion"]:
            span = span["expansion"]["span"]
            yield span


def is_within(span: dict[str, Any], mutant: Mutant) -> bool:
    if span["file_name"] != mutant.file:
        return False
    text = branch(mutant).encode()
    start = (COPY / mutant.file).read_bytes().index(text)
    return span["byte_start"] in range(start, start + len(text))


def build(mutants: list[Mutant], binaries: set[str]) -> Build:
    write_copy(mutants)
    target = Path(subprocess.check_output(["scripts/make/target-folder.sh"], text=True).strip()).absolute()
    command = [CARGO, "test", "--locked", "--workspace", "--no-run", "--message-format=json", f"--target-dir={target}"]
    command += ["--lib", *(f"--test={binary}" for binary in sorted(binaries) if binary not in LIBRARIES)]
    # Cargo keeps our crates apart for each wrapper. So this build shares only the dependencies with `make test`.
    environment = {**os.environ, "RUSTC_WORKSPACE_WRAPPER": "env", "CARGO_INCREMENTAL": "1"}
    cargo = subprocess.run(command, cwd=COPY, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    result = Build()
    errors = ""
    for event in map(json.loads, cargo.stdout.splitlines()):
        if event["reason"] == "compiler-artifact" and event["profile"]["test"]:
            result.programs[event["target"]["name"]] = event["executable"]
        if event["reason"] == "compiler-message" and event["message"]["level"] == "error":
            errors += event["message"]["rendered"]
            for span in spans_of(event["message"]):
                result.rejected.update(mutant for mutant in mutants if is_within(span, mutant))
    if cargo.returncode != 0 and not result.rejected:
        sys.exit(f"{errors}The copy in {COPY} does not compile, and no error lies in a mutant. Try `make build-tests`.")
    return result
