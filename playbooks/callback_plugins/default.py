# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Makes sddc.pve.default the output callback of these playbooks unless stdout_callback is set.

This works because Ansible searches the playbook's directory first for the callback named "default".
"""

from __future__ import annotations

import sys

# Ansible loads this file under the module name of its built-in callback, which our callback must import.
del sys.modules[__name__]

try:
    from ansible_collections.sddc.pve.plugins.callback.default import DOCUMENTATION, CallbackModule
except ModuleNotFoundError:  # Unstaged checkout: Ansible reports the missing collection at its first use.
    from ansible.plugins.callback.default import DOCUMENTATION, CallbackModule

__all__ = ["DOCUMENTATION", "CallbackModule"]
