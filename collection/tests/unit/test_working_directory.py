# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests that output files are written to the working directory even if PWD is unset, as under sudo."""

import os
import subprocess
import sys
from pathlib import Path

COLLECTIONS = Path(__file__).resolve().parents[5]


def test_without_pwd_the_inventory_is_written_into_the_working_directory(tmp_path):
    environment = {name: value for name, value in os.environ.items() if name != "PWD"}
    environment["ANSIBLE_COLLECTIONS_PATH"] = str(COLLECTIONS)
    command = [Path(sys.executable).with_name("ansible-playbook"), "sddc.pve.inventory"]
    subprocess.run(
        command, cwd=tmp_path, env=environment, stdin=subprocess.DEVNULL, capture_output=True, check=True
    )
    assert "[proxmox_nodes]" in (tmp_path / "hosts.ini").read_text()
