# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests which cluster name the playbooks pass to the modules."""

import pytest
from scripted_nodes import members, run


def test_check_uses_the_name_of_the_nodes_cluster_without_an_additional_task(tmp_path):
    result = run(tmp_path, "check", members("prod", "prod", None))
    assert result.arguments("pve_cluster_validate", "cluster_name") == [None] * 3, result.output
    assert result.arguments("pve_cluster_findings_info", "cluster_name") == ["prod"], result.output
    assert len(result.calls) == 4
    assert result.output.count("\nTASK [") == 3, result.output


@pytest.mark.parametrize(
    ("cluster", "arguments", "name"),
    [
        ("prod", ["-e", "cluster_name=test"], "test"),
        ("../prod", [], "sddc-cluster"),
        (None, [], "sddc-cluster"),
    ],
)
def test_check_prefers_the_specified_name_and_falls_back_to_the_default(tmp_path, cluster, arguments, name):
    result = run(tmp_path, "check", members(cluster, cluster, None), *arguments)
    assert result.arguments("pve_cluster_findings_info", "cluster_name") == [name], result.output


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


def test_change_is_refused_if_the_nodes_are_in_different_clusters(tmp_path):
    result = run(tmp_path, "qdevice", members("prod", "test", "prod"))
    assert not result.is_success
    assert "different clusters (pve1 in prod, pve2 in test, pve3 in prod)" in result.output
    assert {module for module, _, _ in result.calls} == {"pve_cluster_info"}
