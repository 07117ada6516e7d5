# SPDX-License-Identifier: GPL-3.0-or-later
"""The new connection after the packages. The run of the binary is replaced by a list of its answers."""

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
GOT_IN: Result = {"is_at_work": False}
WENT_BACK: Result = {"failed": True, "msg": "went back"}


def install(monkeypatch: pytest.MonkeyPatch, *answers: Result) -> tuple[Result, str]:
    """Return the result, and the calls and resets in their order."""
    events: list[str] = []
    left = list(answers)

    def answer(action: BinaryAction, _task_vars: Result) -> Result:
        events.append("confirm" if action._task.args.get("confirm") else "install")
        if (first := left.pop(0) if left else LOST) is LOST:
            raise AnsibleConnectionFailure(str(LOST))
        return first

    monkeypatch.setattr(BinaryAction, "_run_module", answer)
    clock = SimpleNamespace(monotonic=itertools.count(step=10).__next__, sleep=lambda _: None)
    monkeypatch.setattr(pve_debian, "time", clock)
    action: Any = object.__new__(pve_debian.ActionModule)
    action._task = SimpleNamespace(args={}, check_mode=False, async_val=0)
    action._connection = SimpleNamespace(reset=lambda: events.append("reset"))
    action._low_level_execute_command = lambda *_, **__: None
    return action._run_module({"inventory_hostname": "a"}), " ".join(events)


@pytest.mark.parametrize("result", [REBOOT, {"failed": True, "msg": "dpkg fails"}])
def test_packages_are_followed_by_a_new_connection(monkeypatch: pytest.MonkeyPatch, result: Result) -> None:
    assert install(monkeypatch, result, GOT_IN) == (result, "install reset confirm")


def test_a_lost_connection_waits_for_the_packages_and_goes_on(monkeypatch: pytest.MonkeyPatch) -> None:
    events = "install reset confirm reset confirm install reset confirm"
    assert install(monkeypatch, LOST, {"is_at_work": True}, GOT_IN, REBOOT, GOT_IN) == (REBOOT, events)


@pytest.mark.parametrize("first", [LOST, REBOOT])
def test_a_machine_that_went_back_says_so(monkeypatch: pytest.MonkeyPatch, first: Result) -> None:
    assert install(monkeypatch, first, LOST, WENT_BACK)[0] == WENT_BACK


def test_a_machine_that_never_answers_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    assert install(monkeypatch, REBOOT)[0]["msg"].startswith("no new connection got in for 1200 s")
