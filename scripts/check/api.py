#!/usr/bin/env python3
"""Compares the public interface of the crates with lists of what releases promised.

    api.py FOLDER RELEASE.api.gz...    prints what is gone or another, and fails if anything is
    api.py FOLDER                      prints today's list

FOLDER has what scripts/check/rustdoc-json.sh wrote of each crate. A line of a list is a promise: a kind, the name of an item, and
its signature or a set. Whatever is added breaks none, but for three sets: the fields of a struct that others build, the
variants of an enum that others match, and what implementations of a trait must have.

An item may move and be renamed, as long as its old path still leads to it: by `pub use` or by a type alias. Whether types
are UnwindSafe, and the values of constants, are not compared.

A list leaves out every `#[doc(hidden)]` path, because those are not promised. Rustdoc still runs with
`--document-hidden-items`, or it would lose each visible item that is defined in a hidden module.

cargo-semver-checks cannot replace this script, because it ignores the types of arguments.

Hide a struct or an enum at its `pub use`, because rustdoc leaves out the auto traits of a type that is hidden itself.
"""

import gzip
import json
import re
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]
# A crate and an id in it. For an item of another crate: an empty string and its name.
Key = tuple[str, str]

# Sets that may grow, and sets that may shrink.
KEEPS = {"paths", "impls"}
GAINS_NOTHING = {
    "built-with": "a struct that others build has a new field",
    "matched-by": "an enum that others match has a new variant",
    "implemented-by": "a trait that others implement requires more",
}
# The workspace also has tests/support, which no release offers.
PUBLISHED = ("postrider", "postrider_actors")
HIDDEN = {"other": "#[doc(hidden)]"}
PATH = re.compile(r"\w+(?:::\w+)+")
AUTO_TRAITS = {"Send", "Sync", "Unpin"}
# derive(PartialEq) adds these traits for the compiler.
OF_THE_COMPILER = {"StructuralPartialEq", "StructuralEq"}


def inner(item: Json) -> tuple[str, Any]:
    """The kind of an item, and the data that only this kind has."""
    return next(iter(item["inner"].items()))


def joined(parts: Iterable[str]) -> str:
    return ", ".join(parts)


class Crate:
    """The interface of one crate, as rustdoc wrote it."""

    def __init__(self, file: Path) -> None:
        document = json.loads(file.read_text())
        self.root = str(document["root"])
        self.index: dict[str, Json] = document["index"]
        self.paths: dict[str, Json] = document["paths"]
        self.name: str = self.index[self.root]["name"]
        self.defined = {
            (path["kind"], *path["path"]): id for id, path in self.paths.items() if path["path"][0] == self.name
        }


class Interface:
    """Every item that users of the crates can name."""

    def __init__(self, folder: Path) -> None:
        crates = [Crate(file) for file in sorted(folder.glob("*.json")) if file.stem in PUBLISHED]
        if not crates:
            sys.exit(f"no interface in {folder}: run make api")
        self.crates = {crate.name: crate for crate in crates}
        self.paths: dict[Key, set[str]] = {}
        self.hidden: set[str] = set()
        self.omits_hidden = False
        for crate in crates:
            self._walk((crate.name, crate.root), crate.name, ())

    def item(self, key: Key) -> Json:
        return self.crates[key[0]].index[key[1]]

    def resolve(self, crate: str, id: int) -> Key:
        """The item that an id of a crate refers to, in the crate that defines it."""
        path = self.crates[crate].paths.get(str(id))
        if path is None:
            return crate, str(id)
        home, *_, last = path["path"][0], path["path"][-1]
        if home not in self.crates:
            return "", f"{home}::{last}"
        return home, self.crates[home].defined[(path["kind"], *path["path"])]

    def _walk(self, module: Key, path: str, within: tuple[Key, ...], is_hidden: bool = False) -> None:
        if module in within:
            return
        crate = module[0]
        for id in inner(self.item(module))[1]["items"]:
            item = self.crates[crate].index.get(str(id))
            if item is None:
                continue
            kind, what = inner(item)
            hides = is_hidden or HIDDEN in item["attrs"]
            if kind != "use":
                self._add((crate, str(id)), f"{path}::{item['name']}", (*within, module), hides)
            elif what["is_glob"]:
                self._walk(self.resolve(crate, what["id"]), path, (*within, module), hides)
            elif what["id"] is not None:
                self._add(self.resolve(crate, what["id"]), f"{path}::{what['name']}", (*within, module), hides)

    def _add(self, key: Key, path: str, within: tuple[Key, ...], is_hidden: bool) -> None:
        if is_hidden or (key[0] and HIDDEN in self.item(key)["attrs"]):
            self.hidden.add(path)
        if not key[0]:
            self.paths.setdefault(key, set()).add(path)
            return
        kind, what = inner(self.item(key))
        if kind == "module":
            self._walk(key, path, within, path in self.hidden)
            return
        target = what["type"].get("resolved_path") if kind == "type_alias" else None
        if target and not target["args"] and (meant := self.resolve(key[0], target["id"]))[0]:
            key = meant
        self.paths.setdefault(key, set()).add(path)


class Promises:
    """An interface as lines. `names` maps each path of an earlier list to the item's name there."""

    def __init__(self, interface: Interface, names: dict[str, str]) -> None:
        self.interface = interface
        self.names = names
        self.lines: list[str] = []
        self.impls: dict[str, set[str]] = {}
        self.crate = ""
        # Generic parameters are numbered, because their names are not part of the interface.
        self.generics: dict[str, str] = {}
        for key in interface.paths:
            self._item(key)
        for crate in interface.crates.values():
            self._trait_impls(crate)
        self.lines.extend(self._set("impls", name, traits) for name, traits in self.impls.items())
        self.lines.sort()

    @staticmethod
    def _set(kind: str, name: str, members: Iterable[str]) -> str:
        return f"{kind} {name} {' | '.join(sorted(members))}"

    def name(self, key: Key) -> str:
        paths = self.interface.paths.get(key, set())
        known = sorted(self.names[path] for path in paths if path in self.names)
        if known:
            return known[0]
        if paths and key[0]:
            return min(paths, key=lambda path: (path.count("::"), len(path), path))
        if not key[0]:
            return key[1]
        # With hidden items, rustdoc also writes implementations for private types, but not the types.
        return f"{key[0]}::(private)::{self.interface.crates[key[0]].index.get(key[1], {}).get('name')}"

    def _item(self, key: Key) -> None:
        name, paths = self.name(key), self.interface.paths[key]
        self.lines.append(self._set("paths", name, paths))
        if not key[0]:
            return
        self.crate = key[0]
        item = self.interface.item(key)
        kind, what = inner(item)
        if kind in ("struct", "union", "enum", "trait"):
            with self.numbering(what["generics"]) as generics:
                getattr(self, f"_{kind}")(name, item, what, generics)
                self._methods(name, what.get("impls", []))
        elif kind == "function":
            self.lines.append(f"fn {name} {self.function(what)}")
        elif kind in ("constant", "static", "type_alias"):
            self.lines.append(f"{kind} {name} {self.type(what['type'])}")
        else:
            self.lines.append(f"{kind} {name} ")

    def _items(self, ids: Iterable[int | None]) -> Iterator[Json]:
        index = self.interface.crates[self.crate].index
        return (index[str(id)] for id in ids if id is not None and str(id) in index)

    def _name_within(self, owner: str, item: Json) -> str:
        """The name of a method, field or variant. Notes it if it is hidden."""
        name = f"{owner}::{item['name']}"
        if HIDDEN in item["attrs"]:
            self.interface.hidden.add(name)
        return name

    def _struct(self, name: str, item: Json, what: Json, generics: str) -> None:
        kind = what["kind"]
        shape, of_shape = ("unit", {}) if kind == "unit" else next(iter(kind.items()))
        ids = of_shape if shape == "tuple" else of_shape.get("fields", [])
        fields = list(self._items(ids))
        self.lines.append(f"struct {name} {generics}")
        self._fields(name, fields)
        hidden = len(fields) < len(ids) or (shape == "plain" and of_shape["has_stripped_fields"])
        if not hidden and "non_exhaustive" not in item["attrs"]:
            self.lines.append(self._set("built-with", name, [shape, *(field["name"] for field in fields)]))

    _union = _struct

    def _fields(self, name: str, fields: Iterable[Json]) -> None:
        self.lines.extend(f"field {self._name_within(name, field)} {self.type(inner(field)[1])}" for field in fields)

    def _enum(self, name: str, item: Json, what: Json, generics: str) -> None:
        self.lines.append(f"enum {name} {generics}")
        variants = list(self._items(what["variants"]))
        for variant in variants:
            path, kind = self._name_within(name, variant), inner(variant)[1]["kind"]
            shape, of_shape = (kind, {}) if kind == "plain" else next(iter(kind.items()))
            fields = list(self._items(of_shape if shape == "tuple" else of_shape.get("fields", [])))
            self.lines.append(f"variant {path} {shape}")
            self._fields(path, fields)
            if "non_exhaustive" not in variant["attrs"]:
                self.lines.append(self._set("built-with", path, [shape, *(field["name"] for field in fields)]))
        if "non_exhaustive" not in item["attrs"]:
            self.lines.append(self._set("matched-by", name, (variant["name"] for variant in variants)))

    def _trait(self, name: str, _: Json, what: Json, generics: str) -> None:
        object_safe = "dyn " if what["is_dyn_compatible"] else ""
        unsafe = "unsafe " if what["is_unsafe"] else ""
        self.lines.append(f"trait {name} {unsafe}{object_safe}{generics}: {self.bounds(what['bounds'])}")
        items = list(self._items(what["items"]))
        for item in items:
            self._member(name, item)
        required = (item["name"] for item in items if not self._has_default(item))
        self.lines.append(self._set("implemented-by", name, required))

    @staticmethod
    def _has_default(item: Json) -> bool:
        kind, what = inner(item)
        if kind == "function":
            return what["has_body"]
        return what["value" if kind == "assoc_const" else "type"] is not None

    def _member(self, owner: str, item: Json) -> None:
        kind, what = inner(item)
        name = self._name_within(owner, item)
        if kind == "function":
            self.lines.append(f"fn {name} {self.function(what)}")
        elif kind == "assoc_const":
            self.lines.append(f"constant {name} {self.type(what['type'])}")
        else:
            with self.numbering(what["generics"]) as generics:
                self.lines.append(f"type {name} {generics}: {self.bounds(what['bounds'])}")

    def _methods(self, name: str, impls: Iterable[int]) -> None:
        for impl in self._items(impls):
            what = inner(impl)[1]
            if what["trait"] is None:
                with self.numbering(what["generics"]):
                    for item in self._items(what["items"]):
                        self._member(name, item)

    def _trait_impls(self, crate: Crate) -> None:
        self.crate = crate.name
        for item in crate.index.values():
            kind, what = inner(item)
            if kind != "impl" or what["trait"] is None or what["blanket_impl"] or what["is_negative"]:
                continue
            trait = what["trait"]["path"].rsplit("::", 1)[-1]
            if trait in OF_THE_COMPILER or (what["is_synthetic"] and trait not in AUTO_TRAITS):
                continue
            with self.numbering(what["generics"]) as generics:
                implemented, of = self.path(what["trait"]) + generics, self.type(what["for"])
            is_hidden = self.interface.omits_hidden and (
                HIDDEN in item["attrs"] or not self.interface.hidden.isdisjoint(PATH.findall(f"{implemented} {of}"))
            )
            if "(private)" not in implemented + of and not is_hidden:
                self.impls.setdefault(of.replace(" ", "_"), set()).add(implemented)

    def numbering(self, generics: Json) -> "Numbering":
        return Numbering(self, generics)

    def function(self, what: Json) -> str:
        header, signature = what["header"], what["sig"]
        with self.numbering(what["generics"]) as generics:
            words = [word for word in ("const", "unsafe", "async") if header[f"is_{word}"]]
            words += [] if header["abi"] == "Rust" else [json.dumps(header["abi"])]
            inputs = joined(self.type(type) for _, type in signature["inputs"])
            output = self.type(signature["output"]) if signature["output"] else "()"
            return f"{' '.join([*words, 'fn'])}({inputs}) -> {output}{generics}"

    def bounds(self, bounds: Iterable[Json]) -> str:
        return " + ".join(sorted(self.bound(bound) for bound in bounds))

    def bound(self, bound: Json) -> str:
        kind, what = next(iter(bound.items()))
        if kind != "trait_bound":
            return self.lifetime(what) if kind == "outlives" else "use<..>"
        modifier = {"none": "", "maybe": "?", "maybe_const": "~const "}[what["modifier"]]
        with self.numbering({"params": what["generic_params"], "where_predicates": []}):
            return modifier + self.path(what["trait"])

    def lifetime(self, name: str | None) -> str:
        return self.generics.get(name, name) if name else ""

    def path(self, path: Json) -> str:
        name = self.name(self.interface.resolve(self.crate, path["id"]))
        return name + self.arguments(path["args"])

    def arguments(self, arguments: Json | None) -> str:
        if not arguments:
            return ""
        kind, what = next(iter(arguments.items())) if isinstance(arguments, dict) else (arguments, {})
        if kind == "parenthesized":
            output = self.type(what["output"]) if what["output"] else "()"
            return f"({joined(map(self.type, what['inputs']))}) -> {output}"
        if kind != "angle_bracketed":
            return "(..)"
        # An omitted lifetime and '_ mean the same.
        shown = [self.argument(argument) for argument in what["args"] if argument != {"lifetime": "'_"}]
        for constraint in what["constraints"]:
            binding, of = next(iter(constraint["binding"].items()))
            value = f" = {self.term(of)}" if binding == "equality" else f": {self.bounds(of)}"
            shown.append(constraint["name"] + self.arguments(constraint["args"]) + value)
        return f"<{joined(shown)}>" if shown else ""

    def argument(self, argument: Json | str) -> str:
        if isinstance(argument, str):
            return "_"
        kind, what = next(iter(argument.items()))
        return {"type": self.type, "lifetime": self.lifetime, "const": lambda const: const["expr"]}[kind](what)

    def term(self, term: Json) -> str:
        return self.type(term["type"]) if "type" in term else term["constant"]["expr"]

    def type(self, type: Json | str) -> str:
        if isinstance(type, str):
            return "_"
        kind, what = next(iter(type.items()))
        match kind:
            case "resolved_path":
                return self.path(what)
            case "generic":
                return self.generics.get(what, what)
            case "primitive":
                return what
            case "tuple":
                return f"({joined(map(self.type, what))})"
            case "slice":
                return f"[{self.type(what)}]"
            case "array":
                return f"[{self.type(what['type'])}; {what['len']}]"
            case "borrowed_ref":
                lifetime = self.lifetime(what["lifetime"]).replace("'_", "")
                return f"&{lifetime}{' ' if lifetime else ''}{'mut ' if what['is_mutable'] else ''}{self.type(what['type'])}"
            case "raw_pointer":
                return f"*{'mut' if what['is_mutable'] else 'const'} {self.type(what['type'])}"
            case "impl_trait":
                return f"impl {self.bounds(what)}"
            case "dyn_trait":
                traits = sorted(self.path(one["trait"]) for one in what["traits"])
                lifetime = [self.lifetime(what["lifetime"])] if what["lifetime"] else []
                return f"(dyn {' + '.join(traits + lifetime)})"
            case "function_pointer":
                with self.numbering({"params": what["generic_params"], "where_predicates": []}):
                    inputs = joined(self.type(type) for _, type in what["sig"]["inputs"])
                    output = what["sig"]["output"]
                    return f"fn({inputs}) -> {self.type(output) if output else '()'}"
            case "qualified_path":
                trait = self.path(what["trait"]) if what["trait"] else "_"
                return f"<{self.type(what['self_type'])} as {trait}>::{what['name']}{self.arguments(what['args'])}"
        sys.exit(f"rustdoc wrote a type that scripts/check/api.py does not know: {kind}")


class Numbering:
    """Numbers generic parameters while they are in scope, and returns their bounds as a `where` clause."""

    def __init__(self, promises: Promises, generics: Json) -> None:
        self.promises, self.declared, self.before = promises, generics, promises.generics

    def __enter__(self) -> str:
        named = dict(self.before)
        # rustdoc adds a parameter for each `impl Trait` argument. Skip it, because the argument's type shows it.
        params = [
            param for param in self.declared["params"] if not param["kind"].get("type", {}).get("is_synthetic", False)
        ]
        for param in params:
            lifetime = "'" if "lifetime" in param["kind"] else "T"
            named[param["name"]] = f"{lifetime}{len(named)}"
        self.promises.generics = named
        return self._where(params)

    def __exit__(self, *_: object) -> None:
        self.promises.generics = self.before

    def _where(self, params: list[Json]) -> str:
        promises, bounds = self.promises, []
        for param in params:
            name, (kind, what) = promises.generics[param["name"]], next(iter(param["kind"].items()))
            of = {
                "lifetime": lambda what: sorted(map(promises.lifetime, what["outlives"])),
                "type": lambda what: [promises.bound(bound) for bound in what["bounds"]],
                "const": lambda what: [promises.type(what["type"])],
            }[kind](what)
            bounds += [f"{name}: {one}" for one in of] or [name]
        for predicate in self.declared["where_predicates"]:
            kind, what = next(iter(predicate.items()))
            if kind == "bound_predicate":
                with promises.numbering({"params": what["generic_params"], "where_predicates": []}):
                    of = promises.type(what["type"])
                    bounds += [f"{of}: {promises.bound(bound)}" for bound in what["bounds"]]
            elif kind == "lifetime_predicate":
                name = promises.lifetime(what["lifetime"])
                bounds += [f"{name}: {promises.lifetime(one)}" for one in what["outlives"]]
            else:
                bounds.append(f"{promises.type(what['lhs'])} = {promises.term(what['rhs'])}")
        # Drop the plain name of a parameter that is also listed with bounds.
        bounds = [one for one in bounds if not any(other.startswith(f"{one}: ") for other in bounds)]
        return f" where {joined(sorted(set(bounds)))}" if bounds else ""


def split(line: str) -> tuple[str, str, str]:
    kind, name, rest = (*line.rstrip("\n").split(" ", 2), "", "")[:3]
    return kind, name, rest


def members(rest: str) -> set[str]:
    return {member for member in rest.split(" | ") if member}


def owners(name: str) -> set[str]:
    """The item without its generic parameters, and every item that contains it."""
    parts = name.split("<", 1)[0].split("::")
    return {"::".join(parts[:length]) for length in range(1, len(parts) + 1)}


def breaks(old: list[str], interface: Interface) -> list[str]:
    """The changes that break code written against the old lines, in words."""
    promised = [split(line) for line in old]
    missing = {name.split("::")[0] for kind, name, _ in promised if kind == "fn"} - interface.crates.keys()
    if missing:
        sys.exit(f"rustdoc wrote nothing of {joined(sorted(missing))}")
    names = {path: name for kind, name, rest in promised if kind == "paths" for path in members(rest)}
    now = {(kind, name): rest for kind, name, rest in map(split, Promises(interface, names).lines)}
    found, gone = [], set()
    for kind, name, rest in promised:
        if kind != "paths":
            continue
        lost = members(rest) - members(now.get((kind, name), ""))
        found += [f"{path} is gone" for path in sorted(lost)]
        if (kind, name) not in now:
            gone.add(name)
    for kind, name, rest in promised:
        if kind == "paths" or not gone.isdisjoint(owners(name)):
            continue
        is_now = now.get((kind, name))
        if kind == "impls":
            lost = members(rest) - members(is_now or "")
            found += [f"{name.replace('_', ' ') if ' ' in name else name} no longer implements {one}" for one in sorted(lost)]
        elif kind in GAINS_NOTHING:
            if is_now is None:
                if ("variant", name) in now or any((kind, name) in now for kind in ("struct", "enum", "trait")):
                    found.append(f"{name} has private fields or is #[non_exhaustive] now")
            else:
                found += [f"{name}: {GAINS_NOTHING[kind]}, {one}" for one in sorted(members(is_now) - members(rest))]
        elif is_now is None:
            found.append(f"{kind} {name} is gone")
            gone.add(name)
        elif is_now != rest:
            found.append(f"{kind} {name} is another\n    was: {rest}\n    is:  {is_now}")
    return found


def offered(interface: Interface) -> list[str]:
    """The promises that a release of this interface would make."""
    interface.omits_hidden = True
    interface.paths = {key: paths - interface.hidden or paths for key, paths in interface.paths.items()}
    return [line for line in Promises(interface, {}).lines if interface.hidden.isdisjoint(owners(split(line)[1]))]


def main(folder: str, *arguments: str) -> None:
    interface = Interface(Path(folder))
    if not arguments:
        print(*offered(interface), sep="\n")
        return
    broken = False
    for file in map(Path, arguments):
        lines = gzip.decompress(file.read_bytes()).decode().splitlines()
        found = breaks(lines, interface)
        broken |= bool(found)
        print(f"{file.name.removesuffix('.api.gz')}: {len(lines)} promises, {len(found)} broken", *found, sep="\n  ")
    sys.exit(broken)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
