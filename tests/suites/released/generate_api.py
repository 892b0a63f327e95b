#!/usr/bin/env python3
"""Writes Rust code that compiles only while the public API of a release is intact.

Usage: generate_api.py RUSTDOC_JSON_FOLDER SAME_WITH_HIDDEN_ITEMS OUTPUT_FOLDER (see README.md)

The code uses every item as a caller would, so additions and generalisations pass. An item whose signature mentions a
type without a public path is checked as far as it can be named. Checks that an earlier release's files have, in or below
the output folder's parent, are left out.
"""

import json
import re
import sys
from collections import Counter
from pathlib import Path
from typing import Any

CRATES = ["broker_core", "reports", "sim"]
# The core is locked as 0.7.0 had it. It is read only to name its types in the others' signatures.
WRITTEN = ["reports", "sim"]
PRELUDE = """AsRef Box Clone Copy Default DoubleEndedIterator Eq ExactSizeIterator Extend Fn FnMut FnOnce From FromIterator Future
Into IntoIterator Iterator Option Ord PartialEq PartialOrd Result Send Sized String Sync TryFrom Vec""".split()
# Dependencies of the test crate, by the crate that defines their items.
DEPENDENCIES = {"bytes": "bytes", "serde": "serde", "serde_core": "serde", "serde_json": "serde_json"}
# Traits that nobody names, or that follow from how a type is laid out.
IGNORED_TRAITS = {"Drop", "Freeze", "RefUnwindSafe", "StructuralPartialEq", "TrivialClone", "Unpin", "UnsafeUnpin", "UnwindSafe"}
# Users write a scenario as text, and the struct gains a field with each new key.
PARSED = {"Scenario"}
TYPES = {"struct", "enum", "trait", "type_alias"}

Json = dict[str, Any]
Key = tuple[tuple[str, ...], str]


class Unnameable(Exception):
    """A type has no path that the test crate could write."""


def split(tagged: str | Json) -> tuple[str, Any]:
    """Rustdoc writes an enum as its variant's name, or as a map with one entry."""
    return (tagged, None) if isinstance(tagged, str) else next(iter(tagged.items()))


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""


def tupled(parts):
    return f"({parts[0]},)" if len(parts) == 1 else f"({', '.join(parts)})"


class Crate:
    def __init__(self, file: Path) -> None:
        self.json = json.loads(file.read_text())

    def item(self, id: int) -> Any:
        return self.json["index"].get(str(id))

    def key(self, id: int) -> Any:
        """Identifies an item across crates: where it is defined, and its kind."""
        summary = self.json["paths"].get(str(id))
        return summary and (tuple(summary["path"]), summary["kind"])

    def walk(self, module, path, defined):
        """Yields every public path below a module, with the crate that defines the item and its id there."""
        for id in self.item(module)["inner"]["module"]["items"]:
            item = self.item(id)
            kind, inner = split(item["inner"])
            if item["visibility"] != "public":
                continue
            crate, name = self, item["name"]
            if kind == "use":
                name = inner["name"]
                crate, id = defined.get(self.key(inner["id"]), (self, inner["id"]))
                if inner["is_glob"]:
                    yield from crate.walk(id, path, defined)
                    continue
            yield f"{path}::{name}", crate, id
            if crate.item(id) and "module" in crate.item(id)["inner"]:
                yield from crate.walk(id, f"{path}::{name}", defined)


def literal_fields(folder: Path) -> dict[Key, list[str]]:
    """The fields of each struct that has no private ones. A literal needs the hidden fields too."""
    structs = {}
    for crate in map(Crate, folder.glob("*.json")):
        for item in crate.json["index"].values():
            if "struct" not in item["inner"] or "non_exhaustive" in item["attrs"]:
                continue
            kind, shape = split(item["inner"]["struct"]["kind"])
            ids = shape["fields"] if kind == "plain" else shape or []
            if None not in ids and not (kind == "plain" and shape["has_stripped_fields"]):
                structs[crate.key(item["id"])] = [crate.item(id)["name"] for id in ids]
    return structs


class Writer:
    """Writes the file for one crate."""

    def __init__(self, public, locked, literals):
        self.crate: Crate
        self.public, self.locked, self.literals = public, locked, literals
        names = Counter(path[-1] for path, kind in public if kind in TYPES)
        self.unique = {name for name, count in names.items() if count == 1 and name not in PRELUDE}
        self.imports = set()
        # What `Self` and an elided lifetime stand for.
        self.own, self.elided = "Self", None

    def name(self, id: int) -> str:
        key = self.crate.key(id)
        if key in self.public:
            path = self.public[key]
            short = path.split("::")[-1]
            if key[1] not in TYPES or short not in self.unique:
                return path
            self.imports.add(path)
            return short
        path = key[0] if key else ("",)
        if path[0] in ("std", "core", "alloc"):
            if path[-1] in PRELUDE and path[1] not in ("fmt", "io"):
                return path[-1]
            return "::".join(["std", *path[1 : 3 if path[2] == "atomic" else 2], path[-1]])
        if path[0] in DEPENDENCIES:
            module = "de::" if path[-1] == "DeserializeOwned" else ""
            return f"{DEPENDENCIES[path[0]]}::{module}{path[-1]}"
        raise Unnameable

    def lifetime(self, name):
        if self.elided == "'static" or (self.elided and name in (None, "'_")):
            return self.elided
        return name

    def path(self, path):
        return self.name(path["id"]) + self.arguments(path["args"])

    def arguments(self, args):
        if not args:
            return ""
        kind, inner = split(args)
        if kind == "parenthesized":
            return self.callable(inner["inputs"], inner["output"])
        parts = []
        for kind, argument in map(split, inner["args"]):
            write = {"lifetime": self.lifetime, "type": self.type, "const": lambda constant: constant["expr"]}
            parts.append(write[kind](argument))
        for constraint in inner["constraints"]:
            parts.append(f"{constraint['name']} = {self.type(constraint['binding']['equality']['type'])}")
        return angled(parts)

    def callable(self, inputs, output):
        outer, self.elided = self.elided, None
        try:
            return f"({', '.join(map(self.type, inputs))})" + (f" -> {self.type(output)}" if output else "")
        finally:
            self.elided = outer

    def binder(self, params):
        return f"for{angled([param['name'] for param in params])} " if params else ""

    def bounds(self, bounds):
        parts = []
        for kind, inner in map(split, bounds):
            if kind == "trait_bound":
                maybe = "?" if inner["modifier"] == "maybe" else ""
                parts.append(self.binder(inner["generic_params"]) + maybe + self.path(inner["trait"]))
            elif kind == "outlives":
                parts.append(self.lifetime(inner))
        return " + ".join(parts)

    def type(self, type: Json) -> str:
        kind, inner = split(type)
        if kind == "resolved_path":
            return self.path(inner)
        if kind in ("generic", "primitive"):
            return {"Self": self.own, "never": "!"}.get(inner, inner)
        if kind == "tuple":
            return tupled([self.type(part) for part in inner])
        if kind == "slice":
            return f"[{self.type(inner)}]"
        if kind == "array":
            return f"[{self.type(inner['type'])}; {inner['len']}]"
        if kind == "borrowed_ref":
            lifetime, target = self.lifetime(inner["lifetime"]), self.type(inner["type"])
            target = f"({target})" if target.startswith(("dyn ", "impl ")) and "+" in target else target
            return "&" + (f"{lifetime} " if lifetime else "") + ("mut " if inner["is_mutable"] else "") + target
        if kind == "impl_trait":
            return f"impl {self.bounds(inner)}"
        if kind == "dyn_trait":
            traits = [self.binder(one["generic_params"]) + self.path(one["trait"]) for one in inner["traits"]]
            return "dyn " + " + ".join(traits + ([self.lifetime(inner["lifetime"])] if inner["lifetime"] else []))
        if kind == "function_pointer":
            inputs = [type for _, type in inner["sig"]["inputs"]]
            return self.binder(inner["generic_params"]) + "fn" + self.callable(inputs, inner["sig"]["output"])
        if kind == "qualified_path":
            return f"{self.type(inner['self_type'])}::{inner['name']}"
        raise Unnameable

    def generics(self, *all: Json) -> tuple[list[str], list[str], str]:
        """The parameters, the names of those that are no lifetimes, and the where clause."""
        lifetimes, others, names, clauses = [], [], [], []
        for generics in all:
            for param in generics["params"]:
                name, (kind, inner) = param["name"], split(param["kind"])
                if kind == "lifetime":
                    lifetimes += [name] if name != "'_" else []
                elif not inner.get("is_synthetic"):
                    names.append(name)
                    others.append(f"const {name}: {self.type(inner['type'])}" if kind == "const" else name)
                    clauses += [f"{name}: {self.bounds(inner['bounds'])}"] if inner.get("bounds") else []
            for kind, inner in map(split, generics["where_predicates"]):
                if kind == "bound_predicate":
                    clauses.append(f"{self.type(inner['type'])}: {self.bounds(inner['bounds'])}")
        return lifetimes + others, names, f" where {', '.join(clauses)}" if clauses else ""

    def or_any(self, type):
        try:
            return self.type(type)
        except Unnameable:
            return "_"

    def function(self, name, callee, function, *outer):
        """A function with the released signature that calls the current one."""
        signature = function["sig"]
        try:
            params, _, where = self.generics(*outer, function["generics"])
            inputs = [self.type(type) for _, type in signature["inputs"]]
        except Unnameable:
            # A generic function cannot be named without its arguments.
            if self.generics(function["generics"])[1] or any("impl_trait" in type for _, type in signature["inputs"]):
                return ""
            return f"fn {name}{angled(self.generics(*outer)[0])}() {{ let _ = {callee}; }}"
        if inputs and signature["inputs"][0][0] == "self" and inputs[0].startswith("&") and inputs[0][1] != "'":
            inputs[0], self.elided = f"&'this {inputs[0][1:]}", "'this"
            params.insert(0, "'this")
        output = self.or_any(signature["output"]) if signature["output"] else "()"
        self.elided = None
        header, names = function["header"], "abcdefghijklmnop"[: len(inputs)]
        own = self.generics(function["generics"])[1]
        call = f"{callee}{'::' + angled(own) if own else ''}({', '.join(names)}){'.await' * header['is_async']}"
        keywords = "const " * (header["is_const"] and output != "_") + "async " * header["is_async"]
        arguments = ", ".join(f"{name}: {type}" for name, type in zip(names, inputs))
        result = f" -> {output}" if output not in ("_", "()") else ""
        return f"{keywords}fn {name}{angled(params)}({arguments}){result}{where} {{ {call}{';' * (not result)} }}"

    def constant(self, name, path, type):
        """An array is checked as a slice, because a table may grow."""
        self.elided = "'static"
        type = f"[{self.or_any(type['array']['type'])}]" if "array" in type else self.or_any(type)
        self.elided = None
        return f"fn {name}() {{ let _: &{type} = &{path}; }}"

    def fields(self, shape):
        """The public fields of a struct or a variant, each with its name and type."""
        kind, inner = split(shape)
        ids = [] if inner is None else inner if kind == "tuple" else inner["fields"]
        fields = [self.crate.item(id) for id in ids if id is not None]
        public = [field for field in fields if field["visibility"] in ("public", "default")]
        return [(field["name"], self.or_any(field["inner"]["struct_field"])) for field in public]

    def arm(self, path, shape):
        """A match arm that binds the fields of a variant and checks their types."""
        kind, fields = split(shape)[0], self.fields(shape)
        names = [f"_{name}" if kind == "tuple" else name for name, _ in fields]
        pattern = {"plain": "", "tuple": f"({', '.join(names)})", "struct": f" {{ {', '.join(names + ['..'])} }}"}[kind]
        checks = "".join(f" let _: &{type} = {name};" for name, (_, type) in zip(names, fields))
        return f"{path}{pattern} => {{{checks + ' ' * bool(checks)}}}"

    def data(self, name, kind, inner):
        """The fields or variants of a type, its methods and constants, and the traits that it implements."""
        params, _, where = self.generics(inner["generics"])
        self.own = name + angled([param["name"] for param in inner["generics"]["params"]])
        if kind == "struct":
            body = [f"let _: {type} = value.{field};" for field, type in self.fields(inner["kind"])]
        else:
            variants = map(self.crate.item, inner["variants"])
            arms = [self.arm(f"{name}::{one['name']}", one["inner"]["variant"]["kind"]) for one in variants]
            body = ["match &value {", *(f"    {arm}" for arm in arms + ["_ => {}"]), "}"]
        if body:
            yield f"fn _shape{angled(params)}(value: {self.own}){where} {{"
            yield from (f"    {line}" for line in body)
            yield "}"
        traits, seen = {}, Counter()
        for block in (self.crate.item(id)["inner"]["impl"] for id in inner["impls"]):
            if block["trait"] is None:
                yield from self.members(block, seen)
            elif not (block["blanket_impl"] or block["is_negative"] or block["trait"]["path"] in IGNORED_TRAITS):
                self.implemented(block, traits)
        if traits:
            clauses = [f"{type}: {' + '.join(sorted(names))}" for type, names in sorted(traits.items())]
            yield f"fn _traits() where {', '.join(clauses)} {{}}"

    def literal(self, id: int) -> list[str]:
        """A struct that has neither a constructor nor a default can only be built by a literal, so it cannot grow."""
        item = self.crate.item(id)
        struct, fields = item["inner"].get("struct"), self.literals.get(self.crate.key(id))
        if fields is None or item["name"] in PARSED:
            return []
        name = self.name(id)
        for block in (self.crate.item(impl)["inner"]["impl"] for impl in struct["impls"]):
            if block["trait"]:
                if block["trait"]["path"] == "Default":
                    return []
            elif any(self.is_constructor(self.crate.item(member), name) for member in block["items"]):
                return []
        params, _, where = self.generics(struct["generics"])
        own = name + angled([param["name"] for param in struct["generics"]["params"]])
        values = ", ".join(f"{field}: value.{field}" for field in fields)
        return [f"fn _literal{angled(params)}(value: {own}){where} {{ {name} {{ {values} }}; }}"]

    def is_constructor(self, member: Json, owner: str) -> bool:
        """Whether a function makes a value from arguments that a user can supply without having one.

        One that can fail does not count: it loads or parses a value that something else has built.
        """
        signature = member["inner"].get("function", {}).get("sig")
        if not signature or not signature["output"]:
            return False
        try:
            output, *inputs = map(self.type, [signature["output"], *(type for _, type in signature["inputs"])])
        except Unnameable:
            return False
        return output.split("<")[0] == owner and owner not in re.findall(r"[\w:]+", " ".join(inputs))

    def members(self, block, seen):
        self.own = self.type(block["for"])
        owner = f"<{self.own}>" if "<" in self.own else self.own
        for item in map(self.crate.item, block["items"]):
            kind, inner = split(item["inner"])
            if item["visibility"] != "public":
                continue
            name, path = item["name"] + "_" * seen[item["name"]], f"{owner}::{item['name']}"
            seen[item["name"]] += 1
            if kind == "function":
                yield self.function(name, path, inner, block["generics"])
            else:
                yield self.constant(name, f"{self.name(block['for']['resolved_path']['id'])}::{item['name']}", inner["type"])

    def implemented(self, block, traits):
        """The compiler checks a where clause at once only if it has no parameters."""
        if all("lifetime" in param["kind"] for param in block["generics"]["params"]):
            self.elided = "'static"
            try:
                type, name = self.type(block["for"]), self.path(block["trait"])
                traits.setdefault(type, set()).add(name)
            except Unnameable:
                pass
            self.elided = None

    def trait(self, name, inner):
        """Two implementations: one of the required items, and one of all."""
        self.own = "Self"
        params, names, _ = self.generics(inner["generics"])
        name += angled(names)
        for implementor, is_full in (("Least", False), ("Most", True)):
            yield f"struct {implementor}<Inner>(Inner);"
            supertraits = f", Self: {self.bounds(inner['bounds'])}" if inner["bounds"] else ""
            yield f"impl{angled(params + ['Inner'])} {name} for {implementor}<Inner> where Inner: {name}{supertraits} {{"
            for item in map(self.crate.item, inner["items"]):
                kind, member = split(item["inner"])
                if kind == "assoc_type":
                    yield f"    type {item['name']} = Inner::{item['name']};"
                elif kind == "assoc_const" and (is_full or member["value"] is None):
                    yield f"    const {item['name']}: {self.type(member['type'])} = Inner::{item['name']};"
                elif kind == "function" and (is_full or not member["has_body"]):
                    own, _, where = self.generics(member["generics"])
                    inputs = [f"{'self' if of == 'self' else '_'}: {self.type(type)}" for of, type in member["sig"]["inputs"]]
                    output = f" -> {self.type(member['sig']['output'])}" if member["sig"]["output"] else ""
                    body = "async { loop {} }" if output.startswith(" -> impl Future") else "loop {}"
                    yield f"    fn {item['name']}{angled(own)}({', '.join(inputs)}){output}{where} {{ {body} }}"
            yield "}"
        if inner["is_dyn_compatible"] and not params and all("function" in self.crate.item(id)["inner"] for id in inner["items"]):
            yield f"fn _object(_: &dyn {name}) {{}}"

    def checks(self, path, id):
        item, name = self.crate.item(id), path.split("::")[-1]
        kind, inner = split(item["inner"])
        if kind == "function":
            return [self.function(name, path, inner)]
        if kind in ("constant", "static"):
            return [self.constant(name, path, inner["type"])]
        if kind in ("struct", "enum"):
            return list(self.data(self.name(id), kind, inner)) + self.literal(id)
        if kind == "trait":
            return list(self.trait(self.name(id), inner))
        if kind == "type_alias":
            params = self.generics(inner["generics"])[0]
            return [f"fn _alias{angled(params)}(value: {path}{angled(params)}) {{ let _: {self.or_any(inner['type'])} = value; }}"]
        return []

    def file(self, exports):
        modules, blocks = {}, []
        for path, self.crate, id in exports:
            module, name = path.rsplit("::", 1)
            modules.setdefault(module, []).append(name)
            if self.public.get(self.crate.key(id)) != path or not self.crate.item(id):
                continue
            try:
                lines = filter(None, self.checks(path, id))
            except Unnameable:
                print(f"only the path is checked: {path}", file=sys.stderr)
                continue
            # Each check begins with a line that is not indented. Those of a trait depend on each other.
            text = "".join(f"    {line}\n" for line in lines)
            checks = [text] if "trait" in self.crate.item(id)["inner"] else re.split(r"(?m)^(?=    [a-z])", text)
            lines = [line[4:] for check in checks if check.strip() not in self.locked for line in check.splitlines()]
            if len(lines) == 1:
                blocks.append(f"const _: () = {{ {lines[0]} }};")
            elif lines:
                blocks.append("const _: () = {\n" + "".join(f"    {line}\n" for line in lines) + "};")
        paths = [f"const _: () = {{ use {module}::{{{', '.join(dict.fromkeys(names))}}}; }};" for module, names in modules.items()]
        paths = [line for line in paths if line not in self.locked]
        words = set(re.findall(r"\w+", "".join(blocks)))
        imports = [f"use {path};" for path in sorted(self.imports) if path.split("::")[-1] in words]
        header = ["// Generated by generate_api.py. Do not edit: an error here means that a released API broke."]
        return "\n\n".join("\n".join(part) for part in (header, paths, imports, blocks)) + "\n"


def main():
    source, with_hidden, output = map(Path, sys.argv[1:])
    crates = {file.stem: Crate(file) for file in source.glob("*.json")}
    defined = {crate.key(id): (crate, id) for crate in crates.values() for id in crate.json["paths"] if crate.item(id)}
    exports = {
        name: sorted(crates[name].walk(crates[name].json["root"], name, defined), key=lambda export: export[0]) for name in CRATES
    }
    locked = "".join(file.read_text() for file in output.parent.rglob("*.rs") if file.parent != output)
    # The shortest public path of each item, in the first crate that exports it.
    public = {}
    for name in CRATES:
        for path, crate, id in sorted(exports[name], key=lambda export: export[0].count("::")):
            public.setdefault(crate.key(id), path)
    public.pop(None, None)
    literals = literal_fields(with_hidden)
    output.mkdir(parents=True, exist_ok=True)
    for name in WRITTEN:
        (output / f"{name}.rs").write_text(Writer(public, locked, literals).file(exports[name]))


if __name__ == "__main__":
    main()
