# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests how the `cluster` role reports a failed join."""

from __future__ import annotations

from ansible_collections.sddc.pve.plugins.action import pve_cluster_join
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction


def test_failure_reason_is_deferred_only_within_a_batch(monkeypatch):
    failure = {"failed": True, "msg": "no corosync"}
    monkeypatch.setattr(BinaryAction, "_run_module", lambda *_: failure)
    action = object.__new__(pve_cluster_join.ActionModule)
    assert action._run_module({}) == failure
    in_batch = action._run_module({"__pve_batch": ["pve2"]})
    assert in_batch == {"failed": True, "msg": pve_cluster_join.DEFERRED_MESSAGE, "cause": "no corosync"}
