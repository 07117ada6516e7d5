# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs a binary of the collection on a host: from a copy kept there, with the arguments on standard input.

Ansible uploads a binary module anew for every task: seven ssh invocations. Here a task is one: the host keeps
the binary below its remote_tmp, in a directory named after the content, and is only sent it when it lacks it.
Knows nothing of what a module does.
"""

from __future__ import annotations

import functools
import hashlib
import json
import re
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from ansible import constants
from ansible.errors import AnsibleActionFail, AnsibleActionSkip, AnsibleConnectionFailure
from ansible.module_utils.common.json import Direction, get_module_encoder
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display
from ansible_collections.sddc.pve.plugins.plugin_utils._screen import show, warn, without_bulk
from ansible_collections.sddc.pve.plugins.plugin_utils._strategy import ensure_in_step, takes_input

if TYPE_CHECKING:
    from ansible.plugins.connection import ConnectionBase

try:
    from ansible.vars.clean import remove_internal_keys
except ImportError:  # since ansible-core 2.21 the parsed result does it itself
    remove_internal_keys = None

display = Display()

# What the scripts below end with; a module itself ends with 0 or 1.
MISSING, REFUSED, TERMINAL = 86, 87, 88
# The shell could not start the kept copy: damaged, or removed by another controller's pruning just now.
NOT_STARTED = (126, 127)
# Core's name for plain JSON, in which a binary module is spoken to.
PROFILE = "legacy"
# A remote_tmp without variables or globs; group 1 is a leading ~ or ~user, which the shell must see unquoted.
PLAIN_PATH = re.compile(r"(~[\w.-]*)?((?:/[\w.@%+=:,-]+)*)/?")

# $d is the cache: another one where the first is somebody else's, such as root's in the home of a user (sudo
# without -H) or a shared remote_tmp.
LOCATE = 'd={base}/sddc.pve-{digest}; if [ -e "$d" ] && [ ! -O "$d" ]; then d="$d-$(id -u)"; fi'
# Size, time and mode of a copy. The time is set to one that follows from the content, so a copy that was cut
# short or written over is known by a look; a checksum would cost a tenth of a task, every time.
LOOK = '$(stat -c %s.%Y.%a "$d/pve" 2>/dev/null)'
# Standard input is drained, or ssh would complain about a broken pipe. Through a terminal, as ssh_config's
# "RequestTTY force" makes one, a module would wait for the end of its arguments without end.
RUN = (
    "if [ -t 0 ]; then exit {terminal}; fi; "
    + LOCATE
    + '; if [ -O "$d" ] && [ ! -L "$d" ] && [ -O "$d/pve" ] && [ -x "$d/pve" ]; '
    'then case "' + LOOK + '" in {whole}) {environment} "$d/pve" -; exit;; esac; fi; '
    'cat >/dev/null; echo "MISSING $(uname -s) $(uname -m)"; exit {missing}'
)
# Standard input is the binary and then the arguments. What was copied is checked, made durable, then renamed:
# whoever looks sees a whole binary or none. The newest caches are kept, other controllers' among them.
UPLOAD = (
    LOCATE + '; refuse() {{ cat >/dev/null; echo "$1" >&2; exit {refused}; }}; '
    '(umask 077; mkdir -p {base}) || refuse "cannot create "{base}; '
    'mkdir -p -m 700 "$d" || refuse "cannot create $d"; '
    '[ -O "$d" ] && [ ! -L "$d" ] && [ -d "$d" ] '
    '|| refuse "$d is not a directory of the user $(id -un): remove it, or set ansible_remote_tmp"; '
    't=$(mktemp "$d/pve.XXXXXX") || refuse "cannot write below $d"; '
    'if head -c {size} >"$t" && [ "$(sha256sum <"$t")" = "{checksum}  -" ] && chmod 700 "$t" '
    '&& touch -d @{time} "$t" && sync "$t" && mv -f "$t" "$d/pve"; then :; '
    'else rm -f "$t"; refuse "the binary did not arrive whole in $d"; fi; '
    "ls -dt {base}/sddc.pve-* 2>/dev/null | tail -n +{keep} | while read -r old; do "
    'if [ "$old" != "$d" ] && [ -O "$old" ] && [ ! -L "$old" ]; then rm -rf "$old"; fi; done; '
    'find "$d" -name "pve.*" -cmin +60 -delete; '
    '{environment} "$d/pve" -'
)
KEPT_CACHES = 4
# Of several binaries, the one that core uploads: core does not ask a host what machine it is.
UPLOADED_MACHINE = "x86_64"

# A join changes the network under its own connection. A dead one is noticed within 15 seconds, and the
# command is run again. What it had started on the node goes on, and the second run finds it.
KEEPALIVE = "-o ServerAliveInterval=5 -o ServerAliveCountMax=3"
RETRIES = 2


@functools.cache
def shipped_binaries(program: str) -> dict[str, Path]:
    """Return the binary of a program for each machine type, as uname -m names it."""
    folder = Path(__file__).parent / "_bin"
    return {path.parent.name: path for path in sorted(folder.glob(f"*/{program}"))}


@functools.cache
def checksums(program: str) -> dict[str, str]:
    """Return the SHA-256 of the binary for each machine type."""
    return {
        machine: hashlib.sha256(path.read_bytes()).hexdigest()
        for machine, path in shipped_binaries(program).items()
    }


@functools.cache
def digest(program: str) -> str:
    """Return the name that the binaries of all machine types together have on a host."""
    sums = [f"{machine} {checksum}" for machine, checksum in checksums(program).items()]
    return hashlib.sha256("\n".join(sums).encode()).hexdigest()[:16]


def time_of(checksum: str) -> int:
    """Return the modification time that a copy with this content is given, some day before 1979."""
    return int(checksum[:7], 16)


@functools.cache
def whole(program: str) -> str:
    """Return what a look at a whole copy shows, as a pattern of the shell."""
    looks = [
        f"{shipped_binaries(program)[machine].stat().st_size}.{time_of(checksum)}.700"
        for machine, checksum in checksums(program).items()
    ]
    return "|".join(looks)


def shell_path(remote_tmp: str) -> str | None:
    """Return remote_tmp as a word of a shell script, or None where only core can tell what it means."""
    match = PLAIN_PATH.fullmatch(remote_tmp)
    if not match or not (match[1] or match[2]):
        return None
    home = '"${HOME:?}"' if match[1] == "~" else match[1] or ""
    return home + match[2]


def has_forced_tty(connection: ConnectionBase) -> bool:
    """Tell whether ssh arguments ask for a terminal, through which no module can read its arguments.

    Core asks `is_pipelining_enabled`, which is false as well where pipelining is merely switched off.
    """
    is_requested = getattr(connection, "_is_tty_requested", None)
    return is_requested is not None and bool(is_requested())


def hold_connection(connection: ConnectionBase) -> None:
    """Have ssh notice a lost connection and connect again, except where the user has settings for that."""
    if getattr(connection, "_load_name", "").rpartition(".")[2] != "ssh":
        return
    arguments = [connection.get_option(f"ssh_{which}args") or "" for which in ("", "common_", "extra_")]
    if "serveralive" not in " ".join(arguments).lower():
        connection.set_option("ssh_args", f"{arguments[0]} {KEEPALIVE}".lstrip())
    if connection.get_option_and_origin("reconnection_retries")[1] == "default":
        connection.set_option("reconnection_retries", RETRIES)


def defaults_of_groups(module_defaults: list[dict[str, Any]] | None) -> list[str]:
    """Return the options that `module_defaults` sets for whole groups of modules."""
    groups = [(name, options) for defaults in module_defaults or [] for name, options in defaults.items()]
    return sorted({option for name, options in groups if name.startswith("group/") for option in options})


def with_remedy(error: AnsibleConnectionFailure, host: str) -> AnsibleConnectionFailure:
    """Return the failure of a connection, with what to do where ssh does not know the host's key."""
    text = str(error)
    # A key that has changed is no reason to accept another one, and ssh has its own advice.
    if "Host key verification failed" not in text or "HAS CHANGED" in text:
        return error
    return AnsibleConnectionFailure(
        f"{text.strip()} ssh does not know the host key of {host} yet: log in to it once with ssh, "
        "compare and accept its key, and run this again."
    )


class BinaryLoader:
    """Leads core to the binary where it looks for the file of a module.

    A link beside the documentation would do so as well, but a wheel can't hold links.
    """

    def __init__(self, program: str) -> None:
        """Stand for core's loaders, of which it asks only this one here."""
        self.module_loader = self
        self.program = program

    def find_plugin_with_context(self, *_arguments: Any, **_options: Any) -> SimpleNamespace:
        """Return what core's loader of modules would."""
        shipped = shipped_binaries(self.program)
        path = shipped.get(UPLOADED_MACHINE) or next(iter(shipped.values()))
        return SimpleNamespace(resolved=True, redirect_list=[], plugin_resolved_path=str(path))


class BinaryAction(ActionBase):  # type: ignore[misc]
    """The action of every module of this collection."""

    # The one that has the module: nodes get no more than they need.
    program = "pve"
    _supports_async = True
    _shared_loader_obj: Any

    def __init_subclass__(cls) -> None:
        """Compute the digest once: core loads the plugin before it forks a worker for each host."""
        super().__init_subclass__()
        digest(cls.program)
        whole(cls.program)

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Run the module named like the task's action."""
        result: dict[str, Any] = super().run(tmp, task_vars)
        task_vars = task_vars or {}
        ensure_in_step(self._task, task_vars)
        try:
            result.update(self._run_module(task_vars))
        except AnsibleConnectionFailure as error:
            failure = with_remedy(error, self._task.delegate_to or task_vars.get("inventory_hostname", ""))
            # Playbooks that tell of such hosts at their end.
            if task_vars.get("__pve_skips_unreachable"):
                raise AnsibleActionSkip(str(failure)) from None
            if failure is error:
                raise
            raise failure from None
        warn(result)
        return without_bulk(show(result, self._task), self._task)

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Return what the module returned, from the kept copy where core need not run it its own way."""
        if not shipped_binaries(self.program):
            folder = Path(__file__).parent / "_bin"
            raise AnsibleActionFail(f"{folder} has no {self.program}: install the collection again")
        hold_connection(self._connection)
        base = self._cache_base()
        data = None if base is None else self._run_kept_copy(base, task_vars)
        if data is None:
            wrap_async = self._task.async_val and not self._connection.has_native_async
            data = self._execute_module(task_vars=task_vars, wrap_async=wrap_async)
            if "Exec format error" in f"{data.get('module_stdout')}{data.get('module_stderr')}":
                self._binary_for({"stdout": "", "stderr": ""})
        return data

    def _configure_module(self, module_name: str, module_args: Any, task_vars: Any) -> Any:
        """Return what core uploads; besides the module itself that may be its own async_wrapper."""
        if module_name != self._task.action:
            return super()._configure_module(module_name, module_args, task_vars)
        loaders = self._shared_loader_obj
        self._shared_loader_obj = BinaryLoader(self.program)
        try:
            return super()._configure_module(module_name, module_args, task_vars)
        finally:
            self._shared_loader_obj = loaders

    def _update_module_args(self, module_name: str, module_args: Any, task_vars: Any, **options: Any) -> None:
        """Tell the module, beside core's own words, which arguments may be meant for other modules."""
        super()._update_module_args(module_name, module_args, task_vars, **options)
        if names := defaults_of_groups(getattr(self._task, "module_defaults", None)):
            module_args["_ansible_defaults_of_groups"] = names

    def _cache_base(self) -> str | None:
        """Return where the cache lives, or None where core must run the module its own way."""
        connection = self._connection
        is_plain = (
            not self._task.async_val
            and not constants.DEFAULT_KEEP_REMOTE_FILES
            and takes_input(connection)
            and not has_forced_tty(connection)
            and (not connection.become or connection.become.pipelining)
            and getattr(connection._shell, "SHELL_FAMILY", None) == "sh"  # noqa: SLF001
        )
        return shell_path(self.get_shell_option("remote_tmp", default="~/.ansible/tmp")) if is_plain else None

    def _run_kept_copy(self, base: str, task_vars: dict[str, Any]) -> dict[str, Any] | None:
        """Run the host's copy, sending it first where it is missing; None where a terminal is in the way."""
        arguments = dict(self._task.args)
        self._update_module_args(self._task.action, arguments, task_vars)
        encoder = get_module_encoder(PROFILE, Direction.CONTROLLER_TO_MODULE)
        payload = json.dumps(arguments, cls=encoder).encode()
        words = {
            "base": base,
            "digest": digest(self.program),
            "environment": self._compute_environment_string(),
        }

        run = RUN.format(missing=MISSING, terminal=TERMINAL, whole=whole(self.program), **words)
        answer = self._low_level_execute_command(run, in_data=payload)
        if answer["rc"] == TERMINAL or "you must have a tty" in answer["stderr"]:
            return None
        if answer["rc"] == MISSING or answer["rc"] in NOT_STARTED:
            binary = self._binary_for(answer)
            checksum = hashlib.sha256(binary).hexdigest()
            upload = UPLOAD.format(
                refused=REFUSED,
                size=len(binary),
                checksum=checksum,
                time=time_of(checksum),
                keep=KEPT_CACHES + 1,
                **words,
            )
            display.vv(f"sending the binary ({len(binary)} bytes)", host=task_vars.get("inventory_hostname"))
            answer = self._low_level_execute_command(upload, in_data=binary + payload)
            self._check_started(answer)
        return self._module_result(answer)

    def _binary_for(self, answer: dict[str, Any]) -> bytes:
        """Return the binary for the host that answered."""
        found = re.search(r"^MISSING (\S+) (\S+)\s*$", answer["stdout"], re.MULTILINE)
        if found is None:
            # The copy could not be started, so its host once took it: it says no machine type.
            probe = self._low_level_execute_command('echo "MISSING $(uname -s) $(uname -m)"', sudoable=False)
            found = re.search(r"^MISSING (\S+) (\S+)\s*$", probe["stdout"], re.MULTILINE)
        if found is None:
            raise AnsibleActionFail(
                f"the host does not say what machine it is: {answer['stdout']}{answer['stderr']}"
            )
        system, machine = found.groups()
        path = shipped_binaries(self.program).get(machine)
        if path is None or system != "Linux":
            supported = ", ".join(f"Linux {name}" for name in shipped_binaries(self.program))
            raise AnsibleActionFail(
                f"{system} {machine} is not supported: this copy of the collection is built for {supported}"
            )
        return path.read_bytes()

    @staticmethod
    def _check_started(answer: dict[str, Any]) -> None:
        """Fail where the binary was not taken or does not start."""
        if answer["rc"] == REFUSED:
            raise AnsibleActionFail(f"cannot keep the binary on the host: {answer['stderr'].strip()}")
        if answer["rc"] in NOT_STARTED:
            raise AnsibleActionFail(
                "the host does not start the binary: is the file system of ansible_remote_tmp noexec? "
                f"{answer['stderr'].strip()}"
            )

    def _module_result(self, answer: dict[str, Any]) -> dict[str, Any]:
        """Return what the module printed as core would."""
        parsed = self._parse_returned_data(answer, PROFILE)
        if remove_internal_keys is None:
            parsed.remove_internal_keys()
            return dict(parsed.as_result_dict(for_round_trip=True))
        data: dict[str, Any] = parsed
        remove_internal_keys(data)
        for stream in ("stdout", "stderr"):
            if stream in data and f"{stream}_lines" not in data:
                data[f"{stream}_lines"] = (data[stream] or "").splitlines()
        return data
