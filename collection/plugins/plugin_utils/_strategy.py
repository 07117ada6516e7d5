# SPDX-License-Identifier: GPL-3.0-or-later
"""What a play's strategy means for the collection's roles and modules."""

from collections.abc import Mapping
from typing import Any

from ansible.errors import AnsibleActionFail

# Hosts don't wait for each other, and neither run_once nor any_errors_fatal holds. Mitogen has both too.
OUT_OF_STEP = ("free", "host_pinned")


def ensure_in_step(task: Any, task_vars: Mapping[str, Any]) -> None:
    """Refuse a role of ours whose hosts may overtake each other: all could leave service at once."""
    is_ours = task_vars.get("ansible_collection_name") == "sddc.pve"
    if not is_ours or len(task_vars["ansible_play_hosts_all"]) == 1:
        return
    play = task.get_play()
    if play.strategy.endswith(OUT_OF_STEP) and play.serial != [1]:
        raise AnsibleActionFail(
            f"the roles of sddc.pve need their hosts in step, and this play has the strategy "
            f"{play.strategy}: give it strategy: linear"
        )


def takes_input(connection: Any) -> bool:
    """Tell whether a command gets standard input. Mitogen's connections pass it, and don't say so."""
    is_mitogen = any(base.__module__.startswith("ansible_mitogen.") for base in type(connection).__mro__)
    return is_mitogen or bool(connection.has_pipelining)
