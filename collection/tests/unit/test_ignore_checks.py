# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests pve_ignore_checks with a real ansible-playbook. No task connects to a host."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from ansible_collections.sddc.pve.plugins.plugin_utils import _ignore

COLLECTION = Path(__file__).resolve().parents[2]
NODES = ("pve1", "pve2", "pve3")


def run(directory, play, hosts=None, group_vars=None, arguments=()):
    """Run the play on three nodes, or on `hosts`. Return the exit code and the output."""
    link = directory / "ansible_collections/sddc/pve"
    link.parent.mkdir(parents=True)
    link.symlink_to(COLLECTION)
    inventory = {
        "proxmox_nodes": {"hosts": hosts or dict.fromkeys(NODES), "vars": group_vars or {}},
        "monitoring": {"hosts": {"monitor": {"pve_ignore_checks": "PveBondDegraded"}}},
    }
    (directory / "hosts.yml").write_text(yaml.safe_dump(inventory))
    play = {"hosts": "proxmox_nodes", "connection": "local", "gather_facts": False, **play}
    (directory / "play.yml").write_text(yaml.safe_dump([play]))
    process = subprocess.run(
        [Path(sys.executable).with_name("ansible-playbook"), "-i", "hosts.yml", "play.yml", *arguments],
        cwd=directory,
        env={**os.environ, "ANSIBLE_COLLECTIONS_PATH": str(directory), "PYTHONDONTWRITEBYTECODE": "1"},
        stdin=subprocess.DEVNULL,
        check=False,
        capture_output=True,
        text=True,
        timeout=300,
    )
    return process.returncode, process.stdout + process.stderr


def lookups(directory, queries, *, play=None, **inventory):
    """Return the result of each query, by host."""
    values = ", ".join(f"query('sddc.pve.ignored', {query})" for query in queries)
    task = {"ansible.builtin.debug": {"msg": f"<{{{{ [inventory_hostname, [{values}]] | to_json }}}}>"}}
    code, output = run(directory, {"tasks": [task], **(play or {})}, **inventory)
    assert code == 0, output
    lines = [line.partition(": ")[2] for line in output.splitlines() if '"msg": "<' in line]
    return dict(json.loads(json.loads(line)[1:-1]) for line in lines)


def check_inventory(directory, *arguments, **inventory):
    task = {"sddc.pve.pve_site": {"step": "check_inventory", "node_groups": ["proxmox_nodes"]}}
    play = {"tasks": [{**task, "delegate_to": "localhost", "run_once": True}]}
    return run(directory, play, arguments=arguments, **inventory)


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ("node-of:pve3", "did you mean node-off?"),
        ("NODE_OFF", "did you mean node-off?"),
        ("PveBondDegradd", "did you mean PveBondDegraded?"),
        ("node-off:pv3", "did you mean pve3?"),
        ("node-off:", "ID or ID:NODE"),
        ({"node-off": "pve3"}, "ID or ID:NODE"),
    ],
)
def test_typo_on_any_node_is_refused_at_the_start(tmp_path, entry, message):
    hosts = {"pve1": None, "pve2": None, "pve3": {"pve_ignore_checks": [entry]}}
    code, output = check_inventory(tmp_path, hosts=hosts)
    assert code != 0
    assert message in output


def test_entries_for_other_playbooks_and_for_lost_nodes_are_accepted_quietly(tmp_path):
    entries = "bridge-up, ceph-services:pve9, node-off:PVE3.example.org, POOL_NO_REDUNDANCY, pve8to9-any-text"
    code, output = check_inventory(
        tmp_path, "-e", "pve_remove=pve9", group_vars={"pve_ignore_checks": entries}
    )
    assert (code, "WARNING" in output) == (0, False), output


def test_entries_that_cannot_work_or_cannot_be_verified_cause_a_warning(tmp_path):
    group_vars = {"pve_ignore_checks": "no-guests,node-off:pve4"}
    code, output = check_inventory(tmp_path, hosts={"192.0.2.1": None}, group_vars=group_vars)
    assert code == 0, output
    assert "no-guests cannot be ignored" in output
    assert "no node is known as pve4" in output


def test_each_step_receives_only_its_own_ignorable_checks(tmp_path):
    entries = "no-guests,bridge-up,quorum-forecast,ceph-space,ha-nodes,quorate,microcode,OSD_DOWN"
    expected = {
        "'preflight', 'disk-space, unknown'": ["disk-space", "unknown", "bridge-up"],
        "'maintenance'": ["quorum-forecast"],
        "'removal'": [],
        "'ceph'": [],
        "'ha'": ["ha-nodes"],
        "'upgrade'": ["microcode"],
        "'health'": ["ceph-space", "quorate"],
        "'validation'": ["ceph-space"],
        "'alerts'": ["OSD_DOWN", "ceph-space", "quorate"],
    }
    results = lookups(tmp_path, expected, arguments=["-e", f"pve_ignore_checks={entries}"])
    assert dict(zip(expected, results["pve1"], strict=True)) == expected


@pytest.mark.parametrize("owner", ["pve1", "pve3"])
@pytest.mark.parametrize("source", ["host", "entries", "template"])
def test_entry_for_one_node_neither_leaks_nor_gets_lost(tmp_path, owner, source):
    ids = ["bridge-up", "ceph-clocks", "ceph-services", "ha-votes", "node-off", "path-mtu"]
    hosts, play = dict.fromkeys(NODES), {}
    if source == "host":
        hosts[owner] = {"pve_ignore_checks": ids}
    elif source == "entries":
        play["vars"] = {"pve_ignore_checks": [f"{check}:{owner}" for check in ids]}
    else:
        hosts[owner] = {"accepted": ids}
        play["vars"] = {"pve_ignore_checks": "{{ accepted | default([]) }}"}
    queries = ["'preflight'", "'health'", "'ceph'", "'links'", "'ha'"]
    queries += [f"'removal', about=['{owner}']", f"'removal', about=['{owner}', 'pve2']"]
    for host, results in lookups(tmp_path, queries, hosts=hosts, play=play).items():
        assert results == [
            ["bridge-up"] if host == owner else [],
            [f"ha-votes:{owner}", f"node-off:{owner}"],
            [f"ceph-clocks:{owner}"],
            [],
            [],
            ["ceph-services"],
            [],
        ], host


def test_node_is_found_by_its_inventory_name_or_address(tmp_path):
    hosts = {"a": {"pve_node_name": "pve1"}, "pve2.example.org": {"ansible_host": "192.0.2.2"}}
    group_vars = {"pve_ignore_checks": ["node-off:a", "node-off: 192.0.2.2", "bridge-up:pve1"]}
    results = lookups(tmp_path, ["'health'", "'preflight'"], hosts=hosts, group_vars=group_vars)
    assert results["a"] == [["node-off:pve1", "node-off:pve2"], ["bridge-up"]]


def test_entry_for_a_host_of_another_cluster_does_not_apply_to_its_namesake(tmp_path):
    hosts = {"pve1.a.example": None, "pve2.a.example": None}
    group_vars = {"pve_ignore_checks": ["ceph-services:pve1.b.example", "shared-storages:pve1.a.example"]}
    arguments = ["-i", "pve1.b.example,"]
    results = lookups(tmp_path, ["'reset'"], hosts=hosts, group_vars=group_vars, arguments=arguments)
    assert results["pve1.a.example"] == [["shared-storages"]]


def test_monitoring_host_combines_its_own_entries_with_those_of_the_nodes(tmp_path):
    hosts = {"pve1": {"pve_ignore_checks": "certificates"}, "pve2": None}
    results = lookups(tmp_path, ["'alerts'"], hosts=hosts, play={"hosts": "monitoring"})
    assert results == {"monitor": [["PveBondDegraded", "certificates:pve1"]]}


def test_role_without_the_playbooks_refuses_a_typo_too(tmp_path):
    task = {"ansible.builtin.debug": {"msg": "{{ query('sddc.pve.ignored', 'ha') }}"}}
    code, output = run(tmp_path, {"tasks": [task], "vars": {"pve_ignore_checks": "ha-vote"}})
    assert code != 0
    assert "did you mean ha-votes?" in output


def test_id_that_can_be_ignored_in_several_tables_means_the_same_in_each():
    """One entry switches off all checks with its ID, so give a new check its own ID unless it is the same."""
    titles = {}
    for title, table in _ignore.tables().items():
        for check in filter(table.get, table):
            titles.setdefault(check, []).append(title)
    assert {check: found for check, found in titles.items() if len(found) > 1} == {
        "time-synchronised": ["Preflight checks", "Cluster health"],
        # Both report the node's leftovers. The join refuses those of another cluster regardless.
        "no-remnants": ["Preflight checks", "Cluster health"],
        # The preflight checks anticipate what the validation after a join would report.
        "links-connected": ["Preflight checks", "Cluster health"],
        "link-networks": ["Preflight checks", "Cluster health"],
        "services-enabled": ["Preflight checks", "Cluster health"],
        "ceph-services": ["Removing a node", "Resetting a node"],
    }


def test_every_table_that_can_be_ignored_belongs_to_a_step():
    assigned = {title for titles in _ignore.TABLES_BY_STEP.values() for title in titles}
    assert assigned == {title for title, table in _ignore.tables().items() if any(table.values())}


def test_roles_pass_the_variable_to_every_validation_and_use_existing_steps():
    paths = [*COLLECTION.glob("roles/*/*/*.yml"), *COLLECTION.glob("playbooks/**/*.yml")]
    steps = set()
    for path in paths:
        text = path.read_text()
        found = re.findall(r"'sddc\.pve\.ignored', '(\w+)'", text)
        steps.update(found)
        if "roles" in path.parts:
            assert text.count("sddc.pve.pve_cluster_validate:") <= found.count("validation"), path
    assert steps <= _ignore.TABLES_BY_STEP.keys()
