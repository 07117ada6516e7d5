# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The mail server that monitoring knows, as Proxmox VE's own notifications need it."""

from __future__ import annotations

from email.utils import parseaddr
from typing import TYPE_CHECKING, Any

from ansible_collections.sddc.pve.plugins.filter.alertmanager import (
    TLS_FROM_THE_START,
    UnusableError,
    mailboxes,
    submission,
)

if TYPE_CHECKING:
    from collections.abc import Callable

DOCUMENTATION = """
name: mail_route
author: The sddc.pve contributors
version_added: 0.1.0
short_description: Make the option mail of pve_datacenter from the variables of the role monitoring
description:
  - Understands addresses and mail servers as the filter P(sddc.pve.alertmanager#filter) does.
options:
  _input:
    type: dict
    required: true
    description: >-
      C(mail), which has the addresses or is V(absent), and C(smarthost), C(sender), C(login) and C(password).
"""
EXAMPLES = """
- name: See how the mail would go
  ansible.builtin.debug:
    msg: "{{ ({'mail': 'admin@example.org'} | sddc.pve.mail_route).route }}"
"""
RETURN = """
_value:
  type: dict
  description: The C(route), unless nobody is named or there are C(faults) in what was given.
"""


def mail_route(wanted: dict[str, Any]) -> dict[str, Any]:
    """Return the route, and what can't be understood."""
    if not wanted.get("mail"):
        return {"faults": []}
    if wanted["mail"] == "absent":
        return {"route": {"state": "absent"}, "faults": []}
    try:
        to = mailboxes(wanted["mail"], "pve_notification_mail")
        sender, smarthost, is_asked, login, password = submission(wanted, to)
    except UnusableError as error:
        return {"faults": [str(error)]}
    server, _colon, port = smarthost.rpartition(":")
    route = {
        # Proxmox VE takes addresses without names.
        "to": list(dict.fromkeys(parseaddr(one)[1] for one in to)),
        "sender": parseaddr(sender)[1],
        "server": server.strip("[]"),
        "port": int(port),
        "mode": "tls" if int(port) == TLS_FROM_THE_START else "starttls" if is_asked else "insecure",
        **({"login": login, "password": password} if login else {}),
    }
    return {"route": route, "faults": []}


class FilterModule:
    """The filters of this file."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return them by name."""
        return {"mail_route": mail_route}
