# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lets only one host of a user's play create a cluster of a given name, and warns about unused links."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction
from ansible_collections.sddc.pve.plugins.plugin_utils._formation import (
    founder_record,
    is_users_task,
    target_host,
)
from ansible_collections.sddc.pve.plugins.plugin_utils._strategy import UNSYNCHRONISED_STRATEGIES

LINK_VARIABLES = ["pve_links", *(f"pve_link{number}" for number in range(8))]


def preflight_results(arguments: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the well-formed entries of the option. The module refuses any others."""
    results = arguments.get("preflight_results")
    return [entry for entry in results if isinstance(entry, Mapping)] if isinstance(results, list) else []


class ActionModule(BinaryAction):
    """Action plugin for pve_cluster_create."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module, and warn if the play has not passed on the links that the inventory sets."""
        result = super()._run_module(task_vars)
        arguments = self._task.args
        results = preflight_results(arguments)
        has_links = arguments.get("links") or any(entry.get("links") for entry in results)
        unused = [name for name in LINK_VARIABLES if name in task_vars]
        if results and unused and not has_links and result.get("changed"):
            result.setdefault("warnings", []).append(
                f"the inventory sets {', '.join(unused)}, but the modules do not read variables: pass the "
                "links to pve_preflight as link0, link1 and so on. To change the links of an existing "
                "cluster, run sddc.pve.links"
            )
        return result

    def add_arguments(self, arguments: dict[str, Any], task_vars: Mapping[str, Any]) -> None:
        """Tell the module which host creates the cluster: the first one on which the task runs."""
        super().add_arguments(arguments, task_vars)
        # A caller that uses the nodes' locks has chosen the founder itself.
        if not is_users_task(task_vars) or arguments.get("claim"):
            return
        nodes = [str(result.get("node")) for result in preflight_results(arguments)]
        if len(nodes) > 1 and self._runs_on_every_host(task_vars):
            # The module chooses from the results, which does not depend on which host is the fastest.
            return
        host = target_host(self._task, task_vars)
        founder = founder_record(self._task, nodes).propose(host)
        arguments.update({"is_only_founder": True} if founder == host else {"other_founder": founder})

    def _runs_on_every_host(self, task_vars: Mapping[str, Any]) -> bool:
        """Return whether the play has several hosts, and does not choose one of them for this task."""
        task = self._task
        runs_once = task.run_once and not task.get_play().strategy.endswith(UNSYNCHRONISED_STRATEGIES)
        return len(task_vars["ansible_play_hosts_all"]) > 1 and not (
            runs_once or task.delegate_to or task.when
        )
