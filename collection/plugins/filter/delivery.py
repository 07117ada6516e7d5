# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Determines from Alertmanager's counters whether an alert was delivered.

This runs on the controller, because a monitoring host may have any architecture.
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
short_description: Report which Alertmanager integrations have not delivered an alert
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
    description: The metrics from before the alert was raised.
  after:
    type: str
    required: true
    description: The current metrics.
"""
EXAMPLES = """
- name: Check that the email was delivered
  ansible.builtin.assert:
    that: (['email'] | sddc.pve.delivery(before.content, after.content)).missing == []
"""
RETURN = """
_value:
  type: dict
  description: >-
    C(missing) lists the integrations that have not delivered the alert yet, and C(given_up) those that
    Alertmanager has stopped retrying.
"""


def count(metrics: str, counter: str, name: str) -> float:
    """Return the sum of a counter across all series of one integration."""
    pattern = rf'^alertmanager_{counter}_total\{{[^}}]*integration="{re.escape(name)}"[^}}]*\}} (\S+)$'
    return sum(map(float, re.findall(pattern, metrics, re.MULTILINE)))


def delivery(integrations: list[str], before: str, after: str) -> dict[str, list[str]]:
    """Return the integrations with no new successful request, and those that Alertmanager has given up on.

    Alertmanager counts a notification before it tries to send it, and counts it as failed only when it stops
    retrying.
    """

    def increase(counter: str, name: str) -> float:
        return count(after, counter, name) - count(before, counter, name)

    return {
        "missing": [
            name
            for name in integrations
            if increase("notification_requests", name) <= increase("notification_requests_failed", name)
        ],
        "given_up": [name for name in integrations if increase("notifications_failed", name) > 0],
    }


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filters by name."""
        return {"delivery": delivery}
