# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Displays the progress of a module that can take a long time.

Ansible cannot display anything while a module is running, so the module returns interim results.
"""

from __future__ import annotations

from typing import Any

from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction, display
from ansible_collections.sddc.pve.plugins.plugin_utils._screen import Audience, audience

# Seconds between progress reports.
PROGRESS_INTERVAL = 30


class ProgressAction(BinaryAction):
    """The action plugin of a module that has the options `interim` and `resume`."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module repeatedly until it returns a final result."""
        if self._task.async_val:
            return super()._run_module(task_vars)
        self._task.args["interim"] = PROGRESS_INTERVAL
        result, warnings = super()._run_module(task_vars), []
        while resume := result.get("resume"):
            warnings.extend(result.get("warnings", []))
            if not self._task.no_log:
                display.display(result["msg"], stderr=audience() in {Audience.PROGRAM, Audience.UNKNOWN})
            self._task.args["resume"] = resume
            result = super()._run_module(task_vars)
        self._task.args.pop("resume", None)
        return {**result, "warnings": [*warnings, *result.get("warnings", [])]} if warnings else result
