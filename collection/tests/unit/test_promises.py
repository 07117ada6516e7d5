# SPDX-License-Identifier: GPL-3.0-or-later
"""What a release offered is still there: modules, options, results, checks, playbooks, roles, variables,
alerts and commands.

``promises.json`` has what 1.3.0 and the builds before it offered, with one entry on each line.
``python test_promises.py COLLECTION`` adds what the built collection of a later release offers.
"""

import ast
import json
import re
import subprocess
import sys
from pathlib import Path

import yaml

HERE = Path(__file__).resolve()
COLLECTION = HERE.parents[2]
PROMISES = HERE.with_name("promises.json")
# What the later type takes in place of the former: everything that the former took.
WIDER = {("int", "str")}
KEPT = ("type", "elements", "default", "choices", "aliases")
# A playbook has no argument specs: its variables are the names in its code that are not a module's or role's.
PLAYBOOK_VARIABLE = re.compile(r"#.*|(?<![\w.])(pve_\w*[a-z0-9])\b")
# docs/compatibility.md leaves it out.
NOT_PROMISED = re.compile(r"pve_site\b")
# What a person or sudoers gives the program `pve`, and words of its answer. None changes anything.
COMMANDS = {
    "--version": r"\d+\.\d+\.\d+",
    "--help": "Modules:",
    "pve_cluster_info --help": "Options",
    "pve_cluster_info --argspec": "argument_spec",
    "audit verify": r"\w",
    "admit": '"ok":false',
    "pve_cluster_join --token-file /nonexistent": "/nonexistent",
}


def offered(collection):
    """Everything that a user may have written down, by a name that tells where."""
    found = {}
    for path in sorted(collection.glob("plugins/modules/*.py")):
        texts = {
            node.targets[0].id: node.value.value
            for node in ast.parse(path.read_text()).body
            if isinstance(node, ast.Assign) and isinstance(node.value, ast.Constant)
        }
        interface = yaml.safe_load(texts["INTERFACE"])
        options(found, path.stem, interface["options"])
        results(found, path.stem, interface["returns"])
    declared = set()
    for path in sorted(collection.glob("roles/*/meta/argument_specs.yml")):
        for entry, spec in yaml.safe_load(path.read_text())["argument_specs"].items():
            options(found, f"role {path.parts[-3]}.{entry}", spec.get("options", {}))
            declared.update(spec.get("options", {}))
    for path in sorted(collection.glob("playbooks/*.yml")):
        found[f"playbook {path.stem}"] = {}
    for path in sorted(collection.glob("playbooks/**/*.yml")):
        for name in set(PLAYBOOK_VARIABLE.findall(path.read_text())) - declared - found.keys() - {""}:
            found[f"variable {name}"] = {}
    found |= by_former_names(collection, found)
    return found | checks(collection) | alerts(collection) | commands(collection)


def checks(collection: Path) -> dict[str, dict[str, bool]]:
    """The IDs of the checks, refusals and diagnoses in each table."""
    tables = yaml.safe_load((collection / "plugins/plugin_utils/_check_ids.yml").read_text())
    return {
        f"check {title}: {name}": {"can_be_ignored": can_be_ignored}
        for title, table in tables.items()
        for name, can_be_ignored in table.items()
    }


def alerts(collection: Path) -> dict[str, dict[str, str]]:
    """Each alert, and the labels that its rule sets: routes and silences match them."""
    found: dict[str, dict[str, str]] = {}
    for path in sorted(collection.glob("roles/monitoring/files/*.rules.yml")):
        rules = [rule for group in yaml.safe_load(path.read_text())["groups"] for rule in group["rules"]]
        for rule in (rule for rule in rules if "alert" in rule):
            found[f"alert {rule['alert']}"] = {}
            for label, value in rule["labels"].items():
                if "{{" not in value:
                    found[f"alert {rule['alert']}: {label}={value}"] = {}
    return found


def commands(collection: Path) -> dict[str, dict[str, str]]:
    """The commands that the program for nodes knows."""
    program = collection / "plugins/modules/pve_cluster_info"
    found: dict[str, dict[str, str]] = {}
    for words, answer in COMMANDS.items():
        command = [program.resolve(), *words.split()]
        done = subprocess.run(command, input="", check=False, capture_output=True, text=True, timeout=60)
        said = done.stdout + done.stderr
        if re.search(answer, said) and not re.search("unknown option|there is no module", said):
            found[f"command pve {words.removesuffix(' /nonexistent')}"] = {}
    return found


def by_former_names(collection, found):
    """What a module offers, under the name that redirects to it."""
    routing = yaml.safe_load((collection / "meta/runtime.yml").read_text()).get("plugin_routing", {})
    assert routing.get("modules") == routing.get("action")
    names = {
        route["redirect"].rpartition(".")[2]: former for former, route in routing.get("modules", {}).items()
    }
    renamed = {
        re.sub(r"pve_\w+", lambda name: names.get(name[0], name[0]), key, count=1): key for key in found
    }
    return {former: found[key] for former, key in renamed.items() if former not in found}


def options(found, where, specs):
    found[where] = {}
    for name, spec in specs.items():
        kept = {key: spec[key] for key in KEPT if key in spec}
        for accepted in (name, *spec.get("aliases", [])):
            options(found, f"{where}.{accepted}", spec.get("options") or {})
            found[f"{where}.{accepted}"] = {**kept, "required": spec.get("required", False)}


def results(found, where, specs):
    for name, spec in specs.items():
        found[f"{where}: {name}"] = {"type": spec["type"]}
        results(found, f"{where}: {name}", spec.get("contains") or {})


def broken(promised, today):
    """Each promise that is not kept, with a reason."""
    for name, was in promised.items():
        now = today.get(name)
        if now is None:
            yield f"{name} is gone"
            continue
        for key, value in was.items():
            held = now.get(key)
            if key in ("choices", "aliases"):
                missing = [one for one in value if one not in (held or [])]
                if missing:
                    yield f"{name}: {key} {missing} are gone"
            elif key == "required":
                if held and not value:
                    yield f"{name} has become required"
            elif held != value and not (key == "type" and (value, held) in WIDER):
                yield f"{name}: {key} was {value!r} and is {held!r}"
    new = {name: now for name, now in today.items() if name not in promised}
    for name, now in new.items():
        if now.get("required") and name.rpartition(".")[0] in promised:
            yield f"{name} is new and required"


def test_what_a_release_offered_is_still_there():
    promised = json.loads(PROMISES.read_text())
    assert list(broken(promised, offered(COLLECTION))) == []


def test_a_broken_promise_is_found():
    before = {
        "m": {"required": False},
        "m.a": {"type": "str", "default": "1", "required": False},
        "m.b": {"choices": ["x", "y"], "required": False},
        "m: r": {"type": "int"},
    }
    after = {
        "m": {"required": False},
        "m.a": {"type": "str", "default": "2", "required": True},
        "m.b": {"choices": ["y", "z"], "required": False},
        "m.c": {"required": True},
    }
    assert list(broken(before, after)) == [
        "m.a: default was '1' and is '2'",
        "m.a has become required",
        "m.b: choices ['x'] are gone",
        "m: r is gone",
        "m.c is new and required",
    ]
    assert list(broken({"m": {"type": "int"}}, {"m": {"type": "str"}})) == []
    assert list(broken({"m": {"type": "str"}}, {"m": {"type": "int"}})) == ["m: type was 'str' and is 'int'"]


if __name__ == "__main__":
    added = {name: kept for name, kept in offered(Path(sys.argv[1])).items() if not NOT_PROMISED.match(name)}
    entries = sorted((json.loads(PROMISES.read_text()) | added).items())
    lines = [f"{json.dumps(name)}: {json.dumps(kept, sort_keys=True)}" for name, kept in entries]
    PROMISES.write_text("{\n" + ",\n".join(lines) + "\n}\n")
