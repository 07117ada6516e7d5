# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Returns the checks that a step of a role must ignore."""

from __future__ import annotations

DOCUMENTATION = """
name: ignored
author: The sddc.pve contributors (@sddc-pve)
version_added: 1.2.0
short_description: Select the checks that a step of a role ignores
description:
  - Reads C(pve_ignore_checks) from all nodes, and returns the entries that apply to one step. Only the
    collection's roles use this lookup.
  - Fails if an entry names a check or a node that does not exist.
options:
  _terms:
    type: list
    elements: raw
    required: true
    description: >-
      The step, such as V(preflight), followed by any lists or comma-separated strings of IDs to add to the
      result.
  about:
    type: raw
    description: The nodes that the step checks. The default is the task's host.
"""
EXAMPLES = """
- name: Show the preflight checks that this node ignores
  ansible.builtin.debug:
    msg: "{{ query('sddc.pve.ignored', 'preflight', pve_preflight_ignore) }}"
"""
RETURN = """
_list:
  type: list
  elements: str
  description: The value for the option C(ignore) of the step's module.
"""

from typing import Any

from ansible.plugins.lookup import LookupBase
from ansible_collections.sddc.pve.plugins.plugin_utils._ignore import IgnoredChecks, split


class LookupModule(LookupBase):  # type: ignore[misc]
    """The lookup plugin."""

    def run(self, terms: list[Any], variables: Any = None, **options: Any) -> list[str]:
        """Return the additional IDs, followed by the entries of pve_ignore_checks."""
        step, *additional = terms
        selected = IgnoredChecks(variables, self._templar).select(step, options.get("about"))
        return list(dict.fromkeys(split(additional) + selected))
