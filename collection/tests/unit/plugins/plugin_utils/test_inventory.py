# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests the inventory checks that run before any host is contacted."""

import os
import re
import subprocess
import sys

import pytest
from ansible_collections.sddc.pve.plugins.plugin_utils import _inventory
from ansible_collections.sddc.pve.plugins.plugin_utils._inventory import (
    COLLECTION,
    near_misses,
    our_variables,
)

# Variables of lae.proxmox, of roles that manage guests, and of other unrelated roles.
UNRELATED_VARIABLES = """
pve_group pve_groups pve_users pve_roles pve_acls pve_pools pve_storages pve_cluster_enabled
pve_cluster_clustername pve_cluster_addr0 pve_cluster_addr1 pve_cluster_ha_groups pve_ceph_enabled
pve_ceph_nodes
pve_ceph_fs pve_ceph_mon_group pve_repository_line pve_extra_packages pve_ssh_port pve_manage_ssh pve_watchdog
pve_datacenter_cfg pve_host pve_hosts pve_node pve_nodes pve_port pve_user pve_password pve_api_host pve_vmid
pxe_address pbs_group ve_group cluster cluster_id cluster_nodes cluster_domain k8s_cluster_name address link1
"""


@pytest.mark.parametrize(
    ("misspelt", "intended"),
    [
        ("clustername", "cluster_name"),
        ("CLUSTER_NAME", "cluster_name"),
        ("cluster-name", "cluster_name"),
        ("cluster_nmae", "cluster_name"),
        ("pve_cluster_name", "cluster_name"),
        ("pve_lnk1", "pve_link1"),
        ("pve_link_1", "pve_link1"),
        ("pev_link1", "pve_link1"),
        ("pve_node_id", "pve_nodeid"),
        ("pve_join_metod", "pve_join_method"),
        ("pve_monitorng_smarthots", "pve_monitoring_smarthost"),
        ("pve_check_timout", "pve_check_timeout"),
    ],
)
def test_typo_is_detected(misspelt, intended):
    assert near_misses([misspelt], [], None) == {misspelt: intended}


def test_unrelated_variables_are_not_reported_as_typos():
    assert near_misses([*UNRELATED_VARIABLES.split(), *our_variables()], [], None) == {}
    assert near_misses(["pve_cluster_name"], ["cluster_name"], None) == {}
    assert near_misses(["clustername", "pve_lnk1"], [], ["clustername, pve_lnk1"]) == {}


@pytest.fixture
def run_nodes(tmp_path):
    """Import the `nodes` playbook twice, as `deploy` does, and return the exit code and the output."""

    def run(*arguments, **settings):
        (tmp_path / "own.yml").write_text("- import_playbook: sddc.pve.nodes\n" * 2)
        environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "LC_ALL": "C.UTF-8"}
        # The playbook runs from the collection's own directory, which must not be modified.
        environment["PYTHONDONTWRITEBYTECODE"] = "1"
        settings["collections_path"] = str(COLLECTION.parents[2])
        environment |= {f"ANSIBLE_{name.upper()}": value for name, value in settings.items()}
        command = [sys.executable, "-m", "ansible", "playbook", "own.yml", *arguments]
        process = subprocess.run(
            command, env=environment, cwd=tmp_path, input="", capture_output=True, text=True, check=False
        )
        return process.returncode, process.stdout + process.stderr

    return run


@pytest.mark.parametrize("callback", ["default", "minimal", "oneline"])
def test_each_misspelling_causes_one_warning_wherever_it_is_defined(run_nodes, tmp_path, callback):
    other_host = "first ansible_connection=not_installed ansible_host='{{ missing }}' pve_vote=1\n"
    nodes = "[proxmox_nodes]\na\nb\n[proxmox_nodes:vars]\nclustername=prod\n"
    (tmp_path / "hosts.ini").write_text(other_host + nodes)
    (tmp_path / "host_vars").mkdir()
    (tmp_path / "host_vars/b.yml").write_text("pve_lnk1: '{{ never_evaluated }}'\n")
    code, output = run_nodes("-i", "hosts.ini", "-e", "pve_join_metod=api", stdout_callback=callback)
    assert (code, "pve_vote" in output) == (0, False), output
    for text in ("clustername: did you mean cluster_name?", "pve_lnk1 on b: did", "pve_join_metod: did"):
        assert " ".join(output.split()).count(text) == 1, output


@pytest.mark.parametrize(
    ("arguments", "remedy"),
    [
        ([], "specify your inventory with -i hosts.ini"),
        (["-i", "missing.ini"], "missing.ini. Correct the file"),
        (["-i", "a,"], "Specify the group of your nodes with -e pve_group=NAME"),
    ],
)
def test_remedy_for_missing_nodes_matches_the_cause(run_nodes, arguments, remedy):
    code, output = run_nodes(*arguments)
    assert (code, remedy in output) == (2, True), output


@pytest.mark.parametrize(
    ("argument", "variable"),
    [
        ("pve_reinstate=pve2, pve3", "pve_reinstate"),
        ("pve_restore_only=101 ,storage:backup", "pve_restore_only"),
        ("other=1 pve_gone=pve3 pve4", "pve_gone"),
        ("pve_remove = pve3", "pve_remove"),
        ("pve_link1=10.0.0.1, priority=5", "pve_link1"),
    ],
)
def test_value_truncated_at_a_space_is_detected(argument, variable):
    assert f"value of {variable} " in _inventory.truncated_value_error([argument, "pve_probe=false"])


@pytest.mark.parametrize(
    "argument",
    [
        "pve_gone=pve3,pve4,",
        'pve_gone="pve3, pve4" pve_recover=apply',
        "pve_gone=pve3, pve_recover=apply",
        "pve_gone={{ groups.old | join(', ') }}",
        '{"pve_gone": "pve3, pve4"}',
        "{a: b pve_gone=c d}",
        "@my pve_gone=x vars.yml",
        "pve_gone=pve3 greeting=hello world",
        "",
    ],
)
def test_complete_values_and_unrelated_variables_are_accepted(argument):
    assert _inventory.truncated_value_error([argument]) is None


def test_a_truncated_value_stops_the_run_and_is_not_shown(run_nodes):
    arguments = ("-i", "a,b", "-e", "pve_group=all", "-e", "pve_archive_password=correct horse")
    code, output = run_nodes(*arguments)
    assert (code, output.count("PLAY [")) == (2, 1), output
    assert "value of pve_archive_password" in " ".join(output.split())
    assert "horse" not in output


def test_every_playbook_checks_its_variables_first():
    variable_check = re.compile(r"import_playbook: (nodes|provision)\.yml|step: check_inventory")
    playbooks = [*COLLECTION.glob("playbooks/*.yml")]
    assert playbooks
    assert [path.name for path in playbooks if not variable_check.search(path.read_text())] == []
