# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Displays the progress of the resilver."""

from __future__ import annotations

from ansible_collections.sddc.pve.plugins.plugin_utils._progress import ProgressAction


class ActionModule(ProgressAction):
    """Action plugin for pve_zfs_replace."""
