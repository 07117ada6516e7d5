# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reconnects to a node after a network change. Without a new connection, the node rolls the change back."""

from __future__ import annotations

import secrets
import time
from typing import Any

from ansible.errors import AnsibleConnectionFailure
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction, display

# Seconds allowed for staging the change and restoring the old file, in addition to the confirmation period.
TIMEOUT_MARGIN = 90
# Seconds between connection attempts, which may fail immediately.
RETRY_INTERVAL = 1


class ActionModule(BinaryAction):
    """Action plugin for pve_network."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module, then rerun it over new connections until the change is confirmed or rolled back."""
        if self._task.check_mode or self._task.async_val:
            return super()._run_module(task_vars)
        # Fail immediately, instead of waiting, if the node is unreachable before the change.
        self._low_level_execute_command("true", sudoable=False)
        self._task.args["attempt"] = secrets.token_hex(8)
        try:
            first = super()._run_module(task_vars)
        except AnsibleConnectionFailure:
            first = {"changed": True, "on_trial": self._task.args.get("undo_after") or 45}
        if not first.get("on_trial"):
            return first
        latest = self._reconnect(int(first["on_trial"]) + TIMEOUT_MARGIN, task_vars)
        return latest if latest.get("failed") else {**latest, **first, "changed": True, "on_trial": 0}

    def _reconnect(self, seconds: int, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Reconnect until the change is no longer awaiting confirmation, and return the module's result."""
        deadline = time.monotonic() + seconds
        reason = "the old connection is still in use"
        while time.monotonic() < deadline:
            self._connection.reset()
            try:
                result = super()._run_module(task_vars)
            except AnsibleConnectionFailure as error:
                reason = str(error)
                display.display(f"{task_vars['inventory_hostname']} is not responding yet: waiting for it")
            else:
                if not result.get("on_trial"):
                    return result
            time.sleep(RETRY_INTERVAL)
        msg = f"could not reconnect within {seconds} s of the network change: check the node's console"
        return {"failed": True, "msg": f"{msg}\n  {reason}"}
