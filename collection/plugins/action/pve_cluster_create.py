# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lets only one host of a user's play create a cluster of a given name, and warns about unused links."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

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


class ActionModule(BinaryAction):
    """Action plugin for pve_cluster_create."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module, and warn if the play has not passed on the links that the inventory sets."""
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
        """Tell the module which host creates the cluster, and how its own preflight went."""
        super().add_arguments(arguments, task_vars)
        # A caller that uses the nodes' locks has chosen the founder itself.
        if not is_users_task(task_vars) or arguments.get("claim"):
            return
        host = target_host(self._task, task_vars)
        if own_preflight := preflight_record(self._task, host).read():
            arguments["own_preflight"] = json.loads(own_preflight)
        results = preflight_results(arguments)
        # The module's own choice from the results does not depend on which host is the fastest.
        module_chooses = len(results) > 1 and self._runs_on_every_host(task_vars)
        candidate = str(results[0].get("node")) if module_chooses else host
        if (founder := founder_record(self._task).propose(candidate)) != candidate:
            arguments["other_founder"] = founder
        elif not module_chooses:
            arguments["is_only_founder"] = True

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
