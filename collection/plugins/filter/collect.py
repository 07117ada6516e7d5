# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Collects one variable from many hosts, as input for a module. The values are not interpreted."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

DOCUMENTATION = """
name: collect
author: The sddc.pve contributors
version_added: 0.1.0
short_description: Collect a variable from many hosts into one mapping
description:
  - Reads the variables of each host once. Hosts on which the value is missing or C(null) are omitted.
positional: variables, path
options:
  _input:
    type: raw
    required: true
    description: A list of hosts, or a mapping from arbitrary names to hosts. The result has the same keys.
  variables:
    type: dict
    required: true
    description: The variables of each host, usually C(hostvars).
  path:
    type: raw
    description:
      - The variable name followed by any nested keys, such as V(found.info). The default is all variables.
      - If this is a list of paths, the first one that exists on the host is used.
  only:
    type: list
    elements: str
    description: Keep only these keys of each value.
  into:
    type: dict
    description: >-
      Existing mappings to add the values to, keyed like the result. All of them are returned. Each collected
      value is added to its mapping under the last key of O(path).
"""
EXAMPLES = """
- name: Show the state of each host that responded
  ansible.builtin.debug:
    msg: "{{ ansible_play_hosts | sddc.pve.collect(hostvars, 'found.info', only=['state']) }}"
"""
RETURN = """
_value:
  type: dict
  description: The value of each host, in the order of the input or, if it is set, of O(into).
"""


def value_at(value: Any, path: str) -> Any:
    """Return the value at a dotted path, or None if there is none."""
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
    """Return each host's value at the path."""
    paths = [path] if isinstance(path, str) else path
    host_of = hosts if isinstance(hosts, Mapping) else {host: host for host in hosts}
    collected = {}
    for name, host in host_of.items():
        # Look the host up only once, because Ansible computes all of its variables on every lookup.
        host_vars = variables[host]
        value = next(
            (value for candidate in paths if (value := value_at(host_vars, candidate)) is not None), None
        )
        if value is not None:
            collected[name] = value if only is None else {key: value[key] for key in only if key in value}
    if into is None:
        return collected
    key = paths[0].rpartition(".")[2]
    return {name: {**row, key: collected[name]} if name in collected else row for name, row in into.items()}


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filters by name."""
        return {"collect": collect}
