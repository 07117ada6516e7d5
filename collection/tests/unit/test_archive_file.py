# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests that only a verified archive is stored under an archive's name."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

TASKS = Path(__file__).resolve().parents[2] / "roles/backup/tasks/main.yml"


@pytest.mark.parametrize("is_readable", [True, False])
def test_archive_is_kept_only_if_it_can_be_read_back(is_readable, tmp_path):
    directory = tmp_path / "archives"
    directory.mkdir()
    (store,) = [task for task in yaml.safe_load(TASKS.read_text()) if "block" in task]
    (verify,) = [task for task in store["block"] if "sddc.pve.pve_backup_info" in task]
    del verify["sddc.pve.pve_backup_info"]
    verify["ansible.builtin.debug" if is_readable else "ansible.builtin.fail"] = {"msg": "the verdict"}
    variables = {
        "ansible_python_interpreter": sys.executable,
        "cluster_name": "prod",
        "__pve_archive_dir": str(directory),
        "__pve_backup": {"content": "the archive"},
        "__pve_best_member": "localhost",
    }
    play = {"hosts": "all", "connection": "local", "gather_facts": False, "vars": variables, "tasks": [store]}
    (tmp_path / "play.yml").write_text(json.dumps([play]))
    command = [Path(sys.executable).with_name("ansible-playbook"), "-i", "pve1,pve2", "play.yml"]
    run = subprocess.run(
        command, cwd=tmp_path, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    assert "the verdict" in run.stdout
    assert (run.returncode == 0) == is_readable, run.stdout
    files = [(path.name[-12:], path.read_text(), path.stat().st_mode & 0o777) for path in directory.iterdir()]
    assert files == ([("Z.tar.gz.age", "the archive", 0o600)] if is_readable else [])
