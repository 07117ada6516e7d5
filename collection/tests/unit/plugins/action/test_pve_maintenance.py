# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests the progress output during guest migration."""

from __future__ import annotations

from types import SimpleNamespace

from ansible_collections.sddc.pve.plugins.action import pve_maintenance
from ansible_collections.sddc.pve.plugins.plugin_utils import _progress
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction


def test_interim_results_are_shown_and_their_warnings_kept(monkeypatch):
    results = [
        {"msg": "pve3 is waiting for a backup", "resume": {"until": 7}, "warnings": ["early"]},
        {"msg": "40% of 8 GiB", "resume": {"operation": "1"}},
        {"changed": True, "warnings": ["late"]},
    ]
    sent, shown = [], []

    def module(action, _task_vars):
        sent.append(action._task.args.get("resume"))
        return results.pop(0)

    monkeypatch.setattr(BinaryAction, "_run_module", module)
    monkeypatch.setattr(_progress.display, "display", lambda text, **_: shown.append(text))
    action = object.__new__(pve_maintenance.ActionModule)
    action._task = SimpleNamespace(args={}, async_val=0, no_log=False)
    assert action._run_module({}) == {"changed": True, "warnings": ["early", "late"]}
    assert sent == [None, {"until": 7}, {"operation": "1"}]
    assert shown == ["pve3 is waiting for a backup", "40% of 8 GiB"]
    assert "resume" not in action._task.args
