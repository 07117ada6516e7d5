# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests that Proxmox VE notifications use the same mail settings as alerts."""

from __future__ import annotations

import pytest
from ansible_collections.sddc.pve.plugins.filter.mail_route import mail_route


def test_display_names_are_dropped_and_the_login_is_the_sender() -> None:
    options = {
        "mail": "Jane Doe <jane@example.org>, ops@example.org",
        "smarthost": "mail.example.org",
        "login": "pve@example.org",
        "password": "x{{ y }}",
    }
    assert mail_route(options)["route"] == {
        "to": ["jane@example.org", "ops@example.org"],
        "sender": "pve@example.org",
        "server": "mail.example.org",
        "port": 587,
        "mode": "starttls",
        "login": "pve@example.org",
        "password": "x{{ y }}",
    }


@pytest.mark.parametrize(
    ("smarthost", "expected"),
    [
        ("", ("localhost", 25, "insecure")),
        ("smtps://mail.example.org", ("mail.example.org", 465, "tls")),
        ("[fd00::25]:587", ("fd00::25", 587, "starttls")),
    ],
)
def test_port_determines_the_tls_mode(smarthost: str, expected: tuple[str, int, str]) -> None:
    route = mail_route({"mail": "a@example.org", "smarthost": smarthost})["route"]
    assert (route["server"], route["port"], route["mode"]) == expected


def test_no_recipient_gives_no_route_and_errors_identify_the_variable() -> None:
    assert mail_route({"mail": ""}) == {"faults": []}
    assert mail_route({"mail": "absent"})["route"] == {"state": "absent"}
    assert mail_route({"mail": "jane"})["faults"][0].startswith("pve_notification_mail is 'jane'")
