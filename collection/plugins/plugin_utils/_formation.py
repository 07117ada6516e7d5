# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Records what the hosts of a user's play have found out about the cluster that they form.

A module sees only its own node. Each host runs in its own process, and with `serial` or `strategy: free` it
cannot read the other hosts' results. The processes therefore share these records through Ansible's temporary
directory for the run. The collection's roles do not need them, because they plan for all nodes at once.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ansible import constants
from ansible_collections.sddc.pve.plugins.plugin_utils._ansible_internals import task_id

if TYPE_CHECKING:
    from collections.abc import Mapping


def is_users_task(task_vars: Mapping[str, Any]) -> bool:
    """Return whether the task is outside the collection's roles."""
    return task_vars.get("ansible_collection_name") != "sddc.pve"


def target_host(task: Any, task_vars: Mapping[str, Any]) -> str:
    """Return the host on which the task's module runs."""
    return str(task.delegate_to or task_vars["inventory_hostname"])


class Record:
    """A short text that all processes can read. It is stored as a symbolic link, which appears atomically."""

    def __init__(self, *key: Any) -> None:
        """Select the record with this key."""
        digest = hashlib.sha256(json.dumps(key, default=str).encode()).hexdigest()
        self._path = Path(constants.DEFAULT_LOCAL_TMP) / f"sddc.pve-record-{digest}"

    def read(self) -> str | None:
        """Return the text, or None if there is no record."""
        try:
            return str(self._path.readlink())
        except FileNotFoundError:
            return None

    def propose(self, text: str) -> str:
        """Write the text unless the record exists, and return the text that counts."""
        with contextlib.suppress(FileExistsError):
            self._path.symlink_to(text)
        return self.read() or text

    def replace(self, text: str) -> None:
        """Write the text, whether or not the record exists."""
        temporary = self._path.with_suffix(f".{os.getpid()}")
        temporary.symlink_to(text)
        temporary.replace(self._path)

    def remove(self) -> None:
        """Remove the record."""
        self._path.unlink(missing_ok=True)


def founder_record(task: Any, node: str | None = None) -> Record:
    """Return the record of the only host that may create the task's cluster in this play.

    If the play may form a cluster from each of several groups, there is a record for each `node` instead.
    """
    return Record("founder", task_id(task.get_play()), str(task.args.get("cluster_name")), node)


def preflight_record(task: Any, host: str) -> Record:
    """Return the record of a host's latest preflight in this play, as JSON.

    It has the fields `ok` and `links`. If the node was examined, `member_of` is the name of the cluster that
    was checked, or null if the node is not in it. If the host was unreachable, `error` is the reason.
    """
    return Record("preflight", task_id(task.get_play()), host)


def standalone_record(task: Any, host: str) -> Record:
    """Return the record that exists if a host without a preflight was in no cluster during this play."""
    return Record("standalone", task_id(task.get_play()), host)


def node_name_record(host: str) -> Record:
    """Return the record of the name that a host's node has reported."""
    return Record("node name", host)
