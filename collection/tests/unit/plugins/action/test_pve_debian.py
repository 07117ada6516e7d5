# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests reconnection after a package installation. The binary is replaced by a list of canned results."""

import itertools
from types import SimpleNamespace
from typing import Any

import pytest
from ansible.errors import AnsibleConnectionFailure
from ansible_collections.sddc.pve.plugins.action import pve_debian
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction

Result = dict[str, Any]
LOST: Result = {"lost": True}
REBOOT: Result = {"changed": True, "reboot": True}
CONFIRMED: Result = {"is_at_work": False}
ROLLED_BACK: Result = {"failed": True, "msg": "the host rolled back"}


def install(monkeypatch: pytest.MonkeyPatch, *results: Result) -> tuple[Result, str]:
    """Run the action, and return its result and the sequence of module calls and connection resets."""
    events: list[str] = []
    remaining = list(results)

    def run_module(action: BinaryAction, _task_vars: Result) -> Result:
        events.append("confirm" if action._task.args.get("confirm") else "install")
        if (result := remaining.pop(0) if remaining else LOST) is LOST:
            raise AnsibleConnectionFailure(str(LOST))
        return result

    monkeypatch.setattr(BinaryAction, "_run_module", run_module)
    fake_time = SimpleNamespace(monotonic=itertools.count(step=10).__next__, sleep=lambda _: None)
    monkeypatch.setattr(pve_debian, "time", fake_time)
    action: Any = object.__new__(pve_debian.ActionModule)
    action._task = SimpleNamespace(args={}, check_mode=False, async_val=0)
    action._connection = SimpleNamespace(reset=lambda: events.append("reset"))
    action._low_level_execute_command = lambda *_, **__: None
    return action._run_module({"inventory_hostname": "a"}), " ".join(events)


@pytest.mark.parametrize("result", [REBOOT, {"failed": True, "msg": "cannot remove the packages"}])
def test_installation_is_confirmed_over_a_new_connection(
    monkeypatch: pytest.MonkeyPatch, result: Result
) -> None:
    assert install(monkeypatch, result, CONFIRMED) == (result, "install reset confirm")


def test_installation_continues_after_a_lost_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    events = "install reset confirm reset confirm install reset confirm"
    assert install(monkeypatch, LOST, {"is_at_work": True}, CONFIRMED, REBOOT, CONFIRMED) == (REBOOT, events)


@pytest.mark.parametrize("first", [LOST, REBOOT])
def test_rollback_on_the_host_is_reported(monkeypatch: pytest.MonkeyPatch, first: Result) -> None:
    assert install(monkeypatch, first, LOST, ROLLED_BACK)[0] == ROLLED_BACK


def test_unreachable_host_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    assert install(monkeypatch, REBOOT)[0]["msg"].startswith("could not reconnect within 1200 s")
