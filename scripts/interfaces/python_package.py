"""Prints the public names of the Python package, as lines for compare.py. It imports the package, so it needs Django.

usage: python_package.py FOLDER     (the folder with pyproject.toml)
"""

import dataclasses
import importlib
import inspect
import re
import sys
import tomllib
from collections.abc import Callable, Iterator
from inspect import Parameter
from pathlib import Path
from typing import Any

PACKAGE = "postrider"


def of_project(folder: Path) -> Iterator[str]:
    project = tomllib.loads((folder / "pyproject.toml").read_text())["project"]
    yield f"distribution {project['name']}"
    yield from (f"extra {name}" for name in project.get("optional-dependencies", {}))
    for group, points in {"scripts": project.get("scripts", {}), **project.get("entry-points", {})}.items():
        yield from (f"entry point {group} {name}" for name in points)
    for file in (folder / PACKAGE).rglob("*.py"):
        yield from (f"setting {name}" for name in re.findall(r'"(POSTRIDER_[A-Z_]+)"', file.read_text()))
        steps = [step for step in file.relative_to(folder).with_suffix("").parts if step != "__init__"]
        if not any(step.startswith("_") for step in steps):
            yield from of_module(".".join(steps))


def of_module(name: str) -> Iterator[str]:
    yield name
    # Django's databases store the names of migrations. Their content is not an interface.
    if ".migrations" in name:
        return
    module = importlib.import_module(name)
    own = [key for key, value in vars(module).items() if getattr(value, "__module__", None) == name]
    for key in getattr(module, "__all__", [key for key in own if not key.startswith("_")]):
        yield from of_value(f"{name} > {key}", getattr(module, key))


def is_ours(value: Any) -> bool:
    return str(value.__module__).partition(".")[0] == PACKAGE


def of_value(at: str, value: Any) -> Iterator[str]:
    yield at
    if inspect.isclass(value):
        yield from of_class(at, value)
    elif callable(value):
        yield from of_function(at, value)


def of_class(at: str, kind: type) -> Iterator[str]:
    yield from (f"{at} > (is a {base.__name__})" for base in kind.__mro__[:-1] if not is_ours(base))
    members = {name for base in filter(is_ours, kind.__mro__) for name in vars(base)}
    if dataclasses.is_dataclass(kind):
        members |= {field.name for field in dataclasses.fields(kind)}
    for name in members:
        if name == "__init__" or not name.startswith("_"):
            yield from of_value(f"{at} > {name}", getattr(kind, name, None))


def of_function(at: str, function: Callable[..., Any]) -> Iterator[str]:
    yield f"{at} > ({'async' if inspect.iscoroutinefunction(function) else 'not async'})"
    parameters = [one for one in inspect.signature(function).parameters.values() if one.name != "self"]
    for position, one in enumerate(parameters, start=1):
        if one.kind in (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD):
            yield f"{at} > (takes {one.kind.description} arguments)"
            continue
        yield f"{at} > {one.name}"
        if one.kind != Parameter.KEYWORD_ONLY:
            yield f"{at} > {one.name} > (at position {position})"
        if one.kind != Parameter.POSITIONAL_ONLY:
            yield f"{at} > {one.name} > (by name)"
        if one.default is Parameter.empty:
            yield f"{at} > {one.name} > (required)"
        elif isinstance(one.default, bool | int | float | str):
            yield f"{at} > {one.name} > (by default {one.default!r})"


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    sys.dont_write_bytecode = True
    sys.path.insert(0, sys.argv[1])
    print(*sorted(set(of_project(Path(sys.argv[1])))), sep="\n")
