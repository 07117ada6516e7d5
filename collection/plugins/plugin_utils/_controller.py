# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Describes the controller to the modules, which must not reboot or stop it (observe/src/controller.rs)."""

from __future__ import annotations

import re
import socket
from pathlib import Path

# The interfaces that a node creates for its guests. There can be thousands, and none is a guest's own NIC.
GUEST_INTERFACE = re.compile(r"(tap|veth|fwbr|fwpr|fwln)\d")


def read(path: Path) -> str:
    """Return a value from /proc or /sys. Only Linux has them, and an interface can disappear at any time."""
    try:
        return path.read_text(encoding="ascii").strip()
    except OSError:
        return ""


def controller_environment(root: Path = Path("/")) -> dict[str, str]:
    """Return the environment variable with the controller's boot ID, host name and MAC addresses."""
    files = (root / "sys/class/net").glob("*/address")
    addresses = {read(path) for path in files if not GUEST_INTERFACE.match(path.parent.name)}
    fields = [read(root / "proc/sys/kernel/random/boot_id"), socket.gethostname()]
    return {"SDDC_PVE_CONTROLLER": ",".join(fields + sorted(mac for mac in addresses if mac.strip("0:")))}
