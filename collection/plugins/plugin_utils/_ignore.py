# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads pve_ignore_checks from all nodes, validates it, and selects the entries for each step of a playbook.

This is in Python because only the controller sees every host's variables, and because a typo must be refused
before any host is contacted.
"""

from __future__ import annotations

import difflib
import functools
import re
from collections import ChainMap
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ansible.errors import AnsibleError
from ansible.module_utils.common.yaml import yaml_load
from ansible.utils.display import Display
from ansible_collections.sddc.pve.plugins.plugin_utils._ansible_internals import untemplated_variables

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

VARIABLE = "pve_ignore_checks"
COLLECTION = Path(__file__).parents[2]
HEALTH_TABLES = ("Node availability", "Cluster health", "HA requirements")
# The tables of docs/checks.md whose checks each step runs.
TABLES_BY_STEP = {
    "alerts": HEALTH_TABLES,
    "ceph": ("Ceph requirements",),
    "datacenter": ("Datacenter settings",),
    "debian": ("Debian hosts",),
    "ha": ("HA requirements",),
    "health": HEALTH_TABLES,
    "links": ("Link measurements",),
    "maintenance": ("Taking a node out of service",),
    "preflight": ("Preflight checks",),
    "removal": ("Removing a node", "Resetting a node"),
    "reset": ("Resetting a node",),
    "upgrade": ("Upgrade checks", "Upgrade checklists", "Before the reboot"),
    "validation": HEALTH_TABLES,
}
# The checks in those tables that a step does not accept. Only pve_ha runs ha-nodes. A playbook that changes
# the cluster relies on the others to verify that the change has left the node a working member.
EXCLUDED_BY_STEP = {
    "alerts": ("ha-nodes",),
    "health": ("ha-nodes",),
    "validation": ("ha-nodes", "in-cluster", "quorate", "pmxcfs-writable"),
}
# The steps that attribute findings to nodes, and therefore receive entries of the form ID:NODE.
ATTRIBUTING_STEPS = ("alerts", "ceph", "health", "validation")
# The only HA checks that concern just the node that runs them.
LOCAL_HA_CHECKS = ("ha-mail", "ha-services")
# The variables that may name a node that is no longer in the inventory.
FORMER_NODE_VARIABLES = ("pve_remove", "pve_leave_nodes", "pve_gone")
ENTRY = re.compile(r"([\w-]+)(?:\s*:\s*([\w.:-]+))?")
ADDRESS = re.compile(r"[\d.]+|.*:.*")
# Each Ceph release adds health checks, so only the form of their names is known.
CEPH_HEALTH_CHECK = re.compile(r"[A-Z][A-Z0-9]*(_[A-Z0-9]+)+")


@functools.cache
def tables() -> dict[str, dict[str, bool]]:
    """Return the IDs in each table, and whether each can be ignored. `NAME-*` stands for a prefix."""
    return dict(yaml_load(Path(__file__).with_name("_check_ids.yml").read_text(encoding="utf-8")))


@functools.cache
def alert_names() -> list[str]:
    """Return the names of the monitoring role's alerts."""
    rules = [path.read_text(encoding="utf-8") for path in COLLECTION.glob("roles/*/files/*.rules.yml")]
    return re.findall(r"- alert: (\w+)", "\n".join(rules))


def rows(check: str, titles: Iterable[str]) -> list[bool]:
    """Return whether the check can be ignored, for each of these tables that has it."""
    keys = (check, check.partition("-")[0] + "-*")
    return [tables()[title][key] for title in titles for key in keys if key in tables()[title]]


def is_alert(check: str) -> bool:
    """Return whether this is the name of an alert or of a Ceph health check, and not a misspelt check ID."""
    if CEPH_HEALTH_CHECK.fullmatch(check):
        return not rows(check.lower().replace("_", "-"), tables())
    return check in alert_names()


def split(value: Any) -> list[str]:
    """Return the elements of a list or of a comma-separated string."""
    if isinstance(value, (list, tuple)):
        return [element for item in value for element in split(item)]
    return list(filter(None, map(str.strip, ("" if value is None else str(value)).split(","))))


def short_name(name: str) -> str:
    """Return a host name without its domain. An address is returned unchanged."""
    return name if ADDRESS.fullmatch(name) else name.partition(".")[0]


def closest(word: str, candidates: Iterable[str]) -> str:
    """Return the candidate that is most similar to the word."""
    return max(
        sorted(candidates), key=lambda name: difflib.SequenceMatcher(None, word.lower(), name.lower()).ratio()
    )


def parse(entry: str) -> tuple[str, str | None]:
    """Return the check and the node of an entry. Raise an error if the check does not exist."""
    match = ENTRY.fullmatch(entry)
    if not match:
        raise AnsibleError(
            f"{VARIABLE} contains {entry!r}: write each entry as ID or ID:NODE, without spaces"
        )
    check, ignorable = match[1], rows(match[1], tables())
    if not ignorable and not is_alert(check):
        known = [name for table in tables().values() for name in table if not name.endswith("*")]
        intended = closest(check, known + alert_names())
        raise AnsibleError(
            f"{VARIABLE} contains {entry}, but there is no such check: did you mean {intended}?"
        )
    if ignorable and not any(ignorable):
        Display().warning(f"the check {check} cannot be ignored: remove it from {VARIABLE}")
    return check, match[2]


class IgnoredChecks:
    """The entries of pve_ignore_checks on all nodes of the cluster, as seen from one task."""

    def __init__(self, variables: Mapping[str, Any], templar: Any, group: str | None = None) -> None:
        """Read the entries, given the task's variables. Raise an error if a check or a node is unknown."""
        self._templar, self._groups = templar, variables.get("groups", {})
        self._host = variables["inventory_hostname"]
        self._host_vars = functools.cache(functools.partial(untemplated_variables, variables["hostvars"]))
        own = self._host_vars(self._host)
        # The variables of the play, its roles and the task, which hostvars does not include.
        self._play_vars = {name: variables[name] for name in variables.keys() - own.keys()}
        self._inventory = variables.get("__pve_inventory")
        group = group or templar.template(variables.get("pve_group", "proxmox_nodes"))
        self._nodes = self._groups.get(group) or variables.get("ansible_play_hosts_all") or [self._host]

        in_play = variables.get(VARIABLE) if variables.get(VARIABLE) != own.get(VARIABLE) else None
        hosts_by_entry: dict[str, set[str]] = {}
        for host in dict.fromkeys([*self._nodes, self._host]):
            for entry in split([self._render(host, in_play), self._value(host, VARIABLE)]):
                hosts_by_entry.setdefault(entry, set()).add(host)
        # Pairs of a check and a node. None stands for every node.
        self._entries: set[tuple[str, str | None]] = set()
        for entry, hosts in hosts_by_entry.items():
            check, node = parse(entry)
            nodes = hosts.intersection(self._nodes)
            if node:
                if not self._is_namesake(node):
                    self._entries.add((check, self._known_name(node, entry)))
            elif nodes and nodes != set(self._nodes):
                self._entries.update((check, self._name_of(host)) for host in nodes)
            else:
                # The entry is set for all nodes, or only for another host, such as a monitoring host.
                self._entries.add((check, None))

    def select(self, step: str, about: Any = None) -> list[str]:
        """Return the entries for a step. `about` lists the nodes that it checks, if not this host."""
        selected = set()
        for check, node in self._entries:
            is_accepted = any(rows(check, TABLES_BY_STEP[step])) or (step == "alerts" and is_alert(check))
            if not is_accepted or check in EXCLUDED_BY_STEP.get(step, ()):
                continue
            if node and step in ATTRIBUTING_STEPS:
                selected.add(f"{check}:{node}")
            elif node is None or self._names_all(check, self._subjects(step, check, about)):
                selected.add(check)
        return sorted(selected)

    def _subjects(self, step: str, check: str, about: Any) -> list[str]:
        """Return the nodes that a finding of this check concerns."""
        if step == "links" or (step == "ha" and check not in LOCAL_HA_CHECKS):
            return list(self._nodes)
        return [self._host] if about is None else split(about)

    def _names_all(self, check: str, nodes: list[str]) -> bool:
        named = {node.lower() for entry, node in self._entries if entry == check and node}
        return bool(nodes) and all((self._find(node) or short_name(node)).lower() in named for node in nodes)

    def _render(self, host: str, value: Any) -> Any:
        """Evaluate a template as it would be evaluated on the host."""
        if value is None:
            return None
        variables = ChainMap(self._host_vars(host), self._play_vars)
        return self._templar.copy_with_new_env(available_variables=variables).template(value)

    def _value(self, host: str, name: str) -> Any:
        return self._render(host, self._host_vars(host).get(name))

    def _name_of(self, host: str) -> str:
        """Return the node name of an inventory host. It may be an address until facts are gathered."""
        resolved = self._inventory or self._host_vars(host).get("__pve_inventory") or {}
        name = resolved.get("name_of", {}).get(host) or self._value(host, "pve_node_name")
        return str(name or short_name(host))

    def _aliases(self, hosts: Iterable[str]) -> dict[str, str]:
        """Map each name and address of these hosts, in lower case, to the node name."""
        names = {host: self._name_of(host) for host in hosts}
        aliases = {
            str(alias).lower(): name
            for host, name in names.items()
            for alias in (
                short_name(host),
                self._value(host, "ansible_host"),
                self._value(host, "pve_address"),
            )
            if alias
        }
        return (
            aliases
            | {host.lower(): name for host, name in names.items()}
            | {name.lower(): name for name in names.values()}
        )

    @functools.cached_property
    def _node_aliases(self) -> dict[str, str]:
        return self._aliases(self._nodes)

    def _find(self, name: str) -> str | None:
        """Return the name of the node in the inventory that has this name or address, if any."""
        return self._node_aliases.get(name.lower()) or self._node_aliases.get(short_name(name).lower())

    def _is_namesake(self, name: str) -> bool:
        """Return whether this is another host in the inventory that has the same short name as a node."""
        if name.lower() in self._node_aliases or not self._find(name):
            return False
        return name.lower() in self._aliases(self._groups.get("all", []))

    def _known_name(self, name: str, entry: str) -> str:
        """Return the node name that an entry refers to. Raise an error if there can be no such node."""
        if found := self._find(name):
            return found
        variables = ChainMap(self._host_vars(self._host), self._play_vars)
        former = split(
            [self._render(self._host, variables.get(variable)) for variable in FORMER_NODE_VARIABLES]
        )
        # An inventory may hold several clusters that share the variable.
        others = {*map(short_name, former), *self._aliases(self._groups.get("all", []))}
        if short_name(name).lower() in map(str.lower, others):
            return short_name(name)
        names = set(self._node_aliases.values())
        if not any(map(ADDRESS.fullmatch, names)):
            raise AnsibleError(
                f"{VARIABLE} contains {entry}, but the inventory has no such node: "
                f"did you mean {closest(name, names)}?"
            )
        Display().warning(
            f"{VARIABLE} contains {entry}, but no node is known as {name} yet, so the entry may have "
            "no effect: use the node's inventory name, or set pve_node_name"
        )
        return short_name(name)
