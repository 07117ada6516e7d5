# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Makes sddc.pve.default the screen output of these playbooks where no stdout_callback is set.

Ansible looks for its callback "default" beside a playbook first.
"""

from __future__ import annotations

import sys

# Ansible loads this file under the module name of its own callback, on which ours is built.
del sys.modules[__name__]

try:
    from ansible_collections.sddc.pve.plugins.callback.default import DOCUMENTATION, CallbackModule
except ModuleNotFoundError:  # a checkout that is not staged: Ansible says so at the first task that needs it
    from ansible.plugins.callback.default import DOCUMENTATION, CallbackModule

__all__ = ["DOCUMENTATION", "CallbackModule"]
