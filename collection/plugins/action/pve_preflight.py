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
        """Run the module, and record what pve_cluster_create needs to know about the host."""
        if not is_users_task(task_vars):
            return super()._run_module(task_vars)
        host = target_host(self._task, task_vars)
        record = preflight_record(self._task, host)
        try:
            result = super()._run_module(task_vars)
        except AnsibleConnectionFailure as error:
            reason = " ".join(str(error).split())[:MAX_ERROR_LENGTH]
            record.replace(json.dumps({"ok": False, "links": [], "error": reason}))
            # The message is all that pve_cluster_create learns about an unreachable host.
            raise AnsibleConnectionFailure(f"{host}: {error}") from None
        summary = {"ok": bool(result.get("ok", not result.get("failed"))), "links": result.get("links", [])}
        if name := result.get("node"):
            node_name_record(host).replace(name)
            summary["member_of"] = (
                str(self._task.args.get("cluster_name")) if result.get("is_member") else None
            )
            if not result.get("is_member") and (founder := founder_record(self._task)).read() == host:
                # The play may have reset the node.
                founder.remove()
        record.replace(json.dumps(summary))
        return result
