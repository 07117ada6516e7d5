# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests when the test alert counts as delivered."""

import pytest
from ansible_collections.sddc.pve.plugins.filter.delivery import delivery


def metrics(requests, refused, given_up=0):
    return (
        f'alertmanager_notification_requests_total{{integration="email"}} {requests}\n'
        f'alertmanager_notification_requests_failed_total{{integration="email"}} {refused}\n'
        'alertmanager_notifications_failed_total{integration="email",reason="clientError"} 0\n'
        f'alertmanager_notifications_failed_total{{integration="email",reason="other"}} {given_up}\n'
    )


@pytest.mark.parametrize(
    ("after", "missing", "given_up"),
    [
        (metrics(6, 2), [], []),
        (metrics("1e+06", 4), [], []),
        (metrics(5, 2), ["email"], []),
        (metrics(8, 5), ["email"], []),
        (metrics(8, 5, 1), ["email"], ["email"]),
        ("", ["email"], []),
    ],
)
def test_only_a_new_successful_request_counts_as_delivery(after, missing, given_up):
    assert delivery(["email"], metrics(5, 2), after) == {"missing": missing, "given_up": given_up}


def test_integrations_are_evaluated_separately():
    assert delivery(["email", "slack"], metrics(0, 0), metrics(1, 0))["missing"] == ["slack"]
