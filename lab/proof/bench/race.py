#!/usr/bin/env python3
"""Measures how long spare Proxmox VE nodes take to become a healthy cluster. See BENCHMARKS.md.

The nodes that are not yet members join the first one, with `site`, with the README's play of four modules,
or with `pvecm`, which is called as in a careful administrator's script. Root must be able to log in to each
address with a key.
"""

from __future__ import annotations

import argparse
import getpass
import resource
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from threading import Thread

CLUSTER = "sddc-cluster"
PLAY = Path(__file__).resolve().parents[3] / "molecule/modules/converge.yml"
POLL_SECONDS = 0.5
TIMEOUT_SECONDS = 300
# Succeeds if the node sees {count} members, has quorum and can write to /etc/pve.
IS_READY = (
    "status=$(corosync-quorumtool -s 2>/dev/null); "
    'echo "$status" | grep -q "^Nodes: *{count}$" && echo "$status" | grep -q "^Quorate: *Yes" && '
    "timeout 3 sh -c ': >/etc/pve/priv/.race$$ && rm /etc/pve/priv/.race$$' 2>/dev/null"
)


@dataclass
class Node:
    """A node, and the latest result of the poller that runs on it."""

    address: str
    ssh_options: list[str]
    is_ready: bool = False

    def ssh(self, command: str) -> list[str]:
        """Return the command line that runs a command on the node."""
        return ["ssh", *self.ssh_options, "-o", "BatchMode=yes", f"root@{self.address}", command]

    def run(self, command: str, stdin: str = "") -> str:
        """Run a command on the node, and return its output."""
        output = subprocess.check_output(self.ssh(command), input=stdin.encode(), timeout=TIMEOUT_SECONDS)  # noqa: S603
        return output.decode().strip()

    def cpu_seconds(self) -> float:
        """Return the CPU time of all processes since the node was started."""
        return int(self.run("sed -n 's/^usage_usec //p' /sys/fs/cgroup/cpu.stat")) / 1e6

    def start_poller(self, count: int) -> subprocess.Popen[bytes]:
        """Keep `is_ready` up to date. One login serves for all polls, so that they cost little."""
        loop = f"while :; do {IS_READY.format(count=count)}; echo $? || exit; sleep {POLL_SECONDS}; done"
        # ssh would make an inherited stream non-blocking, which Ansible refuses.
        poller = subprocess.Popen(self.ssh(loop), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)  # noqa: S603

        def follow() -> None:
            for line in poller.stdout or []:
                self.is_ready = line == b"0\n"
                if not line.strip().isdigit():
                    sys.stderr.write(f"{self.address}: {line.decode()}")

        Thread(target=follow, daemon=True).start()
        return poller

    def api_responds(self) -> bool:
        """Send a request without credentials. The certificate is not verified, because a join replaces it."""
        context = ssl._create_unverified_context()  # noqa: S323, SLF001
        try:
            with socket.create_connection((self.address, 8006), 6) as plain, context.wrap_socket(plain) as tls:
                tls.sendall(b"GET /api2/json/version HTTP/1.1\r\nHost: node\r\n\r\n")
                return tls.recv(64).startswith(b"HTTP/1.")
        except OSError:
            return False


def run_pvecm(nodes: list[Node], members: int, password: str) -> None:
    """Join one node at a time. The exit code of `pvecm add` is unreliable, so each join is verified."""
    first = nodes[0]

    def await_members(count: int) -> None:
        first.run(f"until {IS_READY.format(count=count)}; do sleep 0.25; done")

    if members == 0:
        first.run(f"pvecm create {CLUSTER} --link0 {first.address}")
        await_members(1)
    fingerprint = first.run("openssl x509 -noout -fingerprint -sha256 -in /etc/pve/local/pve-ssl.pem")
    for index in range(max(members, 1), len(nodes)):
        options = f"--fingerprint {fingerprint.partition('=')[2]} --link0 {nodes[index].address}"
        nodes[index].run(f"pvecm add {first.address} {options}", f"{password}\n")
        await_members(index + 1)


def run_ansible(contestant: str, hosts: dict[str, Node], ssh_options: list[str]) -> None:
    """Run `site` or the README's play with a minimal inventory."""
    with tempfile.TemporaryDirectory() as directory:
        play = Path(directory, "play.yml")
        play.write_text(PLAY.read_text().replace("cluster_name: prod", f"cluster_name: {CLUSTER}"))
        inventory = Path(directory, "hosts.ini")
        lines = [f"{name} ansible_host={node.address}" for name, node in hosts.items()]
        variables = ["ansible_user=root", f"cluster_name={CLUSTER}"]
        inventory.write_text("\n".join(["[proxmox_nodes]", *lines, "[proxmox_nodes:vars]", *variables]))
        command = ["ansible-playbook", "-i", str(inventory), "sddc.pve.site" if contestant == "site" else str(play)]
        subprocess.run([*command, f"--ssh-common-args={' '.join(ssh_options)}"], check=True)  # noqa: S603


def await_healthy(nodes: list[Node], contestant: Future[float]) -> float:
    """Return the first time at which all nodes were ready, and requests were sent that all of them answered."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    samples: list[tuple[float, list[Future[bool]]]] = []
    # The API delays its reply to such a request by three seconds, so the requests overlap.
    with ThreadPoolExecutor(max_workers=16 * len(nodes)) as pool:
        while not any(all(it.done() and it.result() for it in replies) for _, replies in samples):
            if contestant.done():
                contestant.result()
            if time.monotonic() > deadline:
                sys.exit(f"the cluster was not healthy after {TIMEOUT_SECONDS} s")
            if all(node.is_ready for node in nodes):
                samples.append((time.monotonic(), [pool.submit(node.api_responds) for node in nodes]))
            time.sleep(POLL_SECONDS)
    return next(sent for sent, replies in samples if all(reply.result() for reply in replies))


def controller_cpu_seconds() -> float:
    """Return the CPU time of the programs that this script has run."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def main() -> None:
    """Run one contestant, and print its times."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("contestant", choices=["pvecm", "site", "play"])
    parser.add_argument("addresses", nargs="+", metavar="ADDRESS", help="the nodes, with any members first")
    parser.add_argument("--ssh-config", metavar="FILE", help="replaces ~/.ssh/config")
    args = parser.parse_args()
    ssh_options = ["-F", args.ssh_config] if args.ssh_config else []
    nodes = [Node(address, ssh_options) for address in args.addresses]
    hosts = {node.run("hostname --short"): node for node in nodes}
    clusters = [node.run("cat /etc/corosync/corosync.conf 2>/dev/null || true") for node in nodes]
    members = sum(f"cluster_name: {CLUSTER}\n" in conf for conf in clusters)
    if any(clusters[members:]) or members == len(nodes):
        sys.exit(f"list the members of {CLUSTER}, if any, and then at least one node that is in no cluster")
    password = getpass.getpass(f"Password of root on {nodes[0].address}: ") if args.contestant == "pvecm" else ""

    def compete() -> float:
        if args.contestant == "pvecm":
            run_pvecm(nodes, members, password)
        else:
            run_ansible(args.contestant, hosts, ssh_options)
        return time.monotonic()

    pollers = [node.start_poller(len(nodes)) for node in nodes]
    try:
        nodes_cpu, controller_cpu = sum(node.cpu_seconds() for node in nodes), controller_cpu_seconds()
        with ThreadPoolExecutor() as pool:
            start, contestant = time.monotonic(), pool.submit(compete)
            healthy, exited = await_healthy(nodes, contestant), contestant.result()
        controller_cpu = controller_cpu_seconds() - controller_cpu
        nodes_cpu = sum(node.cpu_seconds() for node in nodes) - nodes_cpu
    finally:
        for poller in pollers:
            poller.terminate()
    sys.stdout.write(
        f"{args.contestant}: healthy after {healthy - start:.1f} s, exited after {exited - start:.1f} s; "
        f"CPU time: controller {controller_cpu:.1f} s, nodes {nodes_cpu:.1f} s\n"
    )


if __name__ == "__main__":
    main()
