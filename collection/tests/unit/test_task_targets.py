# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads all roles and playbooks, and tests where their tasks run and as which user."""

from pathlib import Path

import yaml

COLLECTION = Path(__file__).resolve().parents[2]
# In a checkout, the playbooks are next to the collection.
PLAYBOOKS = next(
    path for root in (COLLECTION, COLLECTION.parent) if (path := root / "playbooks/vars").is_dir()
).parent
TASK_FILES = [
    *COLLECTION.glob("roles/*/tasks/*.yml"),
    *COLLECTION.glob("extensions/molecule/*/*.yml"),
    *PLAYBOOKS.glob("*.yml"),
    *PLAYBOOKS.glob("tasks/*.yml"),
]
SECTIONS = ("pre_tasks", "tasks", "post_tasks", "handlers", "block", "rescue", "always")
INHERITED = ("hosts", "connection", "delegate_to")
CONTROLLER = ("localhost", "127.0.0.1")
# These actions never start a process on the task's host.
WITHOUT_PROCESS = {f"ansible.builtin.{name}" for name in ("add_host", "assert", "debug", "fail", "set_fact")}


def flatten(entries, parent):
    """Yield each task with the keywords and variables that it inherits from its play and blocks."""
    for entry in entries:
        include = entry.get("ansible.builtin.include_role") or entry.get("ansible.builtin.include_tasks")
        applied = include.get("apply", {}) if isinstance(include, dict) else {}
        task = {key: parent[key] for key in INHERITED if key in parent} | entry | applied
        task["vars"] = parent.get("vars", {}) | entry.get("vars", {}) | applied.get("vars", {})
        children = [child for section in SECTIONS for child in entry.get(section, [])]
        yield from flatten(children, task) if children else [task]


TASKS = [
    (f"{path.parent.parent.name}/{path.parent.name}/{path.name}: {task['name']}", task)
    for path in sorted(TASK_FILES)
    if isinstance(entries := yaml.safe_load(path.read_text()), list)
    for task in flatten(entries, {})
]


def runs_on_the_controller(task):
    is_local = task.get("connection", "").endswith("local") or "local_action" in task
    return is_local or task.get("delegate_to", task.get("hosts")) in CONTROLLER


def test_ansible_become_in_the_inventory_does_not_reach_the_controller():
    """An inventory variable overrides the keyword `become`, but not a variable of the task or play."""
    local = [(label, task) for label, task in TASKS if runs_on_the_controller(task)]
    assert len(local) > 20
    reached = [
        label
        for label, task in local
        if not WITHOUT_PROCESS & task.keys() and task["vars"].get("ansible_become") is not False
    ]
    assert reached == []
