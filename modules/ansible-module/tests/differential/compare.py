"""Compares our argument validation with ansible-core's, using generated specs and inputs.

Run it with a Python interpreter that can import ansible-core:

    python compare.py --cases 400              the short run
    python compare.py --cases 20000            the full run
    python compare.py --cases 1 --seed 4711    rerun the single case that a failure reports
    python compare.py --table FILE ...         use a module's spec (its --argspec) instead of generated ones

Deliberate differences are listed in differences.md. The code that allows for each one cites the row's name.
"""

from __future__ import annotations

import argparse
import collections
import json
import math
import pathlib
import subprocess
import sys
from typing import Any

import reference
from cases import CaseGenerator

Mismatch = tuple[str, Any, Any]


def main() -> int:
    """Runs the cases and reports mismatches. Fails if there are any, or if the cases are too one-sided."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--cases", type=int, default=400)
    parser.add_argument("--seed", type=int, default=1, help="seed of the first case; later cases count up from it")
    parser.add_argument("--validator", help="path of the example binary `validate`; built with cargo by default")
    parser.add_argument("--table", nargs="*", default=[], help="output of a module's --argspec")
    parser.add_argument("--show", type=int, default=5, help="number of mismatches to show in full")
    arguments = parser.parse_args()

    tables = [json.loads(pathlib.Path(name).read_text()) for name in arguments.table] or [None]
    seeds = range(arguments.seed, arguments.seed + arguments.cases)
    cases = [CaseGenerator(seed).case(table) for table in tables for seed in seeds]
    lines = "".join(json.dumps(case, ensure_ascii=False) + "\n" for case in cases)
    validator = arguments.validator or build()
    process = subprocess.run([validator], input=lines.encode(), stdout=subprocess.PIPE, check=True)
    # Split as bytes, because str.splitlines would also split at Unicode line separators inside strings.
    our_results = [json.loads(line) for line in process.stdout.splitlines()]

    tally: collections.Counter[str] = collections.Counter()
    failures = 0
    for index, (case, ours) in enumerate(zip(cases, our_results, strict=True)):
        theirs = reference.validate(case)
        tally["accepted" if theirs["ok"] else "refused"] += 1
        mismatches, rule = compare(case, theirs, ours)
        if rule:
            tally[rule] += 1
        if mismatches:
            failures += 1
            if failures <= arguments.show:
                report(seeds[index % len(seeds)], case, mismatches)
    print(
        f"{len(cases)} cases, {failures} mismatches: "
        + ", ".join(f"{n} {label}" for label, n in sorted(tally.items()))
    )
    if (
        not arguments.table
        and len(cases) >= 200
        and min(tally["accepted"], tally["refused"]) < len(cases) // 10
    ):
        print("the cases are too one-sided to be meaningful: fix cases.py")
        return 1
    return 1 if failures else 0


def build() -> str:
    """Builds the example binary `validate` and returns its path."""
    command = [
        "cargo",
        "build",
        "--quiet",
        "--workspace",
        "--example",
        "validate",
        "--message-format",
        "json",
    ]
    process = subprocess.run(command, stdout=subprocess.PIPE, check=True)
    messages = [json.loads(line) for line in process.stdout.splitlines()]
    return next(
        m["executable"] for m in messages if m.get("executable") and m["target"]["name"] == "validate"
    )


def compare(
    case: dict[str, Any], theirs: dict[str, Any], ours: dict[str, Any]
) -> tuple[list[Mismatch], str | None]:
    """Returns the mismatches, and the row of differences.md that was applied, if any."""
    rule = deliberate_difference(case, theirs)
    if rule in ("no JSON form", "64 bits", "crash"):
        return ([] if not ours["ok"] else [("ok", False, True)]), rule
    if rule in ("secret structures", "non-ASCII digits"):
        return [], rule
    found: list[Mismatch] = []
    if theirs["ok"] != ours["ok"]:
        found.append(("ok", theirs["ok"], ours["ok"]))
    if not same(theirs["params"], ours["params"]):
        found.append(("params", theirs["params"], ours["params"]))
    expected = [[name, normalise_message(text)] for name, text in theirs["errors"]]
    actual = [[name, normalise_message(text)] for name, text in ours["errors"]]
    if expected != actual:
        found.append(("errors", theirs["errors"], ours["errors"]))
    found.extend(compare_secrets(case, theirs, ours))
    return found, rule


def compare_secrets(case: dict[str, Any], theirs: dict[str, Any], ours: dict[str, Any]) -> list[Mismatch]:
    """Compares secrets. We may find more (rows "converted secrets" and "every secret") but never fewer, and must mask them identically."""
    secrets = set(ours["secrets"])
    found: list[Mismatch] = []
    # Row "booleans are not secrets".
    if missing := {s for s in theirs["secrets"] if s and s not in ("True", "False")} - secrets:
        found.append(("secrets", missing, secrets))
    converted = reference.secrets_in(case["argument_spec"], ours["params"])
    if theirs["ok"] and (extra := secrets - theirs["secrets"] - converted):
        found.append(("extra secrets", theirs["secrets"] | converted, extra))
    expected = reference.masked(ours["params"], secrets)
    if not same(expected, ours["masked"]):
        found.append(("masked", expected, ours["masked"]))
    return found


def deliberate_difference(case: dict[str, Any], theirs: dict[str, Any]) -> str | None:
    """Returns the row of differences.md that applies to the case as a whole, if any."""
    if any(name == "Crash" for name, _ in theirs["errors"]):
        return "secret structures" if "unhashable type" in theirs["errors"][0][1] else "crash"
    if any(
        c.isdecimal() and not c.isascii() for value in leaves(case) if isinstance(value, str) for c in value
    ):
        return "non-ASCII digits"
    values = list(leaves(theirs["params"]))
    if not theirs["ok"] and any(
        literal in str(value) for value in leaves(case["params"]) for literal in ("b'x'", "1j")
    ):
        return "no JSON form"
    if any(isinstance(value, float) and not math.isfinite(value) for value in values):
        return "no JSON form"
    if any(isinstance(value, (bytes, complex)) for value in values):
        return "no JSON form"
    if any(isinstance(value, int) and not -(2**63) <= value < 2**64 for value in values):
        return "64 bits"
    return None


def leaves(value: Any) -> Any:
    """Yields every scalar in a structure, excluding keys."""
    if isinstance(value, dict):
        for item in value.values():
            yield from leaves(item)
    elif isinstance(value, (list, tuple, set)):
        for item in value:
            yield from leaves(item)
    else:
        yield value


def plain(value: Any) -> Any:
    """Returns a structure as JSON would represent it (row "literals")."""
    if isinstance(value, dict):
        return {json_key(key): plain(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [plain(item) for item in value]
    if isinstance(value, set):
        return sorted((plain(item) for item in value), key=repr)
    return value


def json_key(key: Any) -> str:
    """Returns a key as `json.dumps` writes it."""
    return next(iter(json.loads(json.dumps({key: 0})))) if not isinstance(key, tuple) else repr(key)


def same(a: Any, b: Any) -> bool:
    """Compares values including their scalar types: 1 differs from 1.0, but True equals 1 (row "integer booleans")."""
    a, b = plain(a), plain(b)
    if isinstance(a, dict) and isinstance(b, dict):
        return a.keys() == b.keys() and all(same(a[key], b[key]) for key in a)
    if isinstance(a, list) and isinstance(b, list):
        return len(a) == len(b) and all(map(same, a, b))
    if isinstance(a, bool) and type(b) is int:
        return int(a) == b
    return type(a) is type(b) and a == b


def normalise_message(text: str) -> str:
    """Normalises an error message for the rows "boolean words", "supported parameters" (random order) and "integer booleans"."""
    for marker in ("got: ", "Got no match for: "):
        head, found, rest = text.partition(marker)
        text = head + found + rest.replace("True", "1").replace("False", "0") if found else text
    head, marker, words = text.partition("Valid booleans include: ")
    if marker:
        text = head + marker + ", ".join(sorted(words.split(", ")))
    head, marker, _ = text.partition(". Supported parameters include: ")
    return head if marker and ", " in head else text


def report(seed: int, case: dict[str, Any], mismatches: list[Mismatch]) -> None:
    """Prints the mismatches of one case, with the seed needed to reproduce them."""
    print(f"seed {seed}: {json.dumps(case)}")
    for field, expected, actual in mismatches:
        print(f"  {field}\n    ansible-core: {expected!r}\n    ours:         {actual!r}")


if __name__ == "__main__":
    sys.exit(main())
