# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests the `collect` filter."""

from ansible_collections.sddc.pve.plugins.filter.collect import collect

HOSTS = {
    "b": {"found": {"info": {"node": "pve2", "cpus": 0, "guests": [100]}}, "at": "10.0.0.2"},
    "a": {"found": {"info": {"node": "pve1"}}, "address": "10.0.1.1", "at": "10.0.0.1"},
    "off": {"found": {"unreachable": True}},
    "none": {"found": None},
    "text": {"found": "info"},
    "outside": {},
}


def test_hosts_without_the_value_are_omitted_and_order_is_preserved():
    assert list(collect(list(HOSTS), HOSTS, "found.info.node").items()) == [("b", "pve2"), ("a", "pve1")]


def test_falsy_values_are_kept():
    assert collect(["a", "b"], HOSTS, "found.info.cpus") == {"b": 0}


def test_hosts_can_be_keyed_by_other_names():
    assert collect({"pve1": "a", "pve3": "off"}, HOSTS, "at") == {"pve1": "10.0.0.1"}


def test_only_the_listed_keys_are_kept():
    assert collect(["a", "b"], HOSTS, "found.info", only=["guests"]) == {"a": {}, "b": {"guests": [100]}}
    assert collect(["a"], HOSTS, only=["at"]) == {"a": {"at": "10.0.0.1"}}


def test_first_existing_path_is_used():
    assert collect(["a", "b"], HOSTS, ["address", "at"]) == {"a": "10.0.1.1", "b": "10.0.0.2"}


def test_into_keeps_every_row_and_adds_values_only_for_the_given_hosts():
    rows = {"off": {"name": "pve3"}, "a": {"name": "pve1"}, "b": {"name": "pve2"}}
    assert list(collect(["a", "off"], HOSTS, "found.info", into=rows).values()) == [
        {"name": "pve3"},
        {"name": "pve1", "info": {"node": "pve1"}},
        {"name": "pve2"},
    ]
    assert rows["a"] == {"name": "pve1"}
