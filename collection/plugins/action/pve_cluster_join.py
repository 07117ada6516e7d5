# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps the role `cluster` from showing anything of a join twice. Other plays get the module's result."""

from __future__ import annotations

from typing import Any

from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction
from ansible_collections.sddc.pve.plugins.plugin_utils._screen import with_each_diff_once

FOLLOWS = "the join failed: it is undone next, and the reason follows"


class ActionModule(BinaryAction):
    """The action of the module."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Leave the reason of a failure to the task that also says what came of undoing it."""
        result = super()._run_module(task_vars)
        if not task_vars.get("__pve_is_in_wave"):
            return result
        if result.get("failed"):
            return {"cause": result.get("msg"), **result, "msg": FOLLOWS}
        return with_each_diff_once(result, self._task, task_vars["inventory_hostname"])
