# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests that a setting of the whole cluster is refused if it differs between hosts."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import scripted_nodes
import yaml
from ansible_collections.sddc.pve.plugins.plugin_utils import _settings
from ansible_collections.sddc.pve.plugins.plugin_utils._inventory import options_of, our_variables
from scripted_nodes import COLLECTION, NODES, PLAYBOOKS, Run

ROLES = sorted(path.name for path in (COLLECTION / "roles").iterdir())
PER_HOST = set(_settings.exceptions()["per_host"])
VARIABLE = re.compile(r"(?<![\w.'])(?:__)?pve_\w+")
SCHEDULES = {name: {"pve_backup_schedule": f"0{name[-1]}:15"} for name in NODES}
REFUSAL = 'pve_backup_schedule is "01:15" for pve1; "02:15" for pve2; "03:15" for pve3'


def run(directory: Path, playbook: str, variables: dict[str, dict[str, Any]], *arguments: str) -> Run:
    """Run a playbook with these variables for each host, on scripted nodes."""
    (directory / "host_vars").mkdir()
    for host, values in variables.items():
        (directory / f"host_vars/{host}.yml").write_text(yaml.safe_dump(values))
    results = scripted_nodes.members("prod", "prod", "prod")
    result = scripted_nodes.run(directory, playbook, results, "-e", "pve_backup_storage=nas", *arguments)
    result.output = " ".join(result.output.replace('\\"', '"').split())
    return result


def run_own_play(directory: Path, play: dict[str, Any], variables: dict[str, dict[str, Any]]) -> Run:
    play = {"hosts": "proxmox_nodes", "gather_facts": False, "roles": ["sddc.pve.datacenter"], **play}
    (scripted_nodes.install(directory) / "playbooks/own.yml").write_text(yaml.safe_dump([play]))
    return run(directory, "own", variables)


@pytest.mark.parametrize("playbook", ["datacenter", "deploy"])
def test_different_values_are_refused_before_any_node_is_contacted(tmp_path: Path, playbook: str) -> None:
    result = run(tmp_path, playbook, SCHEDULES)
    assert (result.is_success, result.calls, REFUSAL in result.output) == (False, [], True), result.output


def test_playbook_that_does_not_use_the_setting_runs(tmp_path: Path) -> None:
    result = run(tmp_path, "trust", SCHEDULES)
    assert result.calls, result.output
    assert "pve_backup_schedule" not in result.output


def test_value_that_the_first_host_lacks_is_refused_and_secrets_are_not_shown(tmp_path: Path) -> None:
    variables = {"pve2": {"pve_backup_keep": "keep-all=1", "pve_monitoring_password": "correct horse"}}
    output = run(tmp_path, "datacenter", variables).output
    assert 'pve_backup_keep is not set for pve1, pve3; "keep-all=1" for pve2' in output
    assert ("pve_monitoring_password is" in output, "horse" in output) == (True, False), output


def test_inventory_that_worked_before_keeps_working(tmp_path: Path) -> None:
    variables: dict[str, dict[str, Any]] = {
        "pve1": {"pve_backup_keep": "keep-all=1", "pve_audit": "best_effort"},
        "pve2": {"pve_backup_schedule": "{{ '02' }}:00", "pve_gone": "{{ undefined_variable }}"},
        "other": {"pve_backup_schedule": "04:00"},
    }
    result = run(tmp_path, "datacenter", variables)
    assert result.is_success, result.output
    assert "pve_backup_keep applies to the whole cluster, but is set only for pve1" in result.output


@pytest.mark.parametrize(
    ("play", "variables"),
    [
        ({}, SCHEDULES),
        ({"vars": {"pve_backup_schedule": "0{{ inventory_hostname[-1] }}:15"}}, {}),
    ],
)
def test_role_in_an_own_play_refuses(tmp_path: Path, play: dict[str, Any], variables: dict[str, Any]) -> None:
    result = run_own_play(tmp_path, play, variables)
    assert (result.is_success, REFUSAL in result.output) == (False, True), result.output
    assert {module for module, _host, _args in result.calls} == {"pve_cluster_info"}


def test_play_variable_overrides_the_hosts(tmp_path: Path) -> None:
    result = run_own_play(tmp_path, {"vars": {"pve_backup_schedule": "05:00"}}, SCHEDULES)
    assert result.is_success, result.output


@pytest.mark.parametrize(
    ("name", "kind", "spellings"),
    [
        ("pve_ceph_monitors", "list", ["a, b", ["b", "a"]]),
        ("pve_ha_disarm", "bool", ["yes", True]),
        ("pve_upgrade_to", "int", ["9", 9]),
        ("pve_gone", "list", [None, "", []]),
        ("pve_links", "dict", [{0: "10.0.0.1/24"}, {"0": "10.0.0.2/24"}]),
    ],
)
def test_spellings_of_one_value_are_equal(name: str, kind: str, spellings: list[Any]) -> None:
    assert len({_settings.canonical(name, kind, value) for value in spellings}) == 1


def test_each_playbook_names_itself() -> None:
    for path in PLAYBOOKS.glob("*.yml"):
        first = yaml.safe_load(path.read_text())[0]
        if "ansible.builtin.import_playbook" in first:
            assert first["vars"]["__pve_playbook"] == path.stem


def variables_by_task(role: str) -> Iterator[tuple[bool, set[str]]]:
    """Return for each task whether it runs once, and the variables that it uses directly or indirectly."""
    files = [*COLLECTION.glob("roles/*/vars/*.yml"), *COLLECTION.glob("roles/*/defaults/*.yml")]
    definitions = {name: value for path in files for name, value in yaml.safe_load(path.read_text()).items()}
    paths = (COLLECTION / "roles" / role / "tasks").glob("*.yml")
    tasks = [(False, task) for path in paths for task in yaml.safe_load(path.read_text())]
    while tasks:
        is_once, task = tasks.pop()
        is_once = is_once or bool(task.get("run_once"))
        tasks += [(is_once, child) for key in ("block", "rescue", "always") for child in task.pop(key, [])]
        used, pending = set(), [task]
        while pending:
            expressions = re.findall(r"\{[{%].*?[%}]\}", json.dumps(pending.pop()))
            names = set(VARIABLE.findall(" ".join(expressions))) - used
            used |= names
            pending += [definitions[name] for name in names if name in definitions]
        yield is_once, used


def test_exceptions_are_variables() -> None:
    listed = [name for names in _settings.exceptions().values() for name in names]
    in_playbooks = VARIABLE.findall("".join(path.read_text() for path in PLAYBOOKS.rglob("*.yml")))
    assert sorted(listed) == sorted({*our_variables(), *in_playbooks}.intersection(listed))


def test_documented_host_variables_may_differ() -> None:
    options = {name: str(option) for role in ROLES for name, option in options_of(role).items()}
    documented = {name for name, text in options.items() if re.search("host variable|set per host", text)}
    assert documented - PER_HOST == set()


def test_variable_that_only_the_first_host_supplies_may_not_differ() -> None:
    tasks = [task for role in ROLES for task in variables_by_task(role)]
    once, on_each = (
        {name for flag, used in tasks if flag == kind for name in used} for kind in (True, False)
    )
    assert (once - on_each) & PER_HOST == set()


@pytest.mark.parametrize("role", ROLES)
def test_every_setting_that_a_role_uses_is_checked(role: str) -> None:
    declared = {name for other in ROLES for name in options_of(other)}
    used = {name for _is_once, names in variables_by_task(role) for name in names} & declared
    assert used - PER_HOST - _settings.variables_of_roles([role]).keys() == set()
