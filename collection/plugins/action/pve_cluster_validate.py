# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells pve_cluster_validate what a user's play knows about the hosts that the task names."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction
from ansible_collections.sddc.pve.plugins.plugin_utils._formation import is_users_task, node_name_record

if TYPE_CHECKING:
    from collections.abc import Mapping


class ActionModule(BinaryAction):
    """Action plugin for pve_cluster_validate."""

    def add_arguments(self, arguments: dict[str, Any], task_vars: Mapping[str, Any]) -> None:
        """Add the node behind each inventory name, and the hosts that have dropped out of the play."""
        super().add_arguments(arguments, task_vars)
        if not is_users_task(task_vars):
            return
        lists = [arguments.get("nodes"), arguments.get("offline_nodes")]
        names = [name for names in lists if isinstance(names, list) for name in names]
        hosts = [name for name in names if name in task_vars["groups"]["all"]]
        aliases = {host: alias for host in hosts if (alias := node_of(host, task_vars)) != host}
        dropped_out = set(task_vars["ansible_play_hosts_all"]) - set(task_vars["ansible_play_hosts"])
        if aliases:
            arguments["host_aliases"] = aliases
        if failed := [host for host in hosts if host in dropped_out]:
            arguments["failed_hosts"] = failed


def node_of(host: str, task_vars: Mapping[str, Any]) -> str:
    """Return the name that the host's node has reported, or else its name or address in the inventory."""
    if name := node_name_record(host).read():
        return name
    variables = task_vars["hostvars"][host]
    return str(variables.get("pve_node_name") or variables.get("ansible_host") or host)
