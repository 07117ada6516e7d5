# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds out whether a cluster already exists on hosts that a user's play has not checked.

With `serial`, `--limit` or `strategy: free`, a new node can be asked to create the cluster before any member
has run a task. Nothing on that node shows that the cluster exists.
"""

from __future__ import annotations

import json
import shlex
from typing import TYPE_CHECKING, Any

from ansible.errors import AnsibleError
from ansible_collections.sddc.pve.plugins.plugin_utils._ansible_internals import connection_to, hosts_of_play
from ansible_collections.sddc.pve.plugins.plugin_utils._formation import (
    node_name_record,
    preflight_record,
    standalone_record,
)

if TYPE_CHECKING:
    from collections.abc import Mapping

# The group that holds the nodes of one cluster in the collection's inventory.
GROUP = "proxmox_nodes"
# pmxcfs keeps this copy readable for all users, even without quorum (pve-cluster, `dcdb_sync_corosync_conf`).
COROSYNC_CONF = "/etc/corosync/corosync.conf"
# Separates the file from the output of login scripts.
MARKER = "sddc.pve:"
READ = f"echo {MARKER}; [ ! -e {COROSYNC_CONF} ] || cat {COROSYNC_CONF}"


def related_hosts(task: Any, groups: Mapping[str, list[str]], founder: str) -> list[str]:
    """Return the other hosts that may be in the founder's cluster, whether or not `--limit` excludes them."""
    in_group = list(groups[GROUP]) if founder in groups.get(GROUP, []) else []
    in_play = hosts_of_play(task)
    if task.get_play().hosts in (["all"], ["*"]):
        # Such a play selects its nodes with conditions, and may also run on hosts of any other kind.
        own_groups = [hosts for name, hosts in groups.items() if name != "all" and founder in hosts]
        in_play = in_group or [host for hosts in own_groups for host in hosts]
    return [host for host in dict.fromkeys(in_group + in_play) if host != founder]


def is_separate_group(task: Any, task_vars: Mapping[str, Any], nodes: list[str]) -> bool:
    """Return whether the nodes are those of one inventory group, in a play that may form several clusters.

    With `serial` or `--limit`, they could merely be the hosts that happen to be running.
    """
    is_limited = {*hosts_of_play(task)} != {*task_vars["ansible_play_hosts_all"]}
    is_serial = {*task_vars["ansible_play_batch"]} != {*task_vars["ansible_play_hosts"]}
    if len(nodes) <= 1 or is_limited or is_serial:
        return False
    groups = task_vars["groups"]
    for hosts in (hosts for hosts in groups.values() if len(hosts) == len(nodes)):
        if {node_name_record(host).read() for host in hosts} == set(nodes):
            return not set(hosts) & set(groups.get(GROUP, []))
    return False


def preflights(task: Any, hosts: list[str]) -> dict[str, dict[str, Any]]:
    """Return the record of each host's preflight in this play, which is empty if it has had none."""
    return {host: json.loads(preflight_record(task, host).read() or "{}") for host in hosts}


def unknown_hosts(task: Any, checked: Mapping[str, Mapping[str, Any]]) -> dict[str, str | None]:
    """Return the hosts whose state is not known in this play, each with the reason if it was unreachable."""
    return {
        host: preflight.get("error")
        for host, preflight in checked.items()
        if "member_of" not in preflight and not standalone_record(task, host).read()
    }


def ask(task: Any, hosts: Mapping[str, str | None], password: str | None) -> dict[str, dict[str, str]]:
    """Return the corosync.conf of each host that has one, and the error of each that does not answer."""
    states = {}
    for host, known_error in hosts.items():
        state = {"error": known_error} if known_error else read_conf(task, host, password)
        if not state:
            standalone_record(task, host).replace("yes")
            continue
        states[host] = state
        # The module then refuses, whatever the remaining hosts say.
        if "error" in state and task.args.get("preflight_results") is not None:
            break
    return states


def read_conf(task: Any, host: str, password: str | None) -> dict[str, str]:
    """Return the host's `corosync_conf`, an `error`, or nothing if it is in no cluster."""
    try:
        with connection_to(task, host, password) as connection:
            code, stdout, stderr = connection.exec_command(f"/bin/sh -c {shlex.quote(READ)}", sudoable=False)
    except AnsibleError as error:
        return {"error": " ".join(str(error).split())}
    _noise, marker, text = stdout.decode(errors="replace").replace("\r\n", "\n").partition(f"{MARKER}\n")
    if code or not marker:
        return {"error": " ".join(stderr.decode(errors="replace").split()) or f"exit code {code}"}
    return {"corosync_conf": text} if text else {}
