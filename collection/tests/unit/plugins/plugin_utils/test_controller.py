# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests the description of the controller."""

import socket
from pathlib import Path

from ansible_collections.sddc.pve.plugins.plugin_utils._controller import controller_environment


def test_description_has_the_boot_id_the_name_and_the_own_nics(tmp_path: Path) -> None:
    for name, text in {
        "proc/sys/kernel/random/boot_id": "b1",
        "sys/class/net/lo/address": "00:00:00:00:00:00",
        "sys/class/net/eth0/address": "bc:24:11:00:00:01",
        "sys/class/net/tap100i0/address": "fe:24:11:00:00:02",
    }.items():
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text(f"{text}\n")
    expected = f"b1,{socket.gethostname()},bc:24:11:00:00:01"
    assert controller_environment(tmp_path) == {"SDDC_PVE_CONTROLLER": expected}


def test_system_other_than_linux_has_only_a_name(tmp_path: Path) -> None:
    assert controller_environment(tmp_path) == {"SDDC_PVE_CONTROLLER": f",{socket.gethostname()}"}
