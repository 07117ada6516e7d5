# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs one of the collection's binaries from a cached copy on the host, passing the arguments on stdin.

Ansible uploads a binary module again for every task, which takes seven `ssh` invocations. With the cache, a
task takes one. The host stores the binary under its remote_tmp, in a directory named after the content, and
the binary is uploaded only if it is missing. This mechanism is the same for every module.
"""

from __future__ import annotations

import functools
import gzip
import hashlib
import re
import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ansible import constants
from ansible.errors import AnsibleActionFail, AnsibleActionSkip, AnsibleConnectionFailure
from ansible.utils.display import Display
from ansible_collections.sddc.pve.plugins.plugin_utils._ansible_internals import (
    ModuleRunner,
    has_forced_tty,
    has_posix_shell,
)
from ansible_collections.sddc.pve.plugins.plugin_utils._controller import controller_environment
from ansible_collections.sddc.pve.plugins.plugin_utils._masking import save_messages
from ansible_collections.sddc.pve.plugins.plugin_utils._screen import hide_large_fields, show, warn
from ansible_collections.sddc.pve.plugins.plugin_utils._settings import check_role
from ansible_collections.sddc.pve.plugins.plugin_utils._strategy import ensure_lockstep, supports_stdin
from ansible_collections.sddc.pve.plugins.plugin_utils._summary import record

if TYPE_CHECKING:
    from collections.abc import Mapping

    from ansible.plugins.connection import ConnectionBase

display = Display()

# Exit codes of the scripts below. A module itself exits with 0 or 1.
MISSING, REFUSED, TERMINAL = 86, 87, 88
# The shell could not start the cached copy: it is damaged, or another controller has just pruned it.
NOT_STARTED = (126, 127)
# A remote_tmp without variables or globs; group 1 is a leading ~ or ~user, which the shell must see unquoted.
PLAIN_PATH = re.compile(r"(~[\w.-]*)?((?:/[\w.@%+=:,-]+)*)/?")

# Sets $b to the parent of the caches, and $d to the cache directory. A per-user directory is used if the
# default one belongs to another user, as happens with a shared remote_tmp or when root uses a user's home
# directory (sudo without -H).
LOCATE = '{set_base}; d="$b/sddc.pve-{digest}"; if [ -e "$d" ] && [ ! -O "$d" ]; then d="$d-$(id -u)"; fi'
# Creates remote_tmp and its parents in the way that ansible-core does.
CREATE_REMOTE_TMP = "umask 077; mkdir -p {path} && [ -w {path} ]"
# Prints the size, modification time and mode of the cached copy. The time is derived from the content, so
# stat alone detects a truncated or overwritten copy. A checksum would make every task 10% slower.
STAT = '$(stat -c %s.%Y.%a "$d/pve" 2>/dev/null)'
# Runs the cached copy. If the copy is missing, stdin is drained so that ssh does not report a broken pipe.
# The script exits early on a terminal ("RequestTTY force" in ssh_config), where a module would wait forever
# for the end of its arguments.
RUN = (
    "if [ -t 0 ]; then exit {terminal}; fi; "
    + LOCATE
    + '; if [ -O "$d" ] && [ ! -L "$d" ] && [ -O "$d/pve" ] && [ -x "$d/pve" ]; '
    'then case "' + STAT + '" in {valid_stat}) {environment} "$d/pve" -; exit;; esac; fi; '
    'cat >/dev/null; echo "MISSING $(uname -s) $(uname -m)"; exit {missing}'
)
# Installs and runs the binary. Stdin carries the compressed binary followed by the arguments. The upload is
# verified, synced and then renamed, so a partial binary is never visible. Only the newest caches are kept,
# including those of other controllers.
UPLOAD = (
    LOCATE + '; refuse() {{ cat >/dev/null; echo "$1" >&2; exit {refused}; }}; '
    '(umask 077; mkdir -p "$b") || refuse "cannot create $b"; '
    'mkdir -p -m 700 "$d" || refuse "cannot create $d"; '
    '[ -O "$d" ] && [ ! -L "$d" ] && [ -d "$d" ] '
    '|| refuse "$d is not a directory owned by $(id -un): remove it, or set ansible_remote_tmp"; '
    't=$(mktemp "$d/pve.XXXXXX") || refuse "cannot write to $d"; '
    'if head -c {size} | gzip -d >"$t" && [ "$(sha256sum <"$t")" = "{checksum}  -" ] && chmod 700 "$t" '
    '&& touch -d @{time} "$t" && sync "$t" && mv -f "$t" "$d/pve"; then :; '
    'else rm -f "$t"; refuse "the binary uploaded to $d is incomplete or corrupt"; fi; '
    'ls -dt "$b"/sddc.pve-* 2>/dev/null | grep -E "/sddc.pve-[0-9a-f]{{16}}(-[0-9]+)?$" '
    "| tail -n +{keep} | while read -r old; do "
    'if [ "$old" != "$d" ] && [ -O "$old" ] && [ ! -L "$old" ]; then rm -rf "$old"; fi; done; '
    'find "$d" -name "pve.*" -cmin +60 -delete; '
    '{environment} "$d/pve" -'
)
KEPT_CACHES = 4
# The architecture of the binary to use when ansible-core does the upload, since it does not query the host's.
ASSUMED_ARCHITECTURE = "x86_64"

# A join changes the network that its own connection uses. These settings detect a dead connection within 15
# seconds and rerun the command. Any operation already started on the node continues, and the rerun finds it.
KEEPALIVE = "-o ServerAliveInterval=5 -o ServerAliveCountMax=3"
RETRIES = 2


@functools.cache
def shipped_binaries(program: str) -> dict[str, Path]:
    """Return the program's binary for each architecture, keyed by the output of `uname -m`."""
    directory = Path(__file__).parent / "_bin"
    return {path.parent.name: path for path in sorted(directory.glob(f"*/{program}"))}


@functools.cache
def checksums(program: str) -> dict[str, str]:
    """Return the SHA-256 checksum of the binary for each architecture."""
    return {
        machine: hashlib.sha256(path.read_bytes()).hexdigest()
        for machine, path in shipped_binaries(program).items()
    }


@functools.cache
def digest(program: str) -> str:
    """Return the digest that names the cache directory. It covers the binaries of all architectures."""
    sums = [f"{machine} {checksum}" for machine, checksum in checksums(program).items()]
    return hashlib.sha256("\n".join(sums).encode()).hexdigest()[:16]


def mtime_for(checksum: str) -> int:
    """Derive a cached copy's modification time from its checksum. The result is always before 1979."""
    return int(checksum[:7], 16)


@functools.cache
def valid_stat_pattern(program: str) -> str:
    """Return a shell pattern that matches the output of STAT for an intact copy."""
    alternatives = [
        f"{shipped_binaries(program)[machine].stat().st_size}.{mtime_for(checksum)}.700"
        for machine, checksum in checksums(program).items()
    ]
    return "|".join(alternatives)


def shell_path(remote_tmp: str) -> str | None:
    """Return remote_tmp as a shell word, or None if only ansible-core can expand it."""
    match = PLAIN_PATH.fullmatch(remote_tmp)
    if not match or not (match[1] or match[2]):
        return None
    home = '"${HOME:?}"' if match[1] == "~" else match[1] or ""
    return home + match[2]


def configure_keepalive(connection: ConnectionBase) -> None:
    """Configure ssh to detect a lost connection and reconnect, unless the user has already done so."""
    if getattr(connection, "ansible_name", "").rpartition(".")[2] != "ssh":
        return
    arguments = [connection.get_option(f"ssh_{prefix}args") or "" for prefix in ("", "common_", "extra_")]
    if "serveralive" not in " ".join(arguments).lower():
        connection.set_option("ssh_args", f"{arguments[0]} {KEEPALIVE}".lstrip())
    if connection.get_option_and_origin("reconnection_retries")[1] == "default":
        connection.set_option("reconnection_retries", RETRIES)


def group_default_options(module_defaults: list[dict[str, Any]] | None) -> list[str]:
    """Return the names of the options that `module_defaults` sets for action groups."""
    groups = [(name, options) for defaults in module_defaults or [] for name, options in defaults.items()]
    return sorted({option for name, options in groups if name.startswith("group/") for option in options})


def with_remedy(error: AnsibleConnectionFailure, host: str) -> AnsibleConnectionFailure:
    """Return the connection error, adding a remedy if the cause is an unknown host key."""
    text = str(error)
    # Never suggest accepting a changed key. ssh prints its own advice for that case.
    if "Host key verification failed" not in text or "HAS CHANGED" in text:
        return error
    return AnsibleConnectionFailure(
        f"{text.strip()} The host key of {host} is not known yet: log in once with ssh, "
        "verify and accept the key, and run the playbook again."
    )


class BinaryAction(ModuleRunner):
    """Base action plugin for all modules of this collection."""

    # The binary that contains the module. Nodes receive only the binary that they need.
    program = "pve"

    def __init_subclass__(cls) -> None:
        """Compute the digest once, before ansible-core forks a worker for each host."""
        super().__init_subclass__()
        digest(cls.program)
        valid_stat_pattern(cls.program)

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Run the module that the task's action refers to."""
        result: dict[str, Any] = super().run(tmp, task_vars)
        task_vars = task_vars or {}
        ensure_lockstep(self._task, task_vars)
        check_role(self._task, task_vars, self._templar)
        self._task.environment = [*(self._task.environment or []), controller_environment()]
        try:
            result.update(self._run_module(task_vars))
        except AnsibleConnectionFailure as error:
            record({"unreachable": True}, self._task, task_vars)
            failure = with_remedy(error, self._task.delegate_to or task_vars.get("inventory_hostname", ""))
            # This variable is set by playbooks that report unreachable hosts at the end of the run.
            if task_vars.get("__pve_skips_unreachable"):
                raise AnsibleActionSkip(str(failure)) from None
            if failure is error:
                raise
            raise failure from None
        record(result, self._task, task_vars)
        save_messages(result, self._task)
        warn(result)
        return show(hide_large_fields(result, self._task), self._task)

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the module and return its result, using the cached copy whenever possible."""
        if not shipped_binaries(self.program):
            directory = Path(__file__).parent / "_bin"
            raise AnsibleActionFail(f"{self.program} is missing from {directory}: reinstall the collection")
        configure_keepalive(self._connection)
        remote_tmp = self._remote_tmp()
        data = None if remote_tmp is None else self._run_cached_copy(remote_tmp, task_vars)
        if data is None:
            wrap_async = self._task.async_val and not self._connection.has_native_async
            data = self._execute_module(task_vars=task_vars, wrap_async=wrap_async)
            if "Exec format error" in f"{data.get('module_stdout')}{data.get('module_stderr')}":
                self._supported_architecture({"stdout": "", "stderr": ""})
        return data

    def binary_to_upload(self) -> Path:
        """Return the binary for the architecture that the host is assumed to have."""
        shipped = shipped_binaries(self.program)
        return shipped.get(ASSUMED_ARCHITECTURE) or next(iter(shipped.values()))

    def add_arguments(self, arguments: dict[str, Any], task_vars: Mapping[str, Any]) -> None:
        """Add the names of arguments that come from group defaults and may be intended for other modules."""
        if names := group_default_options(getattr(self._task, "module_defaults", None)):
            arguments["_ansible_defaults_of_groups"] = names

    def _remote_tmp(self) -> str | None:
        """Return remote_tmp as a shell word, or None if ansible-core must run the module itself."""
        connection = self._connection
        can_use_cache = (
            not self._task.async_val
            and not constants.DEFAULT_KEEP_REMOTE_FILES
            and supports_stdin(connection)
            and not has_forced_tty(connection)
            and (not connection.become or connection.become.pipelining)
            and has_posix_shell(connection)
        )
        return (
            shell_path(self.get_shell_option("remote_tmp", default="~/.ansible/tmp"))
            if can_use_cache
            else None
        )

    def _base_assignment(self, remote_tmp: str) -> str:
        """Return the shell commands that set $b to the parent of the caches, which is usually remote_tmp.

        A directory that the become user creates is closed to the login user. The become user therefore uses
        the system's temporary directory if remote_tmp is neither writable nor in its own home directory, as
        ansible-core does for an unprivileged user. Root may also create one outside all home directories.
        """
        home = remote_tmp.partition("/")[0]
        if not self._connection.become or not (home or self.becomes_unprivileged()):
            return f"b={remote_tmp}"
        system_tmp = shlex.quote(self.get_shell_option("system_tmpdirs")[0])
        is_in_own_home = f"[ -O {home} ]" if home else "false"
        return f'b={remote_tmp}; {is_in_own_home} || [ -w "$b" ] || b={system_tmp}'

    def _create_as_login_user(self, remote_tmp: str, host: str | None) -> None:
        """Create remote_tmp before root does, because tasks such as copy write to it without `become`."""
        if not self._connection.become or self.becomes_unprivileged():
            return
        if self._low_level_execute_command(CREATE_REMOTE_TMP.format(path=remote_tmp), sudoable=False)["rc"]:
            display.warning(
                f"on {host}, the login user cannot write to {self.get_shell_option('remote_tmp')}, so tasks "
                "such as copy will fail. If sddc.pve 1.3.0 or earlier created this directory or its parents "
                "as root, change their owner to the login user. Otherwise set ansible_remote_tmp"
            )

    def _run_cached_copy(self, remote_tmp: str, task_vars: dict[str, Any]) -> dict[str, Any] | None:
        """Run the cached copy, uploading it first if necessary. Return None if a terminal prevents this."""
        payload = self.encoded_arguments(task_vars)
        placeholders = {
            "set_base": self._base_assignment(remote_tmp),
            "digest": digest(self.program),
            "environment": self.environment_prefix(),
        }

        run = RUN.format(
            missing=MISSING, terminal=TERMINAL, valid_stat=valid_stat_pattern(self.program), **placeholders
        )
        response = self._low_level_execute_command(run, in_data=payload)
        if response["rc"] == TERMINAL or "you must have a tty" in response["stderr"]:
            return None
        if response["rc"] == MISSING or response["rc"] in NOT_STARTED:
            machine = self._supported_architecture(response)
            checksum = checksums(self.program)[machine]
            # By default, Ansible lets ssh compress all data, at a level that takes three times as long.
            binary = gzip.compress(shipped_binaries(self.program)[machine].read_bytes(), compresslevel=1)
            upload = UPLOAD.format(
                refused=REFUSED,
                size=len(binary),
                checksum=checksum,
                time=mtime_for(checksum),
                keep=KEPT_CACHES + 1,
                **placeholders,
            )
            host = self._task.delegate_to or task_vars.get("inventory_hostname")
            self._create_as_login_user(remote_tmp, host)
            display.vv(f"uploading the binary ({len(binary)} bytes)", host=host)
            response = self._low_level_execute_command(upload, in_data=binary + payload)
            self._check_started(response)
        return self.parsed_result(response)

    def _supported_architecture(self, response: dict[str, Any]) -> str:
        """Return the architecture that the host reported, or fail if there is no binary for it."""
        match = re.search(r"^MISSING (\S+) (\S+)\s*$", response["stdout"], re.MULTILINE)
        if match is None:
            # A copy exists but could not be started, so the script did not print the architecture.
            probe = self._low_level_execute_command('echo "MISSING $(uname -s) $(uname -m)"', sudoable=False)
            match = re.search(r"^MISSING (\S+) (\S+)\s*$", probe["stdout"], re.MULTILINE)
        if match is None:
            raise AnsibleActionFail(
                f"could not determine the host's architecture: {response['stdout']}{response['stderr']}"
            )
        system, machine = match.groups()
        if machine not in shipped_binaries(self.program) or system != "Linux":
            supported = ", ".join(f"Linux {name}" for name in shipped_binaries(self.program))
            message = (
                f"{system} {machine} is not supported: this copy of the collection is built for {supported}"
            )
            if getattr(self._connection, "transport", None) == "local":
                message += f". This task runs on the controller: use a {supported} controller for it"
            raise AnsibleActionFail(message)
        return machine

    @staticmethod
    def _check_started(response: dict[str, Any]) -> None:
        """Fail if the binary could not be stored or started."""
        if response["rc"] == REFUSED:
            raise AnsibleActionFail(f"cannot store the binary on the host: {response['stderr'].strip()}")
        if response["rc"] in NOT_STARTED:
            raise AnsibleActionFail(
                "cannot execute the binary on the host: is ansible_remote_tmp on a noexec file system? "
                f"{response['stderr'].strip()}"
            )
