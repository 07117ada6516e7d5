# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Refuses a setting of the whole cluster that differs between hosts.

A task that runs once sees only the first host's variables, and would silently drop the other values. Every
variable of a role or playbook is a setting of the whole cluster, unless _host_variables.yml lists it.
"""

from __future__ import annotations

import contextlib
import functools
import ipaddress
import json
import re
from collections import ChainMap
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleActionFail, AnsibleError
from ansible.module_utils.common.yaml import yaml_load
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.utils.display import Display
from ansible_collections.sddc.pve.plugins.plugin_utils._ansible_internals import untemplated_variables
from ansible_collections.sddc.pve.plugins.plugin_utils._inventory import (
    COLLECTION,
    PLAYBOOK_VARIABLE,
    options_of,
)

PREFIX = "sddc.pve."
INCLUDED_ROLE = re.compile(r"^[ -]*(?:role|name): sddc\.pve\.(\w+)$", re.MULTILINE)
IMPORTED_PLAYBOOK = re.compile(r"import_playbook: (\w+)")
# The variables that specify a network, for which any address in that network may stand.
NETWORK_VARIABLE = re.compile(r"pve_links|\w+_network")
MAX_SHOWN_LENGTH = 40

# The declaration of each variable, by name. The variables of playbooks have an empty declaration.
Options = dict[str, dict[str, Any]]


@functools.cache
def exceptions() -> dict[str, list[str]]:
    """Return the lists in _host_variables.yml."""
    return dict(yaml_load(Path(__file__).with_name("_host_variables.yml").read_text(encoding="utf-8")))


def variables_of_roles(roles: Iterable[str]) -> Options:
    """Return the variables of these roles and of all roles that they include."""
    pending = ["inventory", *roles]
    options_by_role: dict[str, Options] = {}
    while pending:
        if (role := pending.pop()) not in options_by_role:
            options_by_role[role] = options_of(role)
            for path in (COLLECTION / "roles" / role / "tasks").glob("*.yml"):
                pending.extend(INCLUDED_ROLE.findall(path.read_text(encoding="utf-8")))
    return dict(ChainMap(*options_by_role.values()))


def variables_of_playbook(playbook: str) -> Options:
    """Return the variables of a playbook, of its roles, and of the playbooks that it imports."""
    pending, text = [playbook], ""
    while pending:
        source = (COLLECTION / "playbooks" / f"{pending.pop()}.yml").read_text(encoding="utf-8")
        pending.extend(IMPORTED_PLAYBOOK.findall(source))
        text += source
    # A message may also mention the variable of a role that the playbook does not run.
    declared = {name for role in (COLLECTION / "roles").iterdir() for name in options_of(role.name)}
    own: Options = {name: {} for name in PLAYBOOK_VARIABLE.findall(text) if name and name not in declared}
    return own | variables_of_roles(INCLUDED_ROLE.findall(text))


def check_role(task: Any, task_vars: Mapping[str, Any], templar: Any) -> None:
    """Check the settings if a user's own play reaches a task that one of our roles runs only once.

    The collection's playbooks have checked the settings of all their roles in their first task.
    """
    is_ours = task_vars.get("ansible_collection_name") == PREFIX.rstrip(".")
    if not is_ours or not task.run_once or task_vars.get("__pve_records_results"):
        return
    names = [task_vars["ansible_role_name"], *task_vars.get("ansible_parent_role_names", [])]
    roles = [name.removeprefix(PREFIX) for name in names if name.startswith(PREFIX)]
    group = templar.template(task_vars.get("pve_group", "proxmox_nodes"))
    if refusal := difference_error(variables_of_roles(roles), group, task_vars, templar):
        raise AnsibleActionFail(refusal)


def difference_error(options: Options, group: str, task_vars: Mapping[str, Any], templar: Any) -> str | None:
    """Return an error message if one of these settings differs between the group's hosts in the play."""
    in_play = task_vars["ansible_play_hosts_all"]
    hosts = [host for host in task_vars["groups"].get(group, []) if host in in_play]
    values = Values(task_vars, templar)
    differences = []
    for name in sorted(options.keys() - exceptions()["per_host"]):
        option, given = options[name], values.by_host(name, options[name], hosts)
        hosts_by_value: dict[str, list[str]] = {}
        for host, value in given.items():
            effective = option.get("default") if value is None else value
            hosts_by_value.setdefault(canonical(name, option.get("type", "raw"), effective), []).append(host)
        if len(hosts_by_value) <= 1:
            continue
        first, *others = hosts_by_value.values()
        is_only_value = all(given[host] is None for hosts in others for host in hosts)
        if is_only_value and name in exceptions()["first_host_suffices"]:
            Display().warning(
                f"{name} applies to the whole cluster, but is set only for {', '.join(first)}, so it depends "
                f"on the order of the hosts: set it for the group {group} instead"
            )
            continue
        shown = [
            f"{describe(option, given[hosts[0]])} for {', '.join(hosts)}" for hosts in hosts_by_value.values()
        ]
        differences.append(f"\n- {name} is {'; '.join(shown)}")
    if not differences:
        return None
    return (
        "nothing was changed: these settings apply to the whole cluster, but differ between hosts. Set each "
        f"of them once for the group {group}, and remove it from the hosts and their other groups"
        + "".join(differences)
    )


class Values:
    """Evaluates variables as each host would in the current task."""

    def __init__(self, task_vars: Mapping[str, Any], templar: Any) -> None:
        """Prepare the evaluation, given the task's variables."""
        self._task_vars, self._templar = task_vars, templar
        self._host_vars = functools.cache(functools.partial(untemplated_variables, task_vars["hostvars"]))

    def by_host(self, name: str, option: dict[str, Any], hosts: list[str]) -> dict[str, Any]:
        """Return each host's value, which is None if the variable is not set.

        A value that cannot be evaluated is left out. It may need a fact or a vault password that this run
        does not have, and a task that uses it reports the error.
        """
        values: dict[str, Any] = {}
        for host in hosts:
            with contextlib.suppress(AnsibleError):
                host_vars = self._host_vars(host)
                source = self._task_vars if self._is_overridden(name, option) else host_vars
                if name not in source:
                    values[host] = None
                    continue
                variables = ChainMap(host_vars, dict(self._task_vars))
                templar = self._templar.copy_with_new_env(available_variables=variables)
                # Template the value inside a mapping, so that it may be `omit`.
                values[host] = templar.template({name: source[name]}).get(name)
        return values

    def _is_overridden(self, name: str, option: dict[str, Any]) -> bool:
        """Return whether the play sets the variable, which takes precedence over the hosts' values."""
        value, own = self._task_vars.get(name), self._host_vars(self._task_vars["inventory_hostname"])
        if name in own:
            return bool(value != own[name])
        # Role defaults are among the task's variables too. A computed default uses internal variables.
        return value is not None and value != option.get("default") and "__pve_" not in str(value)


def canonical(name: str, kind: str, value: Any) -> str:
    """Return a text that is the same for all spellings of a value."""
    if value is None or value in ("", [], {}):
        return ""
    if isinstance(value, Mapping):
        return json.dumps(sorted((str(key), canonical(name, "raw", item)) for key, item in value.items()))
    if kind in ("list", "raw") and isinstance(value, str) and "," in value:
        value = [item.strip() for item in value.split(",") if item.strip()]
    if isinstance(value, (list, tuple)):
        return ",".join(sorted(canonical(name, "raw", item) for item in value))
    if kind == "bool":
        return str(boolean(value, strict=False))
    if NETWORK_VARIABLE.fullmatch(name):
        with contextlib.suppress(ValueError):
            return str(ipaddress.ip_network(str(value), strict=False))
    return str(value)


def describe(option: dict[str, Any], value: Any) -> str:
    """Return a value as it is shown in a message."""
    if value is None:
        return "not set"
    if option.get("no_log"):
        return "one secret"
    text = json.dumps(value, default=str, ensure_ascii=False)
    return text if len(text) <= MAX_SHOWN_LENGTH else text[:MAX_SHOWN_LENGTH] + "…"
