# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Brings a machine that has installed packages the new connection without which it goes back."""

from __future__ import annotations

import time
from typing import Any

from ansible.errors import AnsibleConnectionFailure
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction, display

# Seconds for a machine to reboot, beside its trial.
BOOT = 900
# Between two connections.
PAUSE = 3
# Of a stage whose connection is lost.
TRIES = 3


class ActionModule(BinaryAction):
    """The action of the module."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module, and get in once more over a new connection if packages may have run."""
        arguments = self._task.args
        if self._task.check_mode or self._task.async_val or arguments.get("confirm"):
            return super()._run_module(task_vars)
        # A machine that can't be reached before the change is not waited for.
        self._low_level_execute_command("true", sudoable=False)
        for _ in range(TRIES):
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
        return {"failed": True, "msg": f"the connection was lost {TRIES} times: run this again"}

    def _confirm(self, work: int, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Return the first answer after the packages, which may take `work` seconds more."""
        seconds = work + int(self._task.args.get("undo_after") or 300) + BOOT
        end = time.monotonic() + seconds
        reason = "the packages are still being installed"
        self._task.args["confirm"] = True
        try:
            while time.monotonic() < end:
                self._connection.reset()
                try:
                    result = super()._run_module(task_vars)
                except AnsibleConnectionFailure as error:
                    if reason != str(error):
                        display.display(f"{task_vars['inventory_hostname']} does not answer: waiting for it")
                    reason = str(error)
                else:
                    if not result.get("is_at_work"):
                        return result
                time.sleep(PAUSE)
        finally:
            del self._task.args["confirm"]
        msg = f"no new connection got in for {seconds} s after the packages: check the machine's console"
        return {"failed": True, "msg": f"{msg}\n  {reason}"}
