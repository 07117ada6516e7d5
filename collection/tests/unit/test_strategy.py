# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests roles and modules under other strategies, in a collection without symlinks, as pip installs it."""

import json
import os
import platform
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

PLUGINS = Path(__file__).resolve().parents[2] / "plugins"
ACTION = """
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction

class ActionModule(BinaryAction):
    pass
"""
BINARY = """#!/bin/sh
cat >/dev/null; echo '{"changed": true}'
"""
TASKS = [{"sddc.pve.pve_change": {}}]
ROLES = ["sddc.pve.change"]


@pytest.fixture
def play(tmp_path):
    """Run a play on two hosts, and return the output."""
    collection = tmp_path / "ansible_collections/sddc/pve"
    shutil.copytree(
        PLUGINS / "plugin_utils", collection / "plugins/plugin_utils", ignore=shutil.ignore_patterns("_bin")
    )
    for name, text in {
        f"plugins/plugin_utils/_bin/{platform.machine()}/pve": BINARY,
        "plugins/action/pve_change.py": ACTION,
        "plugins/modules/pve_change.py": "DOCUMENTATION = ''",
        "roles/change/tasks/main.yml": json.dumps(TASKS),
    }.items():
        (collection / name).parent.mkdir(parents=True)
        (collection / name).write_text(text)

    def run(strategies="", **keywords):
        (tmp_path / "play.yml").write_text(json.dumps([{"hosts": "all", "gather_facts": False, **keywords}]))
        settings = {
            "COLLECTIONS_PATH": tmp_path,
            "REMOTE_TMP": tmp_path,
            "PYTHON_INTERPRETER": sys.executable,
            "STRATEGY_PLUGINS": strategies,
        }
        return subprocess.run(
            [sys.executable, "-m", "ansible", "playbook", "-i", "pve1,pve2", "-c", "local", "play.yml"],
            env=os.environ | {f"ANSIBLE_{name}": str(value) for name, value in settings.items() if value},
            cwd=tmp_path,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        ).stdout

    return run


@pytest.mark.parametrize("strategy", ["free", "ansible.builtin.host_pinned"])
def test_role_refuses_strategies_without_lockstep(play, strategy):
    output = play(strategy=strategy, roles=ROLES)
    assert "set strategy: linear" in output
    assert "changed=1" not in output


@pytest.mark.parametrize("keywords", [{"tasks": TASKS}, {"roles": ROLES, "serial": 1}])
def test_any_strategy_is_accepted_for_modules_and_with_serial_1(play, keywords):
    assert play(strategy="free", **keywords).count("changed=1") == 2


def test_a_role_runs_under_mitogen(play):
    strategies = Path(pytest.importorskip("ansible_mitogen").__file__).parent / "plugins/strategy"
    output = play(strategies, strategy="mitogen_linear", roles=ROLES)
    assert output.count("changed=1") == 2, output
