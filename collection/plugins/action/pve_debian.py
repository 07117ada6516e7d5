# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reconnects to a host after packages are installed. Without a new connection, the host rolls back."""

from __future__ import annotations

import time
from typing import Any

from ansible.errors import AnsibleConnectionFailure
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction, display

# Seconds allowed for a reboot, in addition to the confirmation period (`undo_after`).
BOOT_TIMEOUT = 900
# Seconds between connection attempts.
RETRY_INTERVAL = 3
# Maximum number of attempts at an installation stage if the connection keeps dropping.
MAX_ATTEMPTS = 3


class ActionModule(BinaryAction):
    """Action plugin for pve_debian."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module, then confirm over a new connection if packages may have been installed."""
        arguments = self._task.args
        if self._task.check_mode or self._task.async_val or arguments.get("confirm"):
            return super()._run_module(task_vars)
        # Fail immediately, instead of waiting, if the host is unreachable before the change.
        self._low_level_execute_command("true", sudoable=False)
        for _attempt in range(MAX_ATTEMPTS):
            try:
                result = super()._run_module(task_vars)
            except AnsibleConnectionFailure:
                confirmed = self._confirm(int(arguments.get("timeout") or 3600), task_vars)
                if confirmed.get("failed"):
                    return confirmed
                continue
            if result.get("failed"):
                confirmed = self._confirm(0, task_vars)
                if confirmed.get("failed") and confirmed.get("msg") != result.get("msg"):
                    return {**result, "msg": f"{result.get('msg')}\n{confirmed.get('msg')}"}
            elif result.get("reboot") and (confirmed := self._confirm(0, task_vars)).get("failed"):
                return confirmed
            return result
        return {
            "failed": True,
            "msg": f"the connection was lost {MAX_ATTEMPTS} times: run the playbook again",
        }

    def _confirm(self, install_timeout: int, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Reconnect until the installation has finished, and return the module's result.

        `install_timeout` is the number of seconds that the installation may still take.
        """
        seconds = install_timeout + int(self._task.args.get("undo_after") or 300) + BOOT_TIMEOUT
        deadline = time.monotonic() + seconds
        reason = "the packages are still being installed"
        self._task.args["confirm"] = True
        try:
            while time.monotonic() < deadline:
                self._connection.reset()
                try:
                    result = super()._run_module(task_vars)
                except AnsibleConnectionFailure as error:
                    if reason != str(error):
                        display.display(
                            f"{task_vars['inventory_hostname']} is not responding: waiting for it"
                        )
                    reason = str(error)
                else:
                    if not result.get("is_at_work"):
                        return result
                time.sleep(RETRY_INTERVAL)
        finally:
            del self._task.args["confirm"]
        msg = f"could not reconnect within {seconds} s of installing packages: check the host's console"
        return {"failed": True, "msg": f"{msg}\n  {reason}"}
