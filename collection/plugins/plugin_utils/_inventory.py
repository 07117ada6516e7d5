# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Detects problems before any host is contacted: no nodes, misspelt variables and truncated -e values.

These checks are in Python because the binary runs only on nodes. The plan decides which mistakes stop a run.
"""

from __future__ import annotations

import functools
import itertools
import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ansible.module_utils.common.yaml import yaml_load
from ansible.parsing.splitter import parse_kv, split_args

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

COLLECTION = Path(__file__).parents[2]
# Matches a variable used in a playbook, skipping comments and module names.
PLAYBOOK_VARIABLE = re.compile(r"#.*|(?<![\w.])(pve_\w*[a-z0-9])\b")
# Variables used by lae.proxmox and by the many roles that call the API.
THIRD_PARTY_VARIABLES = frozenset({"pve_groups", "pve_port"})
# Users may define these names and derive our variable from them, so they are reported only if ours is unset.
PLAUSIBLE_ALIASES = {"pve_cluster_name": "cluster_name"}
# A name of at least this length is still recognised as a misspelling if it has two typos.
LONG_NAME_LENGTH = 17
# The key under which Ansible stores the parts of -e that are not NAME=VALUE.
RAW_PARAMS = "_raw_params"
# The inventory that Ansible reads if none is specified.
DEFAULT_SOURCES = ["/etc/ansible/hosts"]


@functools.cache
def options_of(role: str) -> dict[str, Any]:
    """Return the variables that a role declares."""
    specs = yaml_load((COLLECTION / "roles" / role / "meta/argument_specs.yml").read_text(encoding="utf-8"))
    return dict(specs["argument_specs"]["main"]["options"])


@functools.cache
def our_variables() -> dict[str, str]:
    """Return the variables of all roles and playbooks, each mapped to its normalised name."""
    specs = COLLECTION.glob("roles/*/meta/argument_specs.yml")
    names = {name for path in specs for name in options_of(path.parts[-3])}
    for path in COLLECTION.glob("playbooks/**/*.yml"):
        names.update(filter(None, PLAYBOOK_VARIABLE.findall(path.read_text(encoding="utf-8"))))
    return {name: normalise(name) for name in sorted(names)}


def normalise(name: str) -> str:
    """Return the name in lower case and without separators."""
    return name.lower().replace("_", "").replace("-", "")


def is_within_distance(edits: int, left: str, right: str) -> bool:
    """Return whether the strings differ by at most `edits` insertions, deletions, substitutions or swaps."""
    if left == right:
        return True
    if edits == 0 or abs(len(left) - len(right)) > edits:
        return False
    while left and right and left[0] == right[0]:
        left, right = left[1:], right[1:]
    remainders = [(left[1:], right), (left, right[1:]), (left[1:], right[1:])]
    if left[:2] == right[1::-1]:
        remainders.append((left[2:], right[2:]))
    return any(is_within_distance(edits - 1, *remainder) for remainder in remainders)


@functools.cache
def intended_variable(name: str) -> str | None:
    """Return the collection variable of which the name is a likely misspelling, if any."""
    variables = our_variables()
    if name in variables or name in THIRD_PARTY_VARIABLES or name.startswith(("_", "ansible_")):
        return None
    normalised = normalise(name)
    # A different prefix such as pxe_ belongs to another product, whereas pev_ is a typo.
    if sorted(normalised[:3]) != sorted("pve") and not is_within_distance(
        1, normalised, normalise("cluster_name")
    ):
        return None
    for edits in range(3 if len(normalised) >= LONG_NAME_LENGTH else 2):
        for variable, candidate in variables.items():
            if is_within_distance(edits, normalised, candidate):
                return variable
    return None


def near_misses(names: Iterable[str], defined: Collection[str], ignored: Any) -> dict[str, str]:
    """Map each likely misspelling to the variable that was probably intended.

    `defined` holds the variables that the user has set, and `ignored` is the value of pve_spelling_ignore.
    """
    ignored_names = re.findall(
        r"[\w-]+", ignored if isinstance(ignored, str) else ",".join(map(str, ignored or []))
    )
    misses = {}
    for name in sorted(set(map(str, names)).difference(ignored_names)):
        intended = PLAUSIBLE_ALIASES.get(name) or intended_variable(name)
        if intended and not (name in PLAUSIBLE_ALIASES and intended in defined):
            misses[name] = intended
    return misses


def warnings(misses_by_host: Mapping[str, Mapping[str, str]]) -> list[str]:
    """Return one warning per misspelling. A warning lists the affected hosts unless all are affected."""
    hosts_by_miss: dict[tuple[str, str], list[str]] = {}
    for host, misses in misses_by_host.items():
        for miss in misses.items():
            hosts_by_miss.setdefault(miss, []).append(host)
    return [
        f"sddc.pve does not use the variable {name}"
        f"{'' if len(hosts) == len(misses_by_host) else ' on ' + ', '.join(hosts)}: did you mean {intended}? "
        f"If the variable serves another purpose, set pve_spelling_ignore={name}"
        for (name, intended), hosts in sorted(hosts_by_miss.items())
    ]


def truncated_value_error(arguments: Iterable[str]) -> str | None:
    """Return an error message if the -e arguments truncate the value of a collection variable.

    Ansible splits `a=x, y` at the space, so `a` becomes `x,` and `y` ends up in a variable that is never
    read. The message contains no values, because they may include a password.
    """
    variables = our_variables()
    for argument in arguments:
        if not argument or argument.startswith(("@", "{", "[")):
            continue
        pairs = [pair for word in split_args(argument) for pair in parse_kv(word).items()]
        for (name, value), (next_name, _next_value) in itertools.pairwise(pairs):
            # If there is a space before the equals sign, the name itself ends up in the raw parameters.
            variable = value if name == RAW_PARAMS else name
            is_known = next_name in variables or next_name.startswith("ansible_")
            if variable in variables and (next_name == RAW_PARAMS or (value.endswith(",") and not is_known)):
                return (
                    "nothing was changed: Ansible splits -e at spaces, "
                    f"so the value of {variable} is incomplete. "
                    f"Write it without spaces, as in -e {variable}=A,B, "
                    f"""or as JSON: -e '{{"{variable}": "A B"}}'"""
                )
    return None


def no_nodes_error(node_groups: list[str], task_vars: Mapping[str, Any]) -> str | None:
    """Return an error message unless there is exactly one node group and it has a host in the play."""
    groups, [group, *others] = task_vars["groups"], node_groups
    if others:
        return (
            f"the inventory specifies several node groups ({', '.join(node_groups)}): "
            "choose one with -e pve_group=NAME"
        )
    if set(groups.get(group, [])) & set(task_vars["ansible_play_hosts_all"]):
        return None
    sources = list(task_vars.get("ansible_inventory_sources") or DEFAULT_SOURCES)
    if sources == DEFAULT_SOURCES and group not in groups:
        return (
            "no nodes found: specify your inventory with -i hosts.ini. "
            "If you do not have one yet, create it with sddc.pve.inventory"
        )
    if not groups["all"]:
        return (
            f"no nodes found: Ansible read no hosts from {', '.join(sources)}. "
            "Correct the file, or specify another one, as in -i hosts.ini"
        )
    existing = ", ".join(name for name in groups if name not in {"all", "ungrouped"}) or "none"
    return (
        f"no nodes found: the group {group} is missing, empty or excluded by --limit "
        f"(groups in the inventory: {existing}). Specify the group of your nodes with -e pve_group=NAME, "
        "or set pve_group in the inventory"
    )
