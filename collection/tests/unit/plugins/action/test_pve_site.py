# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests the data that the controller passes to a step. The binary is replaced by a list of canned results."""

from types import SimpleNamespace

import pytest
from ansible.errors import AnsibleConnectionFailure, AnsibleError
from ansible.plugins.action import ActionBase
from ansible_collections.sddc.pve.plugins.action import pve_site
from ansible_collections.sddc.pve.plugins.plugin_utils import _screen
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction

UNREACHABLE = "timed out"


def template(value):
    if isinstance(value, dict) and "{{ missing }}" in value.values():
        raise AnsibleError("'missing' is undefined")
    return value


@pytest.fixture
def step(monkeypatch):
    """Run a step, and return its result and the sequence of module arguments and connection resets."""

    def run(args, results=({},), **task_vars):
        events, results = [], list(results)

        def run_module(action, _task_vars):
            events.append(dict(action._task.args))
            if results[0] == UNREACHABLE:
                raise AnsibleConnectionFailure(UNREACHABLE)
            return results.pop(0)

        monkeypatch.setattr(BinaryAction, "_run_module", run_module)
        action = object.__new__(pve_site.ActionModule)
        action._task = SimpleNamespace(args=args, no_log=False, _uuid="task")
        action._templar = SimpleNamespace(template=template, copy_with_new_env=lambda **_: action._templar)
        action._connection = SimpleNamespace(reset=lambda: events.append("reset"))
        return action._run_module({"inventory_hostname": "a", "hostvars": {"a": {}}, **task_vars}), events

    return run


def test_variables_are_converted_and_secrets_stay_on_the_controller(step):
    task_vars = {"pve_probe": "no", "pve_ports": "22,8006", "pve_join_password": "hush"}
    _result, [sent] = step({"roles": ["cluster"]}, **task_vars)
    variables = sent["variables"]["cluster"]
    assert (variables["pve_probe"], variables["pve_ports"]) == (False, [22, 8006])
    assert (variables["pve_join_timeout"], variables["pve_primary"]) == (180, None)
    assert variables["pve_join_password"] is True
    assert "hush" not in str(sent)


@pytest.mark.parametrize("invalid", [{"first_host": "localhost"}, {"primary_host": ["a"]}])
def test_node_cannot_select_an_arbitrary_host(step, invalid):
    plan = {"phase": "form_cluster", "first_host": "a", "primary_host": None}
    assert step({}, [plan], ansible_play_hosts_all=["a"])[0] == plan
    result, _events = step({}, [plan | invalid], ansible_play_hosts_all=["a"])
    assert result.keys() == {"failed", "msg"}
    assert repr(*invalid.values()) in result["msg"]


def test_ignored_checks_are_added_to_the_variables_of_their_step(step):
    task_vars = {
        "groups": {"proxmox_nodes": ["a", "b"]},
        "hostvars": {"a": {}, "b": {}},
        "pve_preflight_ignore": "subscription",
        "pve_ignore_checks": "bridge-up:a,disk-space:b,path-mtu,sdn-loaded:b",
    }
    variables = step({"roles": ["cluster"]}, **task_vars)[1][0]["variables"]["cluster"]
    assert variables["pve_preflight_ignore"] == ["subscription", "bridge-up"]
    assert variables["pve_probe_ignore"] == ["path-mtu"]
    assert variables["ignored_in_validation"] == ["sdn-loaded:b"]
    _result, [sent] = step({"roles": ["cluster"]}, pve_ignore_checks="bridge-upp")
    assert sent["variables"]["invalid"][0].endswith("did you mean bridge-up?")


def test_every_invalid_variable_is_reported(step):
    _result, [sent] = step(
        {"roles": ["inventory", "cluster"]}, pve_join_method="mail", cluster_name="{{ missing }}"
    )
    undefined, invalid = sent["variables"]["invalid"]
    assert undefined == "cluster_name: 'missing' is undefined"
    assert invalid.startswith("value of pve_join_method must be one of: brokered,")


def test_only_results_of_hosts_still_in_the_play_are_sent(step):
    hostvars = {
        "a": {"last": {"shared_data": 1, "info": "large"}},
        "b": {"last": {"msg": "killed"}},
        "lost": {"last": {"shared_data": 2}},
    }
    _result, [sent] = step({"results_from": "last"}, ansible_play_hosts=["a", "b"], hostvars=hostvars)
    assert sent["results"] == {"a": '{"shared_data": 1}', "b": '{"msg": "killed"}'}


def test_only_this_host_option_omits_the_results_of_other_hosts(step):
    hostvars = {host: {"last": {"shared_data": host}} for host in "ab"}
    _result, [sent] = step(
        {"results_from": "last", "only_this_host": True}, ansible_play_hosts=["a", "b"], hostvars=hostvars
    )
    assert sent["results"] == {"a": '{"shared_data": "a"}'}


def test_fields_common_to_all_views_are_sent_once(step):
    views = {"a": {"members": ["a", "b"]}, "b": {"members": ["a", "b"]}, "c": {"members": None}}
    hostvars = {host: {"last": {"view": view, "checks": [{}]}} for host, view in views.items()}
    _result, [sent] = step({"results_from": "last"}, ansible_play_hosts=[*views], hostvars=hostvars)
    assert sent["common_view"] == '{"members": ["a", "b"]}'
    assert [*sent["results"].values()] == ['{"view": {}}', '{"view": {}}', '{"view": {"members": null}}']


def test_results_of_several_tasks_are_merged(step):
    hostvars = {"a": {"checked": {"checks": []}, "tried": {"shared_data": 1}}}
    _result, [sent] = step(
        {"results_from": ["checked", "tried"]}, ansible_play_hosts=["a"], hostvars=hostvars
    )
    assert sent["results"] == {"a": '{"checks": [], "shared_data": 1}'}


def test_failure_is_not_merged_with_results_that_succeeded(step):
    hostvars = {"a": {"first": {"failed": True, "looks": 1}, "second": {"failed": False, "shared_data": 1}}}
    _result, [sent] = step({"results_from": ["first", "second"]}, ansible_play_hosts=["a"], hostvars=hostvars)
    assert sent["results"] == {"a": '{"failed": true, "looks": 1}'}


def test_summary_receives_the_hosts_that_left_the_play(step):
    hosts = {"ansible_play_hosts": ["a"], "ansible_play_hosts_all": ["a", "b"]}
    hostvars = {"a": {}, "b": {"last": {"shared_data": 2}}}
    _result, [sent] = step({"step": "summarise_run", "results_from": "last"}, hostvars=hostvars, **hosts)
    assert sent["results"] == {"a": "{}", "b": '{"shared_data": 2, "has_left_play": true}'}


@pytest.mark.parametrize(
    ("host_vars", "play_vars", "misspelt"),
    [
        ({"clustername": "a", "pve_lnk1": "b"}, {}, {"clustername": "cluster_name", "pve_lnk1": "pve_link1"}),
        ({"clustername": "a", "cluster_name": "sddc-cluster", "pve_lnk1": "b", "pve_link1": "b"}, {}, {}),
        ({"clustername": "a"}, {"cluster_name": "prod"}, {}),
        ({"clustername": "a", "pve_lnk1": "b", "pve_spelling_ignore": "clustername,pve_lnk1"}, {}, {}),
    ],
)
def test_plan_receives_misspellings_of_unset_variables(step, host_vars, play_vars, misspelt):
    variables = {"cluster_name": "sddc-cluster", **host_vars, **play_vars}
    _result, [sent] = step({"roles": ["inventory"]}, hostvars={"a": host_vars}, **variables)
    assert sent["variables"]["misspelt"] == misspelt


def test_plan_is_told_whether_the_name_is_unset(step):
    for task_vars, is_unset in [({}, True), ({"cluster_name": "sddc-cluster"}, False)]:
        _result, [sent] = step({"roles": ["inventory"]}, **task_vars)
        assert sent["variables"]["inventory"]["cluster_name"] == "sddc-cluster"
        assert sent["variables"]["is_name_unset"] is is_unset


@pytest.mark.parametrize(("name", "kept"), [("prod", {"cluster_name": "prod"}), ("../prod", {})])
def test_node_cannot_supply_a_cluster_name_that_is_a_path(step, name, kept):
    assert step({}, [{"cluster_name": name}])[0] == kept


def test_password_reaches_the_module_without_becoming_a_task_argument(monkeypatch):
    monkeypatch.setattr(ActionBase, "_update_module_args", lambda *_: None)
    action = object.__new__(pve_site.ActionModule)
    action._task = SimpleNamespace(module_defaults=None, args={})
    action._templar = SimpleNamespace(template=template)
    for test_login in (True, False):
        sent = {"test_login": test_login}
        action._update_module_args("sddc.pve.pve_site", sent, {"pve_join_password": "hush"})
        assert ("hush" in sent.values(), action._task.args) == (test_login, {})


def test_diff_already_shown_by_another_host_is_reduced_to_one_line(step, monkeypatch, tmp_path):
    monkeypatch.setattr(_screen.constants, "DEFAULT_LOCAL_TMP", str(tmp_path))
    monkeypatch.setattr(_screen, "audience", lambda: _screen.Audience.HUMAN)

    def shown_by(host):
        # The files also differ well above the changed line.
        start = host + "\n" * 9
        keys = {"before": start, "after": f"{start}keys", "after_header": "/etc/keys"}
        hosts_diff = {"before": "", "after": host, "after_header": "/etc/hosts"}
        return step({}, [{"changed": True, "diff": [keys, hosts_diff]}], inventory_hostname=host)[0]["diff"]

    assert [diff["after_header"] for diff in shown_by("a")] == ["/etc/keys", "/etc/hosts"]
    hosts_diff, line = shown_by("b")
    assert (hosts_diff["after"], line) == ("b", {"prepared": "b has the same changes as a in: /etc/keys\n"})
    monkeypatch.setattr(_screen, "audience", lambda: _screen.Audience.PROGRAM)
    assert shown_by("c")[0]["after_header"] == "/etc/keys"


def test_step_is_rerun_over_a_new_connection_on_request(step):
    results = [{"changed": True, "reconnect_failure_msg": "blocked"}, {"changed": False}]
    result, [first, reset, second] = step({}, results)
    assert result == {"changed": True}
    assert (first.get("reconnect_count"), reset, second["reconnect_count"]) == (None, "reset", 1)


def test_failed_reconnection_reports_the_message_from_the_step(step):
    result, _events = step({}, [{"reconnect_failure_msg": "blocked"}, UNREACHABLE])
    assert result == {"failed": True, "msg": "blocked\n  timed out"}


def test_step_can_close_its_connection(step):
    assert step({"disconnect": True})[1][-1] == "reset"


def test_module_defaults_for_the_collection_are_forwarded(monkeypatch):
    monkeypatch.setattr(ActionBase, "_update_module_args", lambda *_: None)
    action = object.__new__(pve_site.ActionModule)
    defaults = {
        "group/sddc.pve.pve": {"timeout": 30},
        "sddc.pve.pve_preflight": {"timeout": 5},
        "ansible.builtin.uri": {"password": "hush"},
    }
    action._task = SimpleNamespace(module_defaults=[defaults])
    action._templar = SimpleNamespace(template=template)
    sent = {}
    action._update_module_args("sddc.pve.pve_site", sent, {})
    assert sent["_ansible_defaults_of_modules"] == {
        "*": {"timeout": 30},
        "pve_preflight": {"timeout": 5},
    }
