# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lets a user's play create a cluster only once, and tells the module which links the play uses."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from ansible import constants
from ansible_collections.sddc.pve.plugins.plugin_utils import _other_hosts
from ansible_collections.sddc.pve.plugins.plugin_utils._ansible_internals import enclosing_blocks
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction
from ansible_collections.sddc.pve.plugins.plugin_utils._formation import (
    founder_record,
    is_users_task,
    preflight_record,
    target_host,
)
from ansible_collections.sddc.pve.plugins.plugin_utils._strategy import UNSYNCHRONISED_STRATEGIES

MAX_LINKS = 8


def preflight_results(arguments: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the well-formed entries of the option. The module refuses any others."""
    results = arguments.get("preflight_results")
    return [entry for entry in results if isinstance(entry, Mapping)] if isinstance(results, list) else []


def are_links_final(task: Any) -> bool:
    """Return whether the play has a join task, and none that may specify links. Includes are not searched."""
    blocks = [*task.get_play().compile(), *enclosing_blocks(task)]
    tasks = [other for block in blocks if hasattr(block, "get_tasks") for other in block.get_tasks()]
    joins = [other for other in tasks if other.action.endswith("pve_cluster_join")]
    # A name that begins with an underscore stands for arguments that come from a template.
    return bool(joins) and not any(
        "links" in str(join.module_defaults) or any(name.startswith(("_", "links")) for name in join.args)
        for join in joins
    )


class ActionModule(BinaryAction):
    """Action plugin for pve_cluster_create."""

    _play_arguments: Mapping[str, Any] = {}

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module, and warn if the play has not passed on the links that the inventory sets."""
        # A caller that uses the nodes' locks has chosen the founder itself.
        if is_users_task(task_vars) and not self._task.args.get("claim"):
            self._play_arguments = self._describe_play(task_vars)
        result = super()._run_module(task_vars)
        is_new_cluster = result.get("changed") and result.get("config_version") in {None, 1}
        if is_new_cluster and (unused := self._unused_links(task_vars)):
            result.setdefault("warnings", []).append(
                f"the inventory sets link {', '.join(unused)}, but the modules do not read variables: pass "
                "the links to pve_preflight as link0, link1 and so on. To change the links of an existing "
                "cluster, run sddc.pve.links"
            )
        return result

    def add_arguments(self, arguments: dict[str, Any], task_vars: Mapping[str, Any]) -> None:
        """Add what is known about the play."""
        super().add_arguments(arguments, task_vars)
        arguments.update(self._play_arguments)

    def _describe_play(self, task_vars: Mapping[str, Any]) -> dict[str, Any]:
        """Return the arguments that say which host creates the cluster, and what the other hosts are in."""
        task, arguments = self._task, dict[str, Any]()
        host = target_host(task, task_vars)
        if own_preflight := preflight_record(task, host).read():
            arguments["own_preflight"] = json.loads(own_preflight)
        nodes = [str(result.get("node")) for result in preflight_results(task.args)]
        if nodes and are_links_final(task):
            arguments["are_links_final"] = True

        is_separate = _other_hosts.is_separate_group(task, task_vars, nodes)
        related = [] if is_separate else _other_hosts.related_hosts(task, task_vars["groups"], host)
        checked = _other_hosts.preflights(task, related)
        name = str(task.args.get("cluster_name"))
        if member := next((other for other in related if checked[other].get("member_of") == name), None):
            return {**arguments, "other_founder": member}

        # The module's own choice from the results does not depend on which host is the fastest.
        module_chooses = len(nodes) > 1 and self._runs_on_every_host(task_vars)
        candidate = nodes[0] if module_chooses else host
        records = [founder_record(task, node) for node in sorted(nodes) if is_separate] or [
            founder_record(task)
        ]
        founders = (record.propose(candidate) for record in records)
        if other_founder := next((founder for founder in founders if founder != candidate), None):
            return {**arguments, "other_founder": other_founder}
        if not module_chooses:
            arguments["is_only_founder"] = True
        if other_hosts := self._ask(_other_hosts.unknown_hosts(task, checked), host, task_vars):
            arguments["other_hosts"] = other_hosts
        return arguments

    def _ask(
        self, unknown: Mapping[str, str | None], host: str, task_vars: Mapping[str, Any]
    ) -> dict[str, Any]:
        """Return the state of the hosts that may be members, unless this host is in a cluster itself."""
        command = f"test -e {_other_hosts.COROSYNC_CONF}"
        if not unknown or self._low_level_execute_command(command, sudoable=False)["rc"] == 0:
            return {}
        # Other hosts get the password only if it is from the command line.
        variables = task_vars.get("ansible_delegated_vars", {}).get(host, task_vars)
        has_own_password = any(name in variables for name in constants.MAGIC_VARIABLE_MAPPING["password"])
        return _other_hosts.ask(
            self._task, unknown, None if has_own_password else self._play_context.password
        )

    def _unused_links(self, task_vars: Mapping[str, Any]) -> list[str]:
        """Return the numbers of the links that the host's variables set, and that the task was not given."""
        results = preflight_results(self._task.args)
        given = [link for source in (self._task.args, *results) for link in source.get("links") or []]
        networks = self._templar.template(task_vars.get("pve_links"))
        wanted = {str(number) for number in range(MAX_LINKS) if f"pve_link{number}" in task_vars}
        wanted.update(map(str, networks if isinstance(networks, Mapping) else []))
        unused = wanted - {str(link.get("number")) for link in given if isinstance(link, Mapping)}
        return sorted(unused) if results else []

    def _runs_on_every_host(self, task_vars: Mapping[str, Any]) -> bool:
        """Return whether the play has several hosts, and does not choose one of them for this task."""
        task = self._task
        runs_once = task.run_once and not task.get_play().strategy.endswith(UNSYNCHRONISED_STRATEGIES)
        return len(task_vars["ansible_play_hosts_all"]) > 1 and not (
            runs_once or task.delegate_to or task.when
        )
