# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Adds the planned arguments and avoids duplicate output in the role `cluster`, and detects retries."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ansible_collections.sddc.pve.plugins.plugin_utils._ansible_internals import enclosing_blocks
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction
from ansible_collections.sddc.pve.plugins.plugin_utils._screen import deduplicate_diffs

if TYPE_CHECKING:
    from collections.abc import Mapping

DEFERRED_MESSAGE = "the join failed and will be rolled back: the reason is reported after the rollback"


class ActionModule(BinaryAction):
    """Action plugin for pve_cluster_join."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module, deferring the reason for a failure to the task that reports the rollback."""
        if planned := task_vars.get("__pve_join_args"):
            # These come from a member, which must not set internal arguments or replace those of the task.
            for name, value in self._templar.template(planned).items():
                if not name.startswith("_"):
                    self._task.args.setdefault(name, value)
        result = super()._run_module(task_vars)
        if not task_vars.get("__pve_batch"):
            return result
        if result.get("failed"):
            return {"cause": result.get("msg"), **result, "msg": DEFERRED_MESSAGE}
        return deduplicate_diffs(result, self._task, task_vars["inventory_hostname"])

    def add_arguments(self, arguments: dict[str, Any], task_vars: Mapping[str, Any]) -> None:
        """Keep the token of a failed join if the play may try the join again."""
        super().add_arguments(arguments, task_vars)
        has_rescue = any(getattr(block, "rescue", None) for block in enclosing_blocks(self._task))
        if arguments.get("join_tokens") and (self._task.until or self._task.retries or has_rescue):
            arguments.setdefault("keep_token", True)
