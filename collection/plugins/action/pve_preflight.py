# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Records what a node's preflight has found, for the other tasks of a user's play."""

from __future__ import annotations

import json
from typing import Any

from ansible.errors import AnsibleConnectionFailure
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction
from ansible_collections.sddc.pve.plugins.plugin_utils._formation import (
    founder_record,
    is_users_task,
    node_name_record,
    preflight_record,
    target_host,
)

MAX_ERROR_LENGTH = 200


class ActionModule(BinaryAction):
    """Action plugin for pve_preflight."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module. If the node is a member, no other host of the play may create the cluster."""
        if not is_users_task(task_vars):
            return super()._run_module(task_vars)
        host = target_host(self._task, task_vars)
        try:
            result = super()._run_module(task_vars)
        except AnsibleConnectionFailure as error:
            self._record(host, {"failed": True, "msg": str(error)})
            # The message is all that pve_cluster_create learns about an unreachable host.
            raise AnsibleConnectionFailure(f"{host}: {error}") from None
        self._record(host, result)
        if name := result.get("node"):
            node_name_record(host).replace(name)
            founder = founder_record(self._task)
            if result.get("is_member"):
                founder.propose(host)
            elif founder.read() == host:
                # The play has reset the node since its last check.
                founder.remove()
        return result

    def _record(self, host: str, result: dict[str, Any]) -> None:
        """Record what pve_cluster_create needs to know about a result that it is not given."""
        summary = {"ok": bool(result.get("ok", not result.get("failed"))), "links": result.get("links", [])}
        if not result.get("node"):
            summary["error"] = " ".join(str(result.get("msg")).split())[:MAX_ERROR_LENGTH]
        preflight_record(self._task, host).replace(json.dumps(summary))
