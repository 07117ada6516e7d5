# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Brings a variable of many hosts together, for a module that takes it. Knows nothing of what it means."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

DOCUMENTATION = """
name: collect
author: The sddc.pve contributors
version_added: 0.1.0
short_description: Bring a variable of many hosts together in one mapping
description:
  - Reads the variables of each host once. A host that lacks the value, or has C(null), is left out.
positional: variables, path
options:
  _input:
    type: raw
    required: true
    description: A list of hosts, or a mapping of other names to hosts. The result has the same keys.
  variables:
    type: dict
    required: true
    description: The variables of each host, as a rule C(hostvars).
  path:
    type: raw
    description:
      - The variable and the keys below it, as in V(found.info). Without it, all variables.
      - Of a list of paths, the first that the host has is taken.
  only:
    type: list
    elements: str
    description: The keys of the value that are kept.
  into:
    type: dict
    description: >-
      Mappings by the same keys as the result. All of them are returned, each with its value under the
      last key of O(path), if it has one.
"""
EXAMPLES = """
- name: Show the state of each host that answered
  ansible.builtin.debug:
    msg: "{{ ansible_play_hosts | sddc.pve.collect(hostvars, 'found.info', only=['state']) }}"
"""
RETURN = """
_value:
  type: dict
  description: The value of each host, in the order of the input, or of O(into).
"""


def at(value: Any, path: str) -> Any:
    """Return what is at a path of keys, or None."""
    for key in filter(None, path.split(".")):
        if not isinstance(value, Mapping) or key not in value:
            return None
        value = value[key]
    return value


def collect(
    hosts: Iterable[str] | Mapping[str, str],
    variables: Mapping[str, Any],
    path: str | Sequence[str] = "",
    only: Sequence[str] | None = None,
    into: Mapping[str, Mapping[str, Any]] | None = None,
) -> dict[str, Any]:
    """Return the value that each host has at the path."""
    paths = [path] if isinstance(path, str) else path
    host_of = hosts if isinstance(hosts, Mapping) else {host: host for host in hosts}
    found = {}
    for name, host in host_of.items():
        # Ansible works out all variables of a host each time that it is asked for them.
        own = variables[host]
        value = next((value for one in paths if (value := at(own, one)) is not None), None)
        if value is not None:
            found[name] = value if only is None else {key: value[key] for key in only if key in value}
    if into is None:
        return found
    key = paths[0].rpartition(".")[2]
    return {name: {**row, key: found[name]} if name in found else row for name, row in into.items()}


class FilterModule:
    """The filters of this file."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return them by name."""
        return {"collect": collect}
