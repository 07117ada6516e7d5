# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests reconnection after a network change. The binary is replaced by a list of canned results."""

import itertools
from types import SimpleNamespace

import pytest
from ansible.errors import AnsibleConnectionFailure
from ansible_collections.sddc.pve.plugins.action import pve_network
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction

LOST = "timed out"
ON_TRIAL = {"changed": True, "on_trial": 45, "msg": "configured vmbr0"}


@pytest.fixture
def change(monkeypatch):
    """Run the action, and return its result and the sequence of attempt IDs and connection resets."""

    def run(*results):
        events, results = [], list(results)

        def run_module(action, _task_vars):
            events.append(action._task.args["attempt"])
            if (result := results.pop(0) if results else LOST) == LOST:
                raise AnsibleConnectionFailure(LOST)
            return result

        monkeypatch.setattr(BinaryAction, "_run_module", run_module)
        fake_time = SimpleNamespace(monotonic=itertools.count(step=10).__next__, sleep=lambda _: None)
        monkeypatch.setattr(pve_network, "time", fake_time)
        action = object.__new__(pve_network.ActionModule)
        action._task = SimpleNamespace(args={}, check_mode=False, async_val=0)
        action._connection = SimpleNamespace(reset=lambda: events.append("reset"))
        action._low_level_execute_command = lambda *_, **__: None
        return action._run_module({"inventory_hostname": "a"}), events

    return run


def test_pending_change_is_confirmed_over_a_new_connection_with_the_same_attempt_id(change):
    result, [first, reset, second] = change(
        ON_TRIAL, {"changed": True, "on_trial": 0, "msg": "a new connection confirmed the network change"}
    )
    assert result == {**ON_TRIAL, "on_trial": 0}
    assert (reset, second) == ("reset", first)


def test_rollback_is_reported_after_the_node_was_unreachable(change):
    rolled_back = {"failed": True, "msg": "restored"}
    assert change(LOST, LOST, rolled_back)[0] == rolled_back


def test_unreachable_node_times_out(change):
    assert change(ON_TRIAL)[0]["msg"].startswith("could not reconnect within 135 s")
