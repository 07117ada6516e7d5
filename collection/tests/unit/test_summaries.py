# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests that every playbook that changes something ends with a summary of what it did."""

from fnmatch import fnmatch

import pytest
import yaml
from scripted_nodes import COLLECTION, PLAYBOOKS, members, run

READ_ONLY = {"audit", "check", "nodes", "report"}
# These playbooks have a single result on the controller, and end by showing it.
SINGLE_RESULT = {"inventory", "lab", "scenario"}
# The summary of site comes from a member. The crate `site` tests it.
SUMMARISED = sorted({path.stem for path in PLAYBOOKS.glob("*.yml")} - READ_ONLY - SINGLE_RESULT - {"site"})
CHANGING_MODULES = {"apt", "command", "copy", "file", "known_hosts", "systemd_service", "template", "user"}


def last_task(playbook):
    play = yaml.safe_load((PLAYBOOKS / f"{playbook}.yml").read_text())[-1]
    return play.get("tasks", [{}])[-1]


def flatten(tasks):
    for task in tasks:
        yield task
        for section in ("block", "rescue", "always"):
            yield from flatten(task.get(section, []))


@pytest.mark.parametrize("playbook", SUMMARISED)
def test_changing_playbook_ends_with_a_summary(playbook):
    task = last_task(playbook)
    assert task.get("sddc.pve.pve_site", {}).get("step") == "show_summary"
    assert task["run_once"]


@pytest.mark.parametrize("playbook", sorted(SINGLE_RESULT))
def test_playbook_with_a_single_result_ends_by_showing_it(playbook):
    assert "__pve_" in last_task(playbook)["ansible.builtin.debug"]["msg"]


@pytest.mark.parametrize("role", ["access", "cluster_admin", "monitoring", "provision"])
def test_summary_sees_the_changes_of_ansibles_own_modules(role):
    patterns = last_task(role)["sddc.pve.pve_site"]["summary"]["results_from"]
    for path in (COLLECTION / "roles" / role / "tasks").iterdir():
        for task in flatten(yaml.safe_load(path.read_text())):
            modules = {key.removeprefix("ansible.builtin.") for key in task}
            if modules & CHANGING_MODULES and task.get("changed_when") is not False:
                assert any(fnmatch(task.get("register", ""), pattern) for pattern in patterns), task["name"]


def test_summary_quotes_the_modules_and_connects_to_no_node(tmp_path):
    results = members("prod", "prod", "prod")
    results["pve_cluster_trust pve2"] = {"changed": True, "msg": "repaired: the certificate"}
    result = run(tmp_path, "trust", results)
    summary = "\nSummary of sddc.pve.trust: changes were made.\n  Changes: pve2: repaired: the certificate\n"
    assert summary in result.output
    assert result.calls[-1][0] == "pve_cluster_trust"


def test_recover_lists_its_repairs_even_if_problems_remain(tmp_path):
    results = members("prod", "prod", "prod")
    results["pve_cluster_recover"] = {
        "diagnoses": [{"action": "person"}],
        "report": [],
        "apply_on": ["pve2"],
        "withdraw": [],
        "mend": ["pve3"],
        "member": "pve1",
    }
    results["pve_cluster_recover pve2"] = {
        "changed": True,
        "applied": ["pve2 [service-down]: started corosync"],
    }
    results["pve_cluster_trust"] = {"changed": True, "msg": "repaired: the certificate"}
    result = run(tmp_path, "recover", results, "-e", "pve_recover=apply")
    assert not result.is_success
    assert "the cluster still has problems" in result.output, result.output
    assert "done: pve2 [service-down]: started corosync" in result.output, result.output
    assert "done: repaired: the certificate" in result.output, result.output
