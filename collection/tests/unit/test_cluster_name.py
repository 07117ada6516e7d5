# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests which cluster name the playbooks pass to the modules."""

import pytest
from scripted_nodes import members, run


@pytest.mark.parametrize(("arguments", "name"), [([], None), (["-e", "cluster_name=test"], "test")])
def test_check_leaves_an_unset_name_to_the_modules_without_an_additional_task(tmp_path, arguments, name):
    result = run(tmp_path, "check", members("prod", "prod", None), *arguments)
    assert result.arguments("pve_cluster_validate", "cluster_name") == [name] * 3, result.output
    assert result.arguments("pve_cluster_findings_info", "cluster_name") == [name], result.output
    assert result.arguments("pve_cluster_findings_info", "default_cluster_name") == ["sddc-cluster"]
    assert len(result.calls) == 4
    assert result.output.count("\nTASK [") == 3, result.output


@pytest.mark.parametrize(
    ("cluster", "arguments", "name"),
    [
        ("prod", [], "prod"),
        ("prod", ["-e", "cluster_name=sddc-cluster"], "sddc-cluster"),
        # The name becomes part of paths on the controller.
        ("../prod", [], "sddc-cluster"),
    ],
)
def test_change_uses_the_specified_name_or_that_of_the_nodes_cluster(tmp_path, cluster, arguments, name):
    result = run(tmp_path, "trust", members(cluster, cluster, None), *arguments)
    assert result.arguments("pve_cluster_trust", "cluster_name") == [name] * 2, result.output


def test_change_stops_if_the_name_of_the_cluster_cannot_be_determined(tmp_path):
    results = members("prod", "test", "prod")
    results["pve_inventory_info"] = {"failed": True, "msg": "different clusters"}
    result = run(tmp_path, "qdevice", results)
    assert not result.is_success
    assert result.arguments("pve_inventory_info", "may_be_in_different_clusters") == [False], result.output
    assert {module for module, _host, _args in result.calls} == {"pve_cluster_info", "pve_inventory_info"}
