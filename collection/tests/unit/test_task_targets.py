# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads all roles and playbooks, and tests where their tasks run and as which user."""

import enum
from pathlib import Path

import pytest
import yaml
from jinja2 import Environment, nodes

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


class Origin(enum.IntEnum):
    """Who chooses the host names in a value."""

    INVENTORY = 0
    # A mapping, or its items, whose keys are from the inventory and whose values are from nodes.
    KEYS_ONLY = 1
    NODE = 2


REGISTERED = {task["register"] for _file, task in TASKS if "register" in task} | {"hostvars", "ansible_facts"}
DEFINITIONS = [
    *(yaml.safe_load(path.read_text()) for path in COLLECTION.glob("roles/*/[dv]*/main.yml")),
    *(yaml.safe_load(path.read_text()) for path in PLAYBOOKS.glob("vars/*.yml")),
    *(task["vars"] | task.get("ansible.builtin.set_fact", {}) for _file, task in TASKS),
]
# The action plugin of pve_site rejects a result in which these fields are not hosts of the play.
VERIFIED = ("{{ __pve_plan.first_host }}", "{{ __pve_plan.primary_host }}")
SELECTIONS = ("select", "selectattr", "reject", "rejectattr", "difference")


def origin(value, task):
    """Return the origin of a YAML value, following variables to all their definitions."""
    if isinstance(value, str):
        is_verified = value in VERIFIED
        return Origin.INVENTORY if is_verified else origin_of_expression(Environment().parse(value), task)
    parts = value.values() if isinstance(value, dict) else value if isinstance(value, list) else []
    return max((origin(part, task) for part in parts), default=Origin.INVENTORY)


def origin_of_expression(node, task):
    def of(*parts):
        return max((origin_of_expression(part, task) for part in parts if part), default=Origin.INVENTORY)

    match node:
        case nodes.Name(name=name) if name in REGISTERED:
            return Origin.NODE
        case nodes.Name(name=name) if name == task.get("loop_control", {}).get("loop_var", "item"):
            return origin(task["loop"], {})
        case nodes.Name(name=name):
            return origin([variables[name] for variables in DEFINITIONS if name in variables], task)
        case nodes.Filter(name="select" | "selectattr", args=[*_, nodes.Const(value="in"), allowed]):
            return min(of(node.node), of(allowed))
        case nodes.Filter(name=name) if name in (*SELECTIONS, "dict2items"):
            return of(node.node)
        case nodes.Filter(name="sddc.pve.collect", kwargs=[]):
            return max(of(node.node), Origin.KEYS_ONLY)
        case (
            nodes.Filter(name="list")
            | nodes.Filter(name="map", kwargs=[nodes.Keyword(value=nodes.Const(value="key"))])
        ) if of(node.node) == Origin.KEYS_ONLY:
            return Origin.INVENTORY
        case nodes.Call(node=nodes.Name(name="undef")):
            return Origin.INVENTORY
        case nodes.CondExpr():
            return of(node.expr1, node.expr2)
        case nodes.Template() | nodes.Output() | nodes.Add():
            return of(*node.iter_child_nodes())
    # A node may choose the index, because the element is still from the inventory.
    parts = [node.node] if isinstance(node, nodes.Getitem) else node.iter_child_nodes()
    return Origin.NODE if of(*parts) else Origin.INVENTORY


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("__pve_info.info.node", Origin.NODE),
        ("__pve_info.members | select('in', groups.all) | first", Origin.INVENTORY),
        ("groups.all | select('in', __pve_info.members) | first", Origin.INVENTORY),
        ("groups.all | sddc.pve.collect(hostvars, 'x') | list | first", Origin.INVENTORY),
        ("(groups.all | sddc.pve.collect(hostvars, 'x')).values() | first", Origin.NODE),
        ("groups.all | first | default(__pve_info.info.node)", Origin.NODE),
    ],
)
def test_origin_of_a_host_name_is_traced(expression, expected):
    assert origin("{{ " + expression + " }}", {}) == expected


def test_node_cannot_name_the_host_to_which_a_task_is_delegated():
    """Otherwise a compromised node could run a task on any host that the controller can log in to."""
    delegated = [(label, task) for label, task in TASKS if "delegate_to" in task]
    assert len(delegated) > 50
    chosen_by_a_node = [
        label for label, task in delegated if origin(task["delegate_to"], task) != Origin.INVENTORY
    ]
    assert not chosen_by_a_node, "\n".join(chosen_by_a_node)


def test_no_task_overwrites_a_result_that_the_other_hosts_read():
    """A host that waits for a free fork would see the new results of the hosts that have finished."""
    overwriting = []
    for label, task in TASKS:
        site_args = task.get("sddc.pve.pve_site", {})
        shared = "" if site_args.get("only_this_host") else str(site_args.get("results_from", ""))
        if "register" in task and not task.get("run_once") and task["register"] in shared:
            overwriting.append(label)
    assert overwriting == []
