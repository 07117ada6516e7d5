# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests what the action plugins tell the four modules about a user's play."""

import json

import pytest
import scripted_nodes
from scripted_nodes import NODES

ALL_RESULTS = "{{ groups.proxmox_nodes | map('extract', hostvars, 'checked') }}"
PREFLIGHT = {"sddc.pve.pve_preflight": {"cluster_name": "prod"}, "register": "checked"}
STANDALONE = {f"pve_preflight {host}": {"node": f"node-{host}", "is_member": False} for host in NODES}


def create(results=("{{ checked }}",), **keywords):
    return {"sddc.pve.pve_cluster_create": {"cluster_name": "prod", "preflight_results": results}, **keywords}


@pytest.fixture
def play(tmp_path):
    def run(tasks, results=None, offline=(), arguments=(), **keywords):
        collection = scripted_nodes.install(tmp_path)
        own = {"hosts": "proxmox_nodes", "gather_facts": False, "tasks": tasks, **keywords}
        (tmp_path / "own.yml").write_text(json.dumps([own]))
        # Tasks in the collection's own playbooks count as the collection's.
        (collection / "playbooks/own.yml").write_text(
            json.dumps([{"ansible.builtin.import_playbook": str(tmp_path / "own.yml")}])
        )
        return scripted_nodes.run(tmp_path, "own", STANDALONE | (results or {}), *arguments, offline=offline)

    return run


def founders(run):
    calls = [(host, args) for module, host, args in run.calls if module == "pve_cluster_create"]
    return {host: args.get("other_founder") or args.get("is_only_founder") for host, args in calls}


def test_only_the_first_host_may_create_the_cluster_if_the_task_is_not_delegated(play):
    assert founders(play([PREFLIGHT, create()], serial=1)) == {"pve1": True, "pve2": "pve1", "pve3": "pve1"}


def test_founder_that_the_play_chooses_need_not_be_the_first_host(play):
    run = play([PREFLIGHT, create(ALL_RESULTS, run_once=True, delegate_to="pve2")])
    assert founders(run) == {"pve2": True}


def test_module_chooses_the_founder_if_all_hosts_pass_all_results(play):
    assert founders(play([PREFLIGHT, create(ALL_RESULTS)])) == dict.fromkeys(NODES)


@pytest.mark.parametrize("run_once", [True, False])
def test_later_batch_does_not_create_the_cluster_again(play, run_once):
    results = "{{ ansible_play_batch | map('extract', hostvars, 'checked') }}"
    run = play([PREFLIGHT, create(results, run_once=run_once)], serial=2)
    assert founders(run)["pve3"] in {"pve1", "node-pve1"}


def test_delegated_task_learns_the_outcome_of_the_founders_own_preflight(play):
    failed = {"pve_preflight pve1": {"failed": True, "node": "pve1", "ok": False, "links": [{"number": 1}]}}
    run = play([PREFLIGHT, create(delegate_to="pve1")], failed)
    assert (
        run.arguments("pve_cluster_create", "own_preflight")
        == [{"ok": False, "links": [{"number": 1}], "member_of": None}] * 2
    )


def test_new_first_host_does_not_create_a_cluster_that_another_host_is_in(play):
    member = {"pve_preflight pve3": {"node": "pve3", "is_member": True}}
    assert founders(play([PREFLIGHT, create(delegate_to="pve1")], member)) == {"pve1": "pve3"}


def asked_hosts(run):
    return [host for module, host, _args in run.calls if module == "corosync.conf"]


@pytest.mark.parametrize(
    "shape",
    [{"serial": 1}, {"arguments": ["--limit=pve1"]}, {"hosts": "pve1"}, {"hosts": "all", "serial": 1}],
    ids=str,
)
def test_new_first_host_learns_of_a_member_that_the_play_has_not_checked(play, shape):
    run = play([PREFLIGHT, create(delegate_to="pve1")], {"corosync.conf pve3": "totem {}"}, **shape)
    assert run.arguments("pve_cluster_create", "other_hosts")[0] == {"pve3": {"corosync_conf": "totem {}"}}
    assert asked_hosts(run)[:3] == NODES
    assert "other" not in asked_hosts(run)


@pytest.mark.parametrize("serial", [0, 1])
def test_founder_learns_of_an_unreachable_host(play, serial):
    run = play([PREFLIGHT, create(delegate_to="pve1")], offline=["pve3"], serial=serial)
    assert run.arguments("pve_cluster_create", "other_hosts")[0] == {"pve3": {"error": "no route to host"}}


@pytest.mark.parametrize(
    ("results", "serial", "expected"),
    [({}, 0, []), ({"corosync.conf pve1": "totem {}"}, 1, ["pve1", "pve1"]), ({}, 1, NODES)],
    ids=["all are checked", "the founder is a member", "each is asked once"],
)
def test_other_hosts_are_asked_only_if_necessary(play, results, serial, expected):
    assert asked_hosts(play([PREFLIGHT, create(delegate_to="pve1")], results, serial=serial)) == expected


def test_other_hosts_do_not_get_the_password_of_the_founder(play):
    password = {"ansible.builtin.set_fact": {"ansible_password": "secret"}}
    run = play([password, PREFLIGHT, create()], arguments=["--limit=pve1"])
    assert run.arguments("corosync.conf", "password") == ["secret", None, None]


MEMBER = {"pve_preflight pve3": {"node": "pve3", "is_member": True}, "corosync.conf pve3": "totem {}"}


def test_member_that_is_checked_after_a_refused_creation_still_prevents_the_next(play):
    tasks = [
        {**PREFLIGHT, "when": "inventory_hostname != 'pve3'"},
        create([], delegate_to="pve1", run_once=True),
    ]
    run = play([*tasks, PREFLIGHT, tasks[1]], MEMBER)
    first, second = (args for module, _host, args in run.calls if module == "pve_cluster_create")
    assert (list(first["other_hosts"]), second["other_founder"]) == (["pve3"], "pve3")


@pytest.mark.parametrize(
    ("preflight", "hosts"),
    [({}, "proxmox_nodes"), ({"when": "inventory_hostname != 'pve3'"}, "proxmox_nodes"), ({}, "pve1,pve2")],
    ids=["checked", "skipped", "not in the play"],
)
def test_member_is_found_although_the_results_list_only_the_new_nodes(play, preflight, hosts):
    results = "{{ ['pve1', 'pve2'] | map('extract', hostvars, 'checked') }}"
    run = play([PREFLIGHT | preflight, create(results, run_once=True)], MEMBER, hosts=hosts)
    (args,) = (args for module, _host, args in run.calls if module == "pve_cluster_create")
    assert args.get("other_founder") == "pve3" or "pve3" in args["other_hosts"]


def test_unreachable_host_does_not_hide_a_member_from_a_task_without_results(play):
    task = {"sddc.pve.pve_cluster_create": {"cluster_name": "prod"}}
    run = play([task], MEMBER, offline=["pve2"], hosts="pve1")
    assert list(run.arguments("pve_cluster_create", "other_hosts")[0]) == ["pve2", "pve3"]


def test_host_whose_preflight_did_not_examine_it_is_asked(play):
    run = play([PREFLIGHT, create(delegate_to="pve1")], {"pve_preflight pve3": {"node": None}})
    assert "pve3" in asked_hosts(run)
    assert run.arguments("pve_cluster_create", "other_hosts") == [None] * 3


def test_other_hosts_are_reached_with_their_own_connection_and_user(play):
    # The founder has no corosync.conf, unless the controller is a member of a cluster itself.
    local = {"ansible.builtin.set_fact": {"ansible_connection": "local"}}
    task = {"sddc.pve.pve_cluster_create": {}, "remote_user": "{{ inventory_hostname }}-admin"}
    run = play([local, task], arguments=["--limit=pve1"])
    assert run.arguments("corosync.conf", "user") == ["pve2-admin", "pve3-admin"]


@pytest.mark.parametrize(("serial", "second"), [(0, True), (2, "a1")])
def test_play_may_create_a_cluster_of_the_same_name_from_each_group(play, tmp_path, serial, second):
    (tmp_path / "sites.ini").write_text("[a]\na1\na2\n[b]\nb1\nb2\n")
    nodes = "groups[group_names[0]]"
    task = create(
        f"{{{{ {nodes} | map('extract', hostvars, 'checked') }}}}", when=f"inventory_hostname == {nodes}[0]"
    )
    results = {f"pve_preflight {host}": {"node": host} for host in ("a1", "a2", "b1", "b2")}
    run = play([PREFLIGHT, task], results, arguments=["-i", "sites.ini"], hosts="a,b", serial=serial)
    assert founders(run) == {"a1": True, "b1": second}


@pytest.mark.parametrize(
    ("joins", "is_final"),
    [
        ([{"sddc.pve.pve_cluster_join": {"join_tokens": {}}}], True),
        ([{"block": [{"sddc.pve.pve_cluster_join": {"links": []}}]}], None),
        ([{"sddc.pve.pve_cluster_join": "{{ {} }}"}], None),
        (
            [
                {
                    "sddc.pve.pve_cluster_join": {},
                    "module_defaults": {"sddc.pve.pve_cluster_join": {"links": []}},
                }
            ],
            None,
        ),
        ([], None),
    ],
)
def test_links_are_final_unless_a_join_may_specify_its_own(play, joins, is_final):
    run = play([PREFLIGHT, create(), *joins], hosts="pve1")
    assert run.arguments("pve_cluster_create", "are_links_final") == [is_final]


def test_validation_learns_the_node_names_and_the_hosts_that_have_dropped_out(play):
    validate = {"sddc.pve.pve_cluster_validate": {"nodes": NODES}, "run_once": True}
    run = play([PREFLIGHT, validate], offline=["pve3"])
    assert run.arguments("pve_cluster_validate", "failed_hosts") == [["pve3"]]
    assert run.arguments("pve_cluster_validate", "host_aliases") == [
        {"pve1": "node-pve1", "pve2": "node-pve2"}
    ]
    assert "pve3: no route to host" in run.output


def test_token_is_kept_only_for_a_join_that_may_be_repeated(play):
    join = {"sddc.pve.pve_cluster_join": {"join_tokens": {"pve1": "token"}}}
    run = play([join, {**join, "retries": 2}, {"block": [join], "rescue": [join]}], hosts="pve1")
    assert run.arguments("pve_cluster_join", "keep_token") == [None, True, True]


@pytest.mark.parametrize(("links", "warns"), [([], True), ([{"number": 1}], False)])
def test_link_variable_that_the_play_does_not_pass_on_causes_a_warning(play, links, warns):
    results = {"pve_cluster_create": {"changed": True}, "pve_preflight": {"links": links}}
    run = play([PREFLIGHT, create()], results, hosts="pve1", vars={"pve_link1": "192.0.2.1"})
    assert ("the inventory sets link 1" in run.output) == warns
