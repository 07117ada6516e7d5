# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads the roles, and tests how they handle a problem that the cluster had before the run.

An optional change is refused before its first write. A repair is completed, and the failure says so.
"""

from pathlib import Path

import pytest
import yaml

COLLECTION = Path(__file__).resolve().parents[2]
ROLES = COLLECTION / "roles"
# In a checkout, the playbooks are next to the collection.
PLAYBOOKS = next(
    path for root in (COLLECTION, COLLECTION.parent) if (path := root / "playbooks/vars").is_dir()
).parent
VALIDATE = "sddc.pve.pve_cluster_validate"
# For each role that makes an optional change, the name of the first task that belongs to that change.
FIRST_WRITES = {
    "ceph": "Remove lost nodes from Ceph",
    "ha": "Configure HA",
    "leave": "Start the requested guests from their replicas",
    "links": "Disarm HA",
    "qdevice": "Install corosync-qdevice on the members",
    "readdress": "Disarm HA",
    "rename": "Rename the members",
    "update": "Take the node out of service",
    "zfs": "Set up the pool and the storage",
}
REPAIRS = {"recover", "start"}
# The role cluster refuses through its plan and the preflight checks.
WITH_PREFLIGHT = {"cluster"}


def flatten(tasks, directory, files=()):
    """Yield the tasks in their order, including those of blocks and of the role's included files."""
    for task in tasks:
        yield task
        for section in ("block", "rescue", "always"):
            yield from flatten(task.get(section, []), directory, files)
        name = task.get("ansible.builtin.include_tasks") or task.get("ansible.builtin.import_tasks")
        if isinstance(name, str) and "{{" not in name and name not in files:
            yield from flatten(yaml.safe_load((directory / name).read_text()), directory, (*files, name))


def tasks_of(role, file="main"):
    directory = ROLES / role / "tasks"
    return list(flatten(yaml.safe_load((directory / f"{file}.yml").read_text()), directory))


def validations(tasks):
    return [task for task in tasks if VALIDATE in task]


def split_at_first_write(role):
    tasks = tasks_of(role, "change" if role == "links" else "main")
    index = [task["name"] for task in tasks].index(FIRST_WRITES[role])
    return validations(tasks[:index]), validations(tasks[index:])


def test_every_role_that_can_fail_in_a_validation_is_covered():
    roles = {
        path.parts[-3]
        for path in ROLES.glob("*/tasks/*.yml")
        for task in validations(tasks_of(path.parts[-3], path.stem))
        if task[VALIDATE].get("report_only") is not True
    }
    assert roles == FIRST_WRITES.keys() | REPAIRS | WITH_PREFLIGHT


@pytest.mark.parametrize("role", FIRST_WRITES)
def test_optional_change_is_refused_before_its_first_write(role):
    before, _after = split_at_first_write(role)
    assert before
    assert all(task.get("any_errors_fatal") for task in before)
    # The final validations of ceph and ha include the group of checks that has the role's name.
    assert any(f"'{role}'" not in str(task[VALIDATE]["skip"]) for task in before)


@pytest.mark.parametrize(
    "role", ["ceph", "ha", "leave", "qdevice", "readdress", "rename", "zfs", *sorted(REPAIRS)]
)
def test_failure_after_a_change_says_that_the_change_was_made(role):
    after = validations(tasks_of(role)) if role in REPAIRS else split_at_first_write(role)[1]
    assert after
    assert all(", but " in task[VALIDATE].get("headline", "") for task in after)


def test_only_the_removal_of_a_working_member_is_refused():
    """The diagnoses of recover advise remove and rejoin for clusters that are not healthy."""
    before, _after = split_at_first_write("leave")
    assert [task["when"] for task in before] == ["__pve_leave_plan.is_optional"]


def test_rejoin_does_not_stop_while_the_node_is_outside_the_cluster():
    _before, after = split_at_first_write("leave")
    assert all("__pve_leave_returns" in task[VALIDATE].get("report_only", "") for task in after)


def test_quorum_device_does_not_validate_in_the_middle_of_another_change():
    assert all("not __pve_qdevice_is_step" in str(task["when"]) for task in validations(tasks_of("qdevice")))
    for role, file in (("qdevice", "resume"), ("reinstate", "members")):
        assert tasks_of(role, file)[-1].get("vars") == {"__pve_qdevice_is_step": True}


def test_reinstate_restores_the_workload_even_if_site_will_fail():
    plays = yaml.safe_load((PLAYBOOKS / "reinstate.yml").read_text())
    index = [play.get("ansible.builtin.import_playbook") for play in plays].index("site.yml")
    assert ", but " in plays[index]["vars"].get("__pve_validation_headline", "")
    file = plays[index - 1]["tasks"][-1]["ansible.builtin.include_role"]["tasks_from"]
    assert any("sddc.pve.pve_start" in task for task in tasks_of("reinstate", file))
