# SPDX-License-Identifier: GPL-3.0-or-later
"""Handles the effects of a play's strategy on the collection's roles and modules."""

from collections.abc import Mapping
from typing import Any

from ansible.errors import AnsibleActionFail

# With these strategies, hosts do not wait for each other, and neither run_once nor any_errors_fatal works.
# Mitogen has a variant of each.
UNSYNCHRONISED_STRATEGIES = ("free", "host_pinned")


def ensure_lockstep(task: Any, task_vars: Mapping[str, Any]) -> None:
    """Refuse to run the collection's roles unless hosts run in lockstep.

    Otherwise all nodes could be taken out of service at the same time.
    """
    is_ours = task_vars.get("ansible_collection_name") == "sddc.pve"
    if not is_ours or len(task_vars["ansible_play_hosts_all"]) == 1:
        return
    play = task.get_play()
    if play.strategy.endswith(UNSYNCHRONISED_STRATEGIES) and play.serial != [1]:
        raise AnsibleActionFail(
            f"the roles of sddc.pve require hosts to run in lockstep, but this play uses the strategy "
            f"{play.strategy}: set strategy: linear on the play"
        )


def supports_stdin(connection: Any) -> bool:
    """Return whether the connection passes stdin to commands. Mitogen's do, but do not advertise it."""
    is_mitogen = any(base.__module__.startswith("ansible_mitogen.") for base in type(connection).__mro__)
    return is_mitogen or bool(connection.has_pipelining)
