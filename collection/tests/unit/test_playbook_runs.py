# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs playbooks with a stub in place of ssh, and tests what they ask of the nodes. No host is contacted."""

import json
import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

COLLECTIONS = Path(__file__).resolve().parents[5]
SSH = """#!{python}
import json, sys
with open(sys.argv[0] + ".calls", "a") as calls:
    print(json.dumps({{"ssh": sys.argv[1:-1], **json.load(sys.stdin)}}), file=calls)
info = {{"node": "pve1", "state": "member"}}
fields = {{"inventory": "[proxmox_nodes]", "info": info, "cluster_name": "lab"}}
print(json.dumps({{"changed": False, "msg": "done", **fields}}))
"""


@pytest.fixture
def playbook(tmp_path):
    """Run a playbook, and return its output and the arguments of each module call."""
    ssh, calls = tmp_path / "ssh", tmp_path / "ssh.calls"
    ssh.write_text(SSH.format(python=sys.executable))
    ssh.chmod(0o755)
    calls.touch()
    (tmp_path / "nodes.ini").write_text("[proxmox_nodes]\n192.0.2.1\n192.0.2.2\n")

    def run(name, *arguments):
        settings = {"COLLECTIONS_PATH": COLLECTIONS, "SSH_EXECUTABLE": ssh}
        process = subprocess.run(
            [sys.executable, "-m", "ansible", "playbook", f"sddc.pve.{name}", *arguments],
            env=os.environ
            | {"PWD": str(tmp_path)}
            | {f"ANSIBLE_{key}": str(value) for key, value in settings.items()},
            cwd=tmp_path,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        return SimpleNamespace(
            has_failed=process.returncode != 0,
            output=process.stdout,
            calls=[json.loads(line) for line in calls.read_text().splitlines()],
        )

    return run


@pytest.mark.parametrize(
    ("variables", "address", "port"),
    [
        ("pve_from=root@192.0.2.1:2222", "192.0.2.1", 2222),
        ("pve_from=[2001:db8::1]:2222", "2001:db8::1", 2222),
        ("pve_from=root@[2001:db8::1]", "2001:db8::1", None),
        ("pve_from=2001:db8::1:22", "2001:db8::1:22", None),
        ("pve_from=192.0.2.1 ansible_port=2222", "192.0.2.1", 2222),
    ],
)
def test_port_of_the_member_is_used_and_passed_on_to_the_inventory(playbook, variables, address, port):
    run = playbook("inventory", "-e", variables)
    assert not run.has_failed, run.output
    [call] = run.calls
    assert call["ssh"][-1] == address
    assert [word for word in call["ssh"] if word.startswith("Port=")] == ([f"Port={port}"] if port else [])
    assert str(call.get("port")) == str(port)


@pytest.mark.parametrize("destination", ["192.0.2.1:ssh", "[2001:db8::1]:65536", "root@"])
def test_invalid_destination_is_refused_before_connecting(playbook, destination):
    run = playbook("inventory", "-e", f"pve_from={destination}")
    assert "[USER@]ADDRESS[:PORT]" in run.output
    assert (run.has_failed, run.calls) == (True, [])


def calls_to(run, module):
    return [call for call in run.calls if call["_ansible_module_name"] == f"sddc.pve.{module}"]


@pytest.mark.parametrize(
    ("name", "arguments", "is_required"),
    [
        ("shutdown", [], True),
        ("shutdown", ["-e", "pve_shutdown_force=true"], False),
        ("update", [], True),
        ("upgrade", [], True),
        ("ceph", ["-e", "pve_ceph_keys=daemons"], True),
    ],
)
def test_every_member_must_be_in_the_inventory(playbook, name, arguments, is_required):
    run = playbook(name, "-i", "nodes.ini", "--limit", "192.0.2.1", *arguments)
    # The first call only determines the name of the cluster.
    assert calls_to(run, "pve_inventory_info")[1].get("must_be_complete") is is_required


def test_shutdown_refuses_a_limit_because_it_powers_off_all_members(playbook):
    run = playbook("shutdown", "-i", "nodes.ini", "--limit", "192.0.2.1")
    assert "excluded by --limit (192.0.2.2)" in run.output
    assert (run.has_failed, calls_to(run, "pve_shutdown")) == (True, [])
