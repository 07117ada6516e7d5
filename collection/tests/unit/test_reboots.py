# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests that a reboot is requested only once.

A reboot may drop the connection that requested it. If Ansible's ssh plugin then retried the command, it would
reboot the node a second time.
"""

import contextlib
from pathlib import Path

import pytest
import yaml
from ansible.errors import AnsibleConnectionFailure
from ansible.playbook.play_context import PlayContext
from ansible.plugins.loader import connection_loader

ROLES = Path(__file__).resolve().parents[2] / "roles"
FILES = [path for path in ROLES.glob("*/tasks/*.yml") if "ansible.builtin.reboot:" in path.read_text()]


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.parts[-3])
def test_reboot_is_not_retried_when_it_drops_the_connection(path, tmp_path, monkeypatch):
    (task,) = [task for task in yaml.safe_load(path.read_text()) if "ansible.builtin.reboot" in task]
    ssh = tmp_path / "ssh"
    ssh.write_text('#!/bin/sh\necho "$@" >>"$0.calls"\nexit 255\n')
    ssh.chmod(0o755)
    monkeypatch.setenv("ANSIBLE_SSH_RETRIES", "2")
    connection = connection_loader.get("ssh", PlayContext())
    direct = {"ssh_executable": str(ssh), "host": "node", "ssh_args": "", "use_tty": False}
    connection.set_options(var_options=task.get("vars", {}), direct=direct)
    with contextlib.suppress(AnsibleConnectionFailure):
        connection.exec_command("systemctl reboot", sudoable=False)
    assert (tmp_path / "ssh.calls").read_text().count("systemctl reboot") == 1
