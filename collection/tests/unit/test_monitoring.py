# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests the monitoring role's handling of its listen address, port conflicts and prerequisites."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

ROLE = Path(__file__).resolve().parents[2] / "roles/monitoring"


def run_check(directory, address, retention="30d"):
    tasks = yaml.safe_load((ROLE / "tasks/check_present.yml").read_text())
    check = next(task for task in tasks if "listen address" in task["name"])
    report = {
        "name": "Show the addresses",
        "ansible.builtin.debug": {"msg": "listens at {{ __pve_listen }}, queried at {{ __pve_api }}"},
    }
    playbook = directory / "play.yml"
    variables = {"pve_monitoring_listen": address, "pve_monitoring_retention": retention}
    playbook.write_text(
        yaml.safe_dump(
            [
                {
                    "hosts": "localhost",
                    "connection": "local",
                    "gather_facts": False,
                    "vars": variables,
                    "vars_files": [str(ROLE / "vars/main.yml")],
                    "tasks": [check, report],
                }
            ]
        )
    )
    program = Path(sys.executable).with_name("ansible-playbook")
    command = [program, "-i", "localhost,", playbook]
    return subprocess.run(command, check=False, capture_output=True, text=True, timeout=300)


@pytest.mark.parametrize(
    ("address", "listen_address", "api_address"),
    [
        ("127.0.0.1", "127.0.0.1", "127.0.0.1"),
        ("0.0.0.0", "0.0.0.0", "127.0.0.1"),
        ("fd00::5", "[fd00::5]", "[fd00::5]"),
        ("[fd00::5]", "[fd00::5]", "[fd00::5]"),
        ("[::]", "[::]", "[::1]"),
    ],
)
def test_listen_address_is_accepted_in_every_notation(tmp_path, address, listen_address, api_address):
    process = run_check(tmp_path, address)
    assert f"listens at {listen_address}, queried at {api_address}" in process.stdout, (
        process.stdout + process.stderr
    )


@pytest.mark.parametrize(
    ("address", "retention"), [("", "30d"), ("127.0.0.1 --x", "30d"), ("127.0.0.1", "30d --x")]
)
def test_values_that_would_expose_the_web_interface_or_add_an_argument_are_refused(
    tmp_path, address, retention
):
    process = run_check(tmp_path, address, retention)
    assert process.returncode == 2, process.stdout + process.stderr
    assert "a single IP address" in process.stdout


LISTEN = """
import os, socket, subprocess, sys
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
bound_address, owner, script, *args = sys.argv[1:]
family = socket.AF_INET6 if ":" in bound_address else socket.AF_INET
listener = socket.create_server((bound_address, 9090), family=family)
environment = {**os.environ, "PATH": os.getcwd() + ":" + os.environ["PATH"]}
environment["PID"] = str(os.getpid()) if owner == "unit" else "0"
sys.exit(subprocess.run(["sh", "-c", script, "sh", *args], env=environment).returncode)
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root")
@pytest.mark.parametrize(
    ("bound_address", "owner", "listen_address", "is_taken"),
    [
        ("127.0.0.1", "other", "127.0.0.1", True),
        ("0.0.0.0", "other", "127.0.0.1", True),
        ("127.0.0.2", "other", "0.0.0.0", True),
        ("127.0.0.2", "other", "127.0.0.1", False),
        ("::1", "other", "127.0.0.1", False),
        ("::1", "other", "[::1]", True),
        ("127.0.0.1", "unit", "127.0.0.1", False),
    ],
)
def test_process_that_occupies_a_port_is_reported(tmp_path, bound_address, owner, listen_address, is_taken):
    """Uses real sockets in a network namespace. Only the output of systemctl is faked."""
    systemctl = tmp_path / "systemctl"
    systemctl.write_text('#!/bin/sh\necho "$PID"\n')
    systemctl.chmod(0o755)
    script = yaml.safe_load((ROLE / "tasks/ports.yml").read_text())[0]["vars"]["__pve_port_script"]
    command = ["unshare", "--net", sys.executable, "-c", LISTEN, bound_address, owner, script, listen_address]
    command += ["prometheus=9090", "prometheus-alertmanager=9093"]
    process = subprocess.run(command, check=True, cwd=tmp_path, capture_output=True, text=True)
    assert process.stdout.startswith("TCP port 9090 is taken by python") == is_taken, process
    assert bool(process.stdout) == is_taken
    assert not process.stderr


@pytest.mark.parametrize(
    ("apt_policy", "version"),
    [
        ("  Candidate: 0.25.0-1+b4", "0.25.0-1+b4"),
        ("  Installed: 0.28.1+ds-1\\n  Candidate: 0.31.0-1", "0.28.1+ds-1"),
    ],
)
def test_missing_package_lists_are_fetched_first(tmp_path, apt_policy, version):
    for name, text in {
        "apt-cache": f"[ -e lists ] && printf '{apt_policy}\\n' || printf '  Candidate: (none)\\n'",
        "apt-get": '[ "$*" = "-qq update" ] && touch lists && echo reading',
        "hostname": '[ "$1" = --fqdn ] && echo mon.example.org',
    }.items():
        program = tmp_path / name
        program.write_text(f"#!/bin/sh\n{text}\n")
        program.chmod(0o755)
    task = yaml.safe_load((ROLE / "tasks/check_present.yml").read_text())[0]
    process = subprocess.run(
        task["ansible.builtin.command"]["argv"],
        check=True,
        cwd=tmp_path,
        env={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
    )
    assert process.stdout.splitlines() == [f"version {version}", "host mon.example.org"]


def test_configuration_is_validated_after_the_rules_are_written():
    """Prometheus 2.31 (Ubuntu 22.04) cannot validate a configuration unless its rule files exist."""
    tasks = yaml.safe_load((ROLE / "tasks/server_present.yml").read_text())
    names = [task["name"] for task in tasks]
    assert names.index("Write the alert rules") < names.index("Write the configuration")
    validators = [
        file["validate"]
        for file in tasks[names.index("Write the configuration")]["loop"]
        if "validate" in file
    ]
    assert validators == ["promtool check config %s", "amtool check-config %s"]
