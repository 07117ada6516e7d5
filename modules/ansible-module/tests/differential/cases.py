"""Generates argument specs and inputs deterministically from a seed.

Most values are valid for their option, or nearly so. The rest come from a pool of edge cases.
"""

from __future__ import annotations

import random
from typing import Any

KINDS = ["str", "int", "float", "bool", "list", "dict", "raw"]
NAMES = [
    "name",
    "state",
    "size",
    "mode",
    "peers",
    "address",
    "count",
    "token",
    "label",
    "path",
    "flag",
    "extra",
]

BOOL_WORDS = [
    "yes",
    "no",
    "on",
    "off",
    "true",
    "false",
    "True",
    "FALSE",
    "y",
    "N",
    "t",
    "f",
    "1",
    "0",
    " yes ",
    "\tno\n",
]
STRINGS = [
    "", " ", "a", "hello", "a,b", "a,b,,c", "x=1", "k1=v1 k2=v2", "k1=v1, k2=v2", "k='a b' j=2", 'k="a,b"', "k=a\\ b",
    "a=b=c", "=", "a b=c", "a=1 b", "{}", "{", '{"a": 1}', '{"a": [1, 2, {"b": null}]}', "{'a': 1, 'b': [1, 2]}",
    "{'a': True, 'b': None}", "{'a': (1, 2)}", "{'a': 'x' 'y'}", "{'a': r'\\n', 'b': '\\x41\\n\\101'}", "{1: 2}",
    "{'a', 'b'}", "{'a': -1.5e3, 'b': 0x1f, 'c': 1_000}", "{'a': b'x'}", "{'a': 1j}", "{'a': 1,}", "{,}", "{'a': 01}",
    "{'a': '''x\ny'''}", "{'a': [(1), (1,), ()]}", "{'a': {}}x", "{ 'a' : 1 } # c", "{'a': foo}", '{"a": NaN}',
    "{'a': +1, 'b': - 1}", "{'a': u'x'}", "{None: 1, True: 2}", "{'a': \"it's\"}", "{'a': 1 + 2}", "{'a': .5, 'b': 5.}",
    "1", "-1", "+1", " 7 ", "7.0", "7.5", "1e3", "1E+2", "1e-2", "1000e-2", "1_000", "_1", "1__0", "0x10", "010", "-0", "--1",
    ".5", "5.", ".", "e5", "1e", "1e400", "1e-400", "inf", "-Infinity", "nan", "NaN", "12345678901234567890", "9223372036854775807",
    "18446744073709551616", "-9223372036854775809", "\u0663", "1 2", "0.1", "1e16", "100000000000000000000.0", "\u20071",
    "True", "False", "None", "null", "maybe", "truE", "yess", "2",
    "it's", 'say "x"', "both ' and \"", "back\\slash", "tab\there", "nul\x00x", "\x1funit", "\u00fc\u00df", "\u2028", "\U0001f600", "\u200b",
    "s3cret", "s3cret,and more", "topsecret s3cret topsecret", "['a', 'b']", "[1, 2]", "\ufeffx", "\x7f", "\x85x",
]  # fmt: skip
NUMBERS = [
    0, 1, -1, 2, 7, 42, 1024, 2**31, 2**63 - 1, 2**64 - 1, -(2**63), 0.0, 1.0, -0.0, 1.5, 0.1, 1e16, 1e15, 1e-5, 1e22, -2.5, 3.0,
    123456789.123, 9007199254740993.0, 1e-4, 1.7976931348623157e308, 5e-324,
]  # fmt: skip
# The fragments from which random strings for each type are built.
PIECES = {
    "int": ["0", "1", "7", "00", ".", "e", "E", "+", "-", "_", " ", "\t", "x", "\x1f"],
    "float": ["0", "1", "7", ".", "e", "E", "+", "-", "_", " ", "inf", "nan", "\x1f"],
    "bool": ["y", "es", "n", "o", "true", "T", "F", "alse", "1", "0", " ", "\n", "\x1f"],
    "dict": ["{", "}", "{'a':", "'b'", '"c"', ":", ",", " ", "[", "]", "(", ")", "1", "-2.5", "True", "None", "null", "=", "k=v", "\\",
             "'", '"', "r'", "u'x'", "#", "\n", "0x1", "_", "\u00e9", "{}", "+", "e5", "\\x41", "\\n", "'" * 3],
}  # fmt: skip
SECRETS = ["s3cret", "topsecret", "s3c", "42", "0.1", "x", "hello", "yes"]


class CaseGenerator:
    """Generates test cases from a single random stream."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def case(self, table: dict[str, Any] | None = None) -> dict[str, Any]:
        """Returns a case for a generated spec, or for a real module's spec as printed by `--argspec`."""
        case: dict[str, Any] = dict(table) if table else self.spec()
        options = case["argument_spec"]
        case["params"] = self.params(options)
        # With purely random values, a required_if condition would almost never hold.
        for name, value, _, _ in case.get("required_if", []):
            if name in options and self.chance(0.5):
                case["params"][name] = value
        return case

    def spec(self) -> dict[str, Any]:
        options = self.options(depth=0)
        return {"argument_spec": options, **self.relations(options)}

    def options(self, depth: int) -> dict[str, Any]:
        count = (
            self.random.choice([0, 1, 1, 2, 2, 3, 4, 6]) if depth == 0 else self.random.choice([1, 1, 2, 3])
        )
        names = self.random.sample(NAMES, count)
        return {name: self.option(depth) for name in names}

    def option(self, depth: int) -> dict[str, Any]:
        kind = self.random.choice(KINDS)
        option: dict[str, Any] = {"type": kind}
        if kind == "list" and self.chance(0.7):
            option["elements"] = self.random.choice(KINDS)
        inner = option.get("elements", kind)
        if self.chance(0.2):
            option["required"] = True
        elif self.chance(0.35):
            option["default"] = self.default(kind, inner)
        if inner in ("str", "int", "bool") and self.chance(0.3):
            option["choices"] = self.choices(inner)
        if self.chance(0.2):
            option["no_log"] = self.chance(0.8)
        if depth < 3 and inner == "dict" and kind in ("dict", "list") and self.chance(0.7):
            option["options"] = self.options(depth + 1)
            if depth > 0:
                # Row "shared defaults": ansible-core modifies the default in place, which affects the next
                # element.
                option.pop("default", None)
        return option

    def default(self, kind: str, inner: str) -> Any:
        if self.chance(0.1):
            return self.random.choice(["", 0, 0 if kind == "int" else False])
        if kind == "list":
            return [self.plausible_value(inner) for _ in range(self.random.randint(0, 2))]
        if kind == "dict":
            return {"name": self.plausible_value("str")}
        return self.plausible_value(kind)

    def choices(self, kind: str) -> list[Any]:
        if kind == "int":
            return self.random.sample([0, 1, 2, 7, 42], self.random.randint(1, 3))
        if kind == "bool":
            return [True] if self.chance(0.5) else [True, False]
        return self.random.sample(
            ["a", "hello", "yes", "no", "on", "true", "false", "1", "", "x"], self.random.randint(1, 4)
        )

    def relations(self, options: dict[str, Any]) -> dict[str, Any]:
        names = list(options) + (["absent"] if self.chance(0.05) else [])
        relations: dict[str, Any] = {}
        if len(names) < 2:
            return relations
        if self.chance(0.2):
            groups = range(self.random.randint(1, 2))
            relations["mutually_exclusive"] = [self.random.sample(names, 2) for _ in groups]
        if self.chance(0.2):
            rules = []
            for _ in range(self.random.randint(1, 2)):
                name, *others = self.random.sample(names, min(3, len(names)))
                kind = options.get(name, {}).get("type", "str")
                if kind in ("str", "int", "bool"):
                    choices = {"int": [0, 1, 7], "bool": [True, False]}.get(kind, ["a", "hello", "yes", ""])
                    rules.append([name, self.random.choice(choices), others, self.chance(0.5)])
            relations["required_if"] = rules
        if self.chance(0.2):
            name, *others = self.random.sample(names, 2)
            relations["required_by"] = {name: others}
        return relations

    def params(self, options: dict[str, Any], *, depth: int = 0) -> dict[str, Any]:
        params: dict[str, Any] = {}
        for name, option in options.items():
            if self.chance(0.75):
                params[name] = self.value(option, depth)
        if self.chance(0.06):
            for _ in range(self.random.randint(1, 2)):
                params[self.random.choice(["unknown", "nmae", "peer", "zz"])] = self.arbitrary_value(0)
        items = list(params.items())
        self.random.shuffle(items)
        return dict(items)

    def value(self, option: dict[str, Any], depth: int) -> Any:
        roll = self.random.random()
        if roll < 0.12:
            return self.arbitrary_value(0)
        if roll < 0.17:
            return None
        if option.get("no_log") and roll < 0.6:
            return self.random.choice(SECRETS)
        if "choices" in option and roll < 0.7:
            choice = self.random.choice(option["choices"])
            return [choice] if option["type"] == "list" else choice
        if "options" in option and roll < 0.9:
            if option["type"] == "list":
                return [
                    self.params(option["options"], depth=depth + 1) for _ in range(self.random.randint(0, 2))
                ]
            return self.params(option["options"], depth=depth + 1)
        if option["type"] == "list":
            if self.chance(0.2):
                return self.random.choice(STRINGS)
            inner = option.get("elements", "raw")
            return [
                self.plausible_value(inner) if self.chance(0.9) else self.arbitrary_value(0)
                for _ in range(self.random.randint(0, 3))
            ]
        return self.plausible_value(option["type"])

    def plausible_value(self, kind: str) -> Any:
        """Returns a value of the given type, or a string that might convert to it."""
        number = self.random.choice(NUMBERS)
        if kind in PIECES and self.chance(0.3):
            text = "".join(self.random.choices(PIECES[kind], k=self.random.randint(1, 9)))
            return "{" + text + "}" if kind == "dict" and self.chance(0.5) else text
        match kind:
            case "int" | "float":
                return self.random.choice(
                    [number, str(self.random.randint(-50, 50)), self.random.choice(STRINGS[STRINGS.index("1") :][:36]), 7]
                )
            case "bool":
                return self.random.choice([*BOOL_WORDS, True, False, 0, 1, 1.0])
            case "dict":
                return self.random.choice([{"name": "a"}, {}, {"name": 1, "x": [None, True]}, *STRINGS[5:50]])
            case "list":
                return self.random.choice([[], ["a", 1, None], [True, 1.5], *STRINGS[:8]])
            case _:
                return self.random.choice([*STRINGS, *SECRETS, number])

    def arbitrary_value(self, depth: int) -> Any:
        roll = self.random.random()
        if depth < 3 and roll < 0.15:
            return [self.arbitrary_value(depth + 1) for _ in range(self.random.randint(0, 3))]
        if depth < 3 and roll < 0.3:
            keys = [*NAMES[:4], "it's", "\u00e9", ""]
            return {
                self.random.choice(keys): self.arbitrary_value(depth + 1) for _ in range(self.random.randint(0, 3))
            }
        return self.random.choice([None, True, False, *NUMBERS, *STRINGS, *BOOL_WORDS, *SECRETS])
