# SPDX-License-Identifier: GPL-3.0-or-later
"""Proxmox VE's own mail takes the way that alerts take."""

from __future__ import annotations

import pytest
from ansible_collections.sddc.pve.plugins.filter.mail_route import mail_route


def test_names_are_left_out_and_a_login_is_the_sender() -> None:
    wanted = {
        "mail": "Jane Doe <jane@example.org>, ops@example.org",
        "smarthost": "mail.example.org",
        "login": "pve@example.org",
        "password": "x{{ y }}",
    }
    assert mail_route(wanted)["route"] == {
        "to": ["jane@example.org", "ops@example.org"],
        "sender": "pve@example.org",
        "server": "mail.example.org",
        "port": 587,
        "mode": "starttls",
        "login": "pve@example.org",
        "password": "x{{ y }}",
    }


@pytest.mark.parametrize(
    ("smarthost", "way"),
    [
        ("", ("localhost", 25, "insecure")),
        ("smtps://mail.example.org", ("mail.example.org", 465, "tls")),
        ("[fd00::25]:587", ("fd00::25", 587, "starttls")),
    ],
)
def test_the_port_decides_about_tls(smarthost: str, way: tuple[str, int, str]) -> None:
    route = mail_route({"mail": "a@example.org", "smarthost": smarthost})["route"]
    assert (route["server"], route["port"], route["mode"]) == way


def test_nobody_is_no_route_and_a_fault_names_its_variable() -> None:
    assert mail_route({"mail": ""}) == {"faults": []}
    assert mail_route({"mail": "absent"})["route"] == {"state": "absent"}
    assert mail_route({"mail": "jane"})["faults"][0].startswith("pve_notification_mail is 'jane'")
