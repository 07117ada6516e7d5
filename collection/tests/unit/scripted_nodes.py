# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the real playbooks, roles and action plugins against nodes whose module results are scripted."""

import json
import os
import platform
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

COLLECTION = Path(__file__).resolve().parents[2]
# A checkout has the playbooks next to the collection.
PLAYBOOKS = next(
    path for path in (COLLECTION / "playbooks", COLLECTION.parent / "playbooks") if (path / "vars").is_dir()
)
NODES = ["pve1", "pve2", "pve3"]
ACTION = """
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction

class ActionModule(BinaryAction):
    pass
"""
CONNECTION = """
import json, pathlib
from ansible.errors import AnsibleConnectionFailure
from ansible.plugins.connection.local import Connection as Local, DOCUMENTATION

class Connection(Local):
    def exec_command(self, cmd, in_data=None, sudoable=True):
        context = self._play_context
        host, args = context.remote_addr, json.loads(in_data or "{}")
        script = json.loads(pathlib.Path("script.json").read_text())
        if host in script["offline"]:
            raise AnsibleConnectionFailure("no route to host")
        module = args.get("_ansible_module_name", "").rpartition(".")[2]
        if "corosync.conf" in cmd:
            module, args = "corosync.conf", {"password": context.password, "user": context.remote_user}
        with open("calls.jsonl", "a") as calls:
            calls.write(json.dumps([module, host, args]) + "\\n")
        if module == "corosync.conf":
            text = script["results"].get(f"{module} {host}", "")
            return int("test -e" in cmd and not text), f"Welcome\\nsddc.pve:\\n{text}".encode(), b""
        variants = [host, args.get("step"), args.get("state"), args.get("_ansible_check_mode") and "check"]
        result = {"changed": False, "msg": f"{module} has nothing to do", **script["results"].get(module, {})}
        for variant in variants:
            result.update(script["results"].get(f"{module} {variant}", {}))
        return 0, json.dumps(result).encode(), b""
"""


@dataclass
class Run:
    """The output of a playbook, and each module call as module, host and arguments."""

    is_success: bool
    output: str
    calls: list

    def arguments(self, module, option):
        return [args.get(option) for name, _host, args in self.calls if name == module]


def members(*clusters):
    """Return the results that describe one node for each cluster name. None stands for a standalone node."""
    nodes = [{"name": name, "address": f"192.0.2.{name[-1]}", "links": []} for name in NODES]
    same = dict(zip(NODES, NODES, strict=True))
    node_of = {node["name"]: node for node in nodes}
    results = {
        "pve_inventory_info": {"nodes": nodes, "node_of": node_of, "unknown": {}}
        | {"cluster_name": next(filter(None, clusters), "")}
        | dict.fromkeys(["name_of", "host_of", "found"], same)
    }
    for name, cluster in zip(NODES, clusters, strict=True):
        info = {
            "node": name,
            "state": "member" if cluster else "standalone",
            "cluster": cluster and {"name": cluster, "nodes": nodes, "qdevice": False},
            "operation": None,
        }
        results[f"pve_cluster_info {name}"] = results[f"pve_cluster_validate {name}"] = {"info": info}
    return results


def install(directory):
    """Copy the collection into the directory, with an action plugin for each module that it calls."""
    collection = directory / "ansible_collections/sddc/pve"
    ignore = shutil.ignore_patterns("_bin", "modules", "__pycache__")
    for source in (COLLECTION / "plugins", COLLECTION / "roles", PLAYBOOKS):
        shutil.copytree(source, collection / source.name, ignore=ignore)
    tasks = "".join(path.read_text() for path in collection.rglob("*.yml"))
    files = {f"plugins/action/{name}.py": ACTION for name in re.findall(r"sddc\.pve\.(pve_\w+):", tasks)}
    files |= {name.replace("action", "modules"): "" for name in files}
    files[f"plugins/plugin_utils/_bin/{platform.machine()}/pve"] = ""
    files["plugins/connection/scripted.py"] = CONNECTION
    for name, text in files.items():
        if not (collection / name).exists():
            (collection / name).parent.mkdir(parents=True, exist_ok=True)
            (collection / name).write_text(text)
    return collection


def run(directory, playbook, results, *arguments, offline=(), **settings):
    """Run a playbook in a directory in which the collection is installed, or will be.

    A key of `results` is a module's name, optionally followed by a host, a step, a state or `check`. The key
    `corosync.conf`, followed by a host, has the text of that file.
    """
    if not (directory / "ansible_collections").exists():
        install(directory)
    groups = {"proxmox_nodes": NODES, "qnetd": ["other"], "provisioner": ["other"], "monitoring": ["other"]}
    (directory / "hosts.ini").write_text(
        "".join(f"[{group}]\n" + "".join(f"{host}\n" for host in hosts) for group, hosts in groups.items())
    )
    (directory / "script.json").write_text(json.dumps({"results": results, "offline": list(offline)}))
    (directory / "calls.jsonl").write_text("")
    settings |= {"COLLECTIONS_PATH": directory, "TRANSPORT": "sddc.pve.scripted", "NOCOLOR": 1}
    process = subprocess.run(
        [sys.executable, "-m", "ansible", "playbook", "-i", "hosts.ini", f"sddc.pve.{playbook}", *arguments],
        env={name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
        | {f"ANSIBLE_{name}": str(value) for name, value in settings.items()}
        | {"PWD": str(directory)},
        cwd=directory,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    calls = [json.loads(line) for line in (directory / "calls.jsonl").read_text().splitlines()]
    return Run(process.returncode == 0, process.stdout, calls)
