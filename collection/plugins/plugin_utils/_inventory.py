# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What is wrong before any host is reached: no nodes, misspelt variables, or values that -e has truncated.

The binary runs on nodes only, so this is found here. Which mistakes stop a run is the plan's to decide.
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
# A variable that a playbook reads, outside of comments and of the names of modules.
IN_PLAYBOOK = re.compile(r"#.*|(?<![\w.])(pve_\w*[a-z0-9])\b")
# Of lae.proxmox, and of the many roles that speak to the API.
OF_OTHER_ROLES = frozenset({"pve_groups", "pve_port"})
# Good names for a variable of one's own that ours is made from: mistakes only where ours is missing.
OTHER_NAMES = {"pve_cluster_name": "cluster_name"}
# From so many letters on, a name with two slips is not another word.
LONG = 17
# Where Ansible puts the words of -e that are not NAME=VALUE.
LEFT_OVER = "_raw_params"
# What Ansible reads where no inventory is named.
DEFAULT_SOURCES = ["/etc/ansible/hosts"]


@functools.cache
def options_of(role: str) -> dict[str, Any]:
    """Return the variables that a role declares."""
    specs = yaml_load((COLLECTION / "roles" / role / "meta/argument_specs.yml").read_text(encoding="utf-8"))
    return dict(specs["argument_specs"]["main"]["options"])


@functools.cache
def our_variables() -> dict[str, str]:
    """Return the variables of all roles and playbooks, each with its letters."""
    specs = COLLECTION.glob("roles/*/meta/argument_specs.yml")
    names = {name for path in specs for name in options_of(path.parts[-3])}
    for path in COLLECTION.glob("playbooks/**/*.yml"):
        names.update(filter(None, IN_PLAYBOOK.findall(path.read_text(encoding="utf-8"))))
    return {name: letters(name) for name in sorted(names)}


def letters(name: str) -> str:
    """Return a name without its case and separators."""
    return name.lower().replace("_", "").replace("-", "")


def is_within(slips: int, one: str, other: str) -> bool:
    """Tell whether so many slips make one of the other: a letter lost, added or changed, or two swapped."""
    if one == other:
        return True
    if slips == 0 or abs(len(one) - len(other)) > slips:
        return False
    while one and other and one[0] == other[0]:
        one, other = one[1:], other[1:]
    rests = [(one[1:], other), (one, other[1:]), (one[1:], other[1:])]
    if one[:2] == other[1::-1]:
        rests.append((one[2:], other[2:]))
    return any(is_within(slips - 1, *rest) for rest in rests)


@functools.cache
def meant_by(name: str) -> str | None:
    """Return the variable of ours that a name is nearly."""
    ours = our_variables()
    if name in ours or name in OF_OTHER_ROLES or name.startswith(("_", "ansible_")):
        return None
    written = letters(name)
    # Another prefix is another product's, as pxe_ is; pev_ is a slip.
    if sorted(written[:3]) != sorted("pve") and not is_within(1, written, letters("cluster_name")):
        return None
    for slips in range(3 if len(written) >= LONG else 2):
        for meant, right in ours.items():
            if is_within(slips, written, right):
                return meant
    return None


def near_misses(names: Iterable[str], given: Collection[str], ignored: Any) -> dict[str, str]:
    """Return each name that is nearly one of ours, with that one.

    `given` are the variables that the user has set, `ignored` is the value of pve_spelling_ignore.
    """
    words = re.findall(r"[\w-]+", ignored if isinstance(ignored, str) else ",".join(map(str, ignored or [])))
    found = {}
    for name in sorted(set(map(str, names)).difference(words)):
        meant = OTHER_NAMES.get(name) or meant_by(name)
        if meant and not (name in OTHER_NAMES and meant in given):
            found[name] = meant
    return found


def warnings(misses_of: Mapping[str, Mapping[str, str]]) -> list[str]:
    """Return one warning for each near miss of these hosts. It names the hosts unless all have it."""
    hosts_of: dict[tuple[str, str], list[str]] = {}
    for host, misses in misses_of.items():
        for miss in misses.items():
            hosts_of.setdefault(miss, []).append(host)
    return [
        f"sddc.pve does not read the variable {name}"
        f"{'' if len(hosts) == len(misses_of) else ' of ' + ', '.join(hosts)}: did you mean {meant}? "
        f"If it is meant for something else, set pve_spelling_ignore={name}"
        for (name, meant), hosts in sorted(hosts_of.items())
    ]


def truncated_value(arguments: Iterable[str]) -> str | None:
    """Return why one of our variables has lost part of its value, given the arguments of -e.

    Ansible splits `a=x, y` at the space: `a` is `x,`, and `y` goes into a variable that nothing reads.
    The message has no values, since one may be a password.
    """
    ours = our_variables()
    for argument in arguments:
        if not argument or argument.startswith(("@", "{", "[")):
            continue
        words = [pair for word in split_args(argument) for pair in parse_kv(word).items()]
        for (name, value), (following, _) in itertools.pairwise(words):
            # With a space before the equals sign, the name itself is left over.
            variable = value if name == LEFT_OVER else name
            is_known = following in ours or following.startswith("ansible_")
            if variable in ours and (following == LEFT_OVER or (value.endswith(",") and not is_known)):
                return (
                    "nothing was changed: Ansible splits -e at spaces, "
                    f"so the value of {variable} is incomplete. "
                    f"Write it without spaces, as in -e {variable}=A,B, "
                    f"""or as JSON: -e '{{"{variable}": "A B"}}'"""
                )
    return None


def lack_of_nodes(named: list[str], task_vars: Mapping[str, Any]) -> str | None:
    """Return why there is no node to work on, given the groups of nodes that the inventory names."""
    groups, [group, *others] = task_vars["groups"], named
    if others:
        return (
            f"the inventory names several groups of nodes ({', '.join(named)}): "
            "choose one with -e pve_group=NAME"
        )
    if set(groups.get(group, [])) & set(task_vars["ansible_play_hosts_all"]):
        return None
    sources = list(task_vars.get("ansible_inventory_sources") or DEFAULT_SOURCES)
    if sources == DEFAULT_SOURCES and group not in groups:
        return (
            "no node to work on: name your inventory with -i hosts.ini. "
            "If you have none yet, sddc.pve.inventory writes one"
        )
    if not groups["all"]:
        return (
            f"no node to work on: Ansible has found no host in {', '.join(sources)}: "
            "correct the file, or name another one as in -i hosts.ini"
        )
    existing = ", ".join(name for name in groups if name not in {"all", "ungrouped"}) or "none"
    return (
        f"no node to work on: the inventory, or what --limit leaves of it, has no host in the group {group} "
        f"(it has the groups {existing}): name the group of your nodes with -e pve_group=NAME, "
        "or as the variable pve_group in the inventory"
    )
