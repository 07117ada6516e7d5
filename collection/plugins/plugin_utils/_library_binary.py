# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Replaces `_binary.py` in the action plugins that are copied into a role. Ansible uploads the module."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ansible_collections.sddc.pve.plugins.plugin_utils._ansible_internals import ArgumentAdder
from ansible_collections.sddc.pve.plugins.plugin_utils._screen import hide_large_fields

if TYPE_CHECKING:
    from collections.abc import Mapping


class BinaryAction(ArgumentAdder):
    """Base action plugin for the modules in a role's library."""

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Run the module that the task's action refers to."""
        result: dict[str, Any] = super().run(tmp, task_vars)
        result.update(self._run_module(task_vars or {}))
        return hide_large_fields(result, self._task)

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module and return its result."""
        wrap_async = self._task.async_val and not self._connection.has_native_async
        result: dict[str, Any] = self._execute_module(task_vars=task_vars, wrap_async=wrap_async)
        return result

    def add_arguments(self, arguments: dict[str, Any], task_vars: Mapping[str, Any]) -> None:
        """Add nothing. Each of the plugins adds its own arguments."""
