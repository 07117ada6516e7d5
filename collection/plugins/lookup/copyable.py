# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Passes on text that the user must copy, and saves it if Ansible would mask a part of it."""

from __future__ import annotations

DOCUMENTATION = """
name: copyable
author: The sddc.pve contributors (@sddc-pve)
version_added: 1.2.0
short_description: Save text for copying if Ansible would mask a part of it
description:
  - Returns its terms unchanged. Only the collection's roles and playbooks use this lookup.
  - If ansible-core 2.22 or later would mask a part of a term, the term is also written to a file in the home
    directory on the controller, and a warning names the file.
options:
  _terms:
    type: list
    elements: raw
    required: true
    description: The texts. Each is a string or a list of lines.
  file:
    type: str
    description: >-
      The name of a separate file for a text that cannot be displayed again. By default, the text is added to
      the run's other masked messages in C(~/sddc-unmasked.txt).
"""
EXAMPLES = """
- name: Show the path of the report
  ansible.builtin.debug:
    msg: "{{ lookup('sddc.pve.copyable', report_file) }}"
"""
RETURN = """
_list:
  type: list
  elements: raw
  description: The terms.
"""

from typing import Any

from ansible.errors import AnsibleError
from ansible.plugins.lookup import LookupBase
from ansible_collections.sddc.pve.plugins.plugin_utils._masking import is_masked, save, save_message


class LookupModule(LookupBase):  # type: ignore[misc]
    """The lookup plugin."""

    def run(self, terms: list[Any], variables: Any = None, **options: Any) -> list[Any]:
        """Save the terms if they would be masked, and return them."""
        text = "\n".join(term if isinstance(term, str) else "\n".join(term) for term in terms)
        name = options.get("file", "")
        # A part of the name may come from a node.
        if "/" in name:
            raise AnsibleError(f"the file name {name!r} contains a slash: specify a name without a directory")
        if is_masked(text):
            if name:
                save(name, text)
            else:
                save_message(text)
        return terms
