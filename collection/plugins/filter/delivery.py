# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whether an alert has arrived, by Alertmanager's counters.

It is decided on the controller, since a monitoring host may be of any machine type.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable

DOCUMENTATION = """
name: delivery
author: The sddc.pve contributors
version_added: 0.1.0
short_description: Say which receivers of Alertmanager have not accepted an alert
description:
  - Compares two readings of Alertmanager's metrics.
positional: before, after
options:
  _input:
    type: list
    elements: str
    required: true
    description: The integrations that should send the alert, such as V(email).
  before:
    type: str
    required: true
    description: The metrics before the alert.
  after:
    type: str
    required: true
    description: The metrics now.
"""
EXAMPLES = """
- name: Check that a mail has arrived
  ansible.builtin.assert:
    that: (['email'] | sddc.pve.delivery(before.content, after.content)).missing == []
"""
RETURN = """
_value:
  type: dict
  description: The integrations that are still C(missing), and those that Alertmanager has C(given_up).
"""


def count(metrics: str, counter: str, way: str) -> float:
    """Return the sum of a counter over all its series of one integration."""
    line = rf'^alertmanager_{counter}_total\{{[^}}]*integration="{re.escape(way)}"[^}}]*\}} (\S+)$'
    return sum(map(float, re.findall(line, metrics, re.MULTILINE)))


def delivery(ways: list[str], before: str, after: str) -> dict[str, list[str]]:
    """Return the integrations without a successful request since before, and those that were given up.

    Alertmanager counts a notification before it tries to send it, and as failed only when it gives up.
    """

    def new(counter: str, way: str) -> float:
        return count(after, counter, way) - count(before, counter, way)

    return {
        "missing": [
            way
            for way in ways
            if new("notification_requests", way) <= new("notification_requests_failed", way)
        ],
        "given_up": [way for way in ways if new("notifications_failed", way) > 0],
    }


class FilterModule:
    """The filters of this file."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return them by name."""
        return {"delivery": delivery}
