# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Converts the monitoring role's mail settings into the form that Proxmox VE notifications require."""

from __future__ import annotations

from email.utils import parseaddr
from typing import TYPE_CHECKING, Any

from ansible_collections.sddc.pve.plugins.filter.alertmanager import (
    IMPLICIT_TLS_PORT,
    InvalidSettingError,
    parse_addresses,
    smtp_settings,
)

if TYPE_CHECKING:
    from collections.abc import Callable

DOCUMENTATION = """
name: mail_route
author: The sddc.pve contributors
version_added: 0.1.0
short_description: Build the mail option of pve_datacenter from the variables of the monitoring role
description:
  - Accepts the same notations for addresses and mail servers as the P(sddc.pve.alertmanager#filter) filter.
options:
  _input:
    type: dict
    required: true
    description: >-
      The keys C(mail) (the recipients, or V(absent)), C(smarthost), C(sender), C(login) and C(password).
"""
EXAMPLES = """
- name: Show how mail would be sent
  ansible.builtin.debug:
    msg: "{{ ({'mail': 'admin@example.org'} | sddc.pve.mail_route).route }}"
"""
RETURN = """
_value:
  type: dict
  description: >-
    Any errors in the input in C(faults), and the mail settings in C(route). C(route) is omitted if there are
    errors or no recipients.
"""


def mail_route(options: dict[str, Any]) -> dict[str, Any]:
    """Return the mail route and any errors in the settings."""
    if not options.get("mail"):
        return {"faults": []}
    if options["mail"] == "absent":
        return {"route": {"state": "absent"}, "faults": []}
    try:
        to = parse_addresses(options["mail"], "pve_notification_mail")
        sender, smarthost, starttls, login, password = smtp_settings(options, to)
    except InvalidSettingError as error:
        return {"faults": [str(error)]}
    server, _colon, port = smarthost.rpartition(":")
    route = {
        # Proxmox VE accepts only addresses without display names.
        "to": list(dict.fromkeys(parseaddr(address)[1] for address in to)),
        "sender": parseaddr(sender)[1],
        "server": server.strip("[]"),
        "port": int(port),
        "mode": "tls" if int(port) == IMPLICIT_TLS_PORT else "starttls" if starttls else "insecure",
        **({"login": login, "password": password} if login else {}),
    }
    return {"route": route, "faults": []}


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filters by name."""
        return {"mail_route": mail_route}
