# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Registers the API secrets that pve_access_info returns for masking."""

from __future__ import annotations

from typing import Any

from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction
from ansible_collections.sddc.pve.plugins.plugin_utils._masking import register


class ActionModule(BinaryAction):
    """Action plugin for pve_access_info."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module. Its task has `no_log`, but later tasks that use the secrets may not."""
        result = super()._run_module(task_vars)
        register(result.get("secrets", {}).values())
        return result
