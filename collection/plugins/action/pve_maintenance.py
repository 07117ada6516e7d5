# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Shows what a node waits for and how far its migrations are, which Ansible can't while a module runs."""

from __future__ import annotations

from typing import Any

from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction, display
from ansible_collections.sddc.pve.plugins.plugin_utils._screen import Reader, reader

# Seconds between two lines.
INTERIM = 30


class ActionModule(BinaryAction):
    """The action of the module."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module until it returns more than an interim result."""
        if self._task.async_val:
            return super()._run_module(task_vars)
        self._task.args["interim"] = INTERIM
        result, warnings = super()._run_module(task_vars), []
        while resume := result.get("resume"):
            warnings.extend(result.get("warnings", []))
            if not self._task.no_log:
                display.display(result["msg"], stderr=reader() in {Reader.PROGRAM, Reader.UNKNOWN})
            self._task.args["resume"] = resume
            result = super()._run_module(task_vars)
        self._task.args.pop("resume", None)
        return {**result, "warnings": [*warnings, *result.get("warnings", [])]} if warnings else result
