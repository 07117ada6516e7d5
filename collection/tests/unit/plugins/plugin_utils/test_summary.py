# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests how the reports of the modules become a playbook's summary."""

import itertools
from types import SimpleNamespace

import pytest
from ansible_collections.sddc.pve.plugins.plugin_utils import _drift, _summary

HOSTS = ("a", "b")
IDS = itertools.count()
CHANGE = {"changed": True, "msg": "done"}


@pytest.fixture(autouse=True)
def directory(monkeypatch, tmp_path):
    monkeypatch.setattr(_summary.constants, "DEFAULT_LOCAL_TMP", str(tmp_path))


def task(module="pve_ha", playbook="ha", **keywords):
    play = SimpleNamespace(get_path=lambda: f"/playbooks/{playbook}.yml:3")
    defaults = dict.fromkeys(["changed_when", "check_mode", "delegate_to", "no_log", "run_once"])
    return SimpleNamespace(
        action=f"sddc.pve.{module}",
        args={},
        _uuid=str(next(IDS)),
        get_play=lambda: play,
        **defaults | keywords,
    )


def record(results, **keywords):
    """Record one task, with a result for each host in turn."""
    same_task = task(**keywords)
    for host, result in zip(HOSTS, results, strict=False):
        _summary.record(result, same_task, {"__pve_records_results": True, "inventory_hostname": host})


def summary(remaining=HOSTS, registered=None, playbook="ha", *, check_mode=False, **options):
    task_vars = {
        "ansible_play_hosts_all": list(HOSTS),
        "ansible_play_hosts": list(remaining),
        "hostvars": registered or {},
    }
    result = _summary.summarise(options, task(playbook=playbook, check_mode=check_mode), task_vars)
    return result["shown"].removeprefix(f"Summary of sddc.pve.{playbook}: ").splitlines()


def test_changes_are_followed_by_the_later_validation_and_the_next_step():
    record([{"msg": "healthy before"}], module="pve_cluster_validate")
    record([CHANGE, CHANGE])
    record([{"msg": "healthy on a"}, {"msg": "healthy on b"}], module="pve_cluster_validate")
    assert summary(next="Rest.") == [
        "changes were made.",
        "  Changes: a, b: done",
        "  State:   healthy on a",
        "  Next:    Rest.",
    ]
    assert summary() == ["nothing was changed."]


def protection(*unprotected):
    advice = "Add a device." if unprotected else ""
    return {"protection": {"unprotected": list(unprotected), "advice": advice}}


def test_summary_begins_with_what_the_last_forecast_found_unprotected():
    record([protection("predicted")], module="pve_protection_info")
    record([CHANGE])
    record([protection("if a fails, quorum is lost")], module="pve_protection_info")
    assert summary(next="Rest.") == [
        "changes were made.",
        "  Unprotected: if a fails, quorum is lost",
        "  Changes:     a: done",
        "  Next:        Add a device. Rest.",
    ]
    record([protection("predicted"), protection()], module="pve_protection_info")
    assert summary() == ["nothing was changed."]


def test_prediction_is_shown_in_check_mode_but_not_for_an_unfinished_change():
    record([protection("predicted"), CHANGE], check_mode=True)
    lines = summary(check_mode=True)
    assert lines[1] == "  Unprotected: predicted"
    assert lines[-1].endswith("without --check. Add a device.")
    record([protection("predicted")])
    assert "predicted" not in "".join(summary(stopped=True))


def test_validation_is_not_quoted_if_it_is_outdated_or_failed_anywhere():
    record([{"msg": "healthy"}], module="pve_cluster_validate")
    record([CHANGE], run_once=True)
    assert summary() == ["changes were made.", "  Changes: done"]
    record([{"msg": "healthy"}, {"failed": True, "msg": "not healthy"}], module="pve_cluster_validate")
    assert summary() == ["nothing was changed."]


def test_prediction_counts_only_in_check_mode():
    record([CHANGE], check_mode=True)
    record([CHANGE], changed_when=[False])
    assert summary() == ["nothing was changed."]
    record([CHANGE], check_mode=True)
    assert summary(check_mode=True, next="Rest.") == [
        "nothing was changed, but a real run would make changes.",
        "  Planned: a: done",
        "  Next:    Run the same command without --check.",
    ]


def test_failed_and_unreachable_hosts_are_named():
    record([{}, {"unreachable": True}])
    assert summary() == ["nothing was changed.", "  State:   no response from b"]
    lines = summary(remaining=["a"], state="all is well", next="Rest.")
    assert lines[0] == "the run did not finish on b."
    assert [line.split()[:2] for line in lines[1:]] == [["Next:", "Correct"]]


def test_hidden_message_is_neither_stored_nor_shown():
    record([{"changed": True, "msg": "secret"}], no_log=True)
    assert "secret" not in _summary.reports_file().read_text()
    assert summary() == ["changes were made."]


def test_registered_results_of_any_shape_are_accepted():
    registered = {"a": {"x_1": {"skipped": True}, "x_2": None, "y": CHANGE}, "b": {"x_1": CHANGE}}
    lines = summary(registered=registered, results_from=["x_*", "missing"])
    assert lines == ["changes were made.", "  Changes: files, packages or services of b"]


def test_other_playbooks_count_only_if_they_are_imported():
    record([CHANGE], playbook="site")
    assert summary() == ["nothing was changed."]
    assert summary(playbook="deploy", imports=["site", "ha"])[1] == "  Changes: by sddc.pve.site"


def test_row_counts_the_messages_that_do_not_fit():
    assert summary(changes=["x" * 90, "", "y" * 90, "z" * 90, "w"])[1].endswith("y; and 2 more")


def drift(**options):
    task_vars = {"ansible_play_hosts_all": list(HOSTS), "ansible_play_hosts": list(HOSTS), "hostvars": {}}
    options = {"imports": ["site", "ha", "monitoring"], "differences": [], **options}
    result = _drift.summarise(options, task(playbook="deploy", check_mode=True), task_vars)
    return bool(result.get("failed")), [
        line for line in result["shown"].splitlines() if line.startswith("  - ")
    ]


def test_drift_lists_every_predicted_change_and_fails():
    record([CHANGE], playbook="site", module="pve_site", check_mode=True)
    record([{"changed": True, "msg": "x" * 500}], check_mode=True, run_once=True)
    summary(check_mode=True)
    summary(playbook="monitoring", check_mode=True, changes=["files"])
    assert drift(fails_on_drift=True, differences=["links"]) == (
        True,
        [
            "  - sddc.pve.site: a: done",
            f"  - sddc.pve.ha: {'x' * 500}",
            "  - sddc.pve.monitoring: files",
            "  - links",
        ],
    )


def test_drift_fails_only_on_request_and_only_with_a_difference():
    record([{"msg": "up to date"}], check_mode=True)
    summary(check_mode=True)
    assert drift(fails_on_drift=True) == (False, [])
    assert drift(differences=["links"]) == (False, ["  - links"])
