# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private interfaces of ansible-core that the collection uses, each with the reason.

Any release of ansible-core may change them. tests/unit/plugins/plugin_utils/test_ansible_internals.py has a
test for each, and checks that no other file uses one. The members of `ActionBase` that every action plugin
needs, such as `_task` and `_execute_module`, begin with an underscore too, but are not private.
"""

from __future__ import annotations

import contextlib
import contextvars
import json
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from ansible.errors import AnsibleActionFail, AnsibleConnectionFailure
from ansible.module_utils.common.json import Direction, get_module_encoder
from ansible.playbook.play_context import PlayContext
from ansible.plugins.action import ActionBase
from ansible.plugins.loader import connection_loader
from ansible.template import Templar

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path

try:
    from ansible.vars.clean import remove_internal_keys
except ImportError:  # Since ansible-core 2.21, this is a method of the parsed result.
    remove_internal_keys = None

# ansible-core's serialisation profile for plain JSON, which binary modules use.
PROFILE = "legacy"


class DisplayedError(AnsibleActionFail):  # type: ignore[misc]
    """A failure whose details have already been displayed, so ansible-core need not add the task's source."""

    omit_exception_key = True


def task_id(task: Any) -> str:
    """Return an ID that a task has in the processes of all hosts.

    The task's file and line would not distinguish the iterations of an include.
    """
    return str(task._uuid)


def enclosing_blocks(task: Any) -> Iterator[Any]:
    """Return the blocks and includes around a task, to find out whether a rescue section reads its result."""
    while (task := task._parent) is not None:
        yield task


def hosts_of_play(task: Any) -> list[str]:
    """Return the hosts of the play's pattern. The public variables omit those that `--limit` excludes."""
    inventory = task.get_variable_manager()._inventory
    hosts = inventory.get_hosts(task.get_play().hosts, ignore_limits=True, ignore_restrictions=True)
    return [host.name for host in hosts]


@contextlib.contextmanager
def connection_to(task: Any, host: str, password: str | None) -> Iterator[Any]:
    """Connect to another host with the settings that the task would use there, but without `become`.

    An action plugin is only given the connection to its own host. `password` is that of the command line.
    """
    manager = task.get_variable_manager()
    variables = manager.get_vars(play=task.get_play(), host=manager._inventory.get_host(host), task=task)
    templar = Templar(task.get_loader(), variables)
    own = task.copy()
    own.delegate_to = None
    # The task's keywords have been evaluated for its own host, unlike those of its source and parents.
    for keyword in ("connection", "port", "remote_user"):
        source = (task._ds or {}).get(keyword, getattr(task._parent, keyword))
        setattr(own, keyword, templar.template(source))
    context = PlayContext(task.get_play(), {"conn_pass": password})
    context = context.set_task_and_variable_override(own, variables, templar)
    context.post_validate(templar)
    context.remote_addr = context.remote_addr or host
    name = templar.template(variables.get("ansible_connection")) or own.connection
    # With its full name, the plugin is not replaced by that of a strategy such as Mitogen.
    connection = connection_loader.get(name if "." in name else f"ansible.legacy.{name}", context)
    if connection is None:
        raise AnsibleConnectionFailure(f"the connection plugin {name} was not found")
    # The task's `timeout` and `retries` are not meant for the connection.
    keywords = {**own.dump_attrs(), "timeout": context.timeout, "password": password or None}
    del keywords["retries"]
    connection.set_options(
        task_keys=keywords, var_options=connection._resolve_option_variables(variables, templar)
    )
    with contextlib.closing(connection):
        yield connection


def has_register_projection(task: Any) -> bool:
    """Return whether `register` has an expression. Since ansible-core 2.21, a plain name is stored as one."""
    expressions = task.register.values() if isinstance(task.register, dict) else []
    return any(expression != "_task.polymorphic_result" for expression in expressions)


def configuration_name(plugin: Any) -> str:
    """Return the name under which a plugin's settings are stored, which may differ from its public name."""
    return str(plugin._load_name)


def untemplated_variables(hostvars: Any, host: str) -> Any:
    """Return a host's variables. The public lookup would search every value, however large, for templates."""
    return getattr(hostvars, "raw_get", hostvars.get)(host)


def has_forced_tty(connection: Any) -> bool:
    """Return whether the ssh arguments request a terminal, through which a module cannot read its arguments.

    The public `is_pipelining_enabled` is also false when pipelining is simply turned off.
    """
    is_requested = getattr(connection, "_is_tty_requested", None)
    return is_requested is not None and bool(is_requested())


def has_posix_shell(connection: Any) -> bool:
    """Return whether the host's shell runs POSIX scripts. The shell plugin has no public accessor."""
    return getattr(connection._shell, "SHELL_FAMILY", None) == "sh"


class ArgumentAdder(ActionBase):  # type: ignore[misc]
    """An action plugin that adds arguments, whether it or ansible-core starts the module."""

    _supports_async = True

    def add_arguments(self, arguments: dict[str, Any], task_vars: Mapping[str, Any]) -> None:
        """Add arguments that the module receives, but that are not shown as arguments of the task."""
        raise NotImplementedError

    def _update_module_args(self, module_name: str, module_args: Any, task_vars: Any, **options: Any) -> None:
        """Add the plugin's arguments to those of ansible-core."""
        super()._update_module_args(module_name, module_args, task_vars, **options)
        self.add_arguments(module_args, task_vars)


class ModuleRunner(ArgumentAdder):
    """The parts of `_execute_module`, for an action plugin that starts a binary module itself.

    `_execute_module` as a whole uploads the module again for every task.
    """

    _shared_loader_obj: Any

    def binary_to_upload(self) -> Path:
        """Return the file that ansible-core uploads when it runs the module itself."""
        raise NotImplementedError

    def encoded_arguments(self, task_vars: dict[str, Any]) -> bytes:
        """Return the module's input, including ansible-core's own arguments such as the check mode flag."""
        arguments = dict(self._task.args)
        self._update_module_args(self._task.action, arguments, task_vars)
        return json.dumps(arguments, cls=get_module_encoder(PROFILE, Direction.CONTROLLER_TO_MODULE)).encode()

    def environment_prefix(self) -> str:
        """Return the task's `environment` as variable assignments for the shell."""
        return str(self._compute_environment_string())

    def becomes_unprivileged(self) -> bool:
        """Return whether `become` switches to a user who is neither an administrator nor the login user."""
        return bool(self._is_become_unprivileged())

    def parsed_result(self, response: dict[str, Any]) -> dict[str, Any]:
        """Parse the module's output, and remove the fields that only the controller may set."""
        if remove_internal_keys is None:
            # Inside the task's context, ansible-core would take the warnings out of the result.
            parsed = contextvars.Context().run(self._parse_returned_data, response, PROFILE)
            parsed.remove_internal_keys()
            warnings = {"warnings": [each.event.msg for each in parsed.warnings]} if parsed.warnings else {}
            return {**parsed.as_result_dict(for_round_trip=True), **warnings}
        data: dict[str, Any] = self._parse_returned_data(response, PROFILE)
        remove_internal_keys(data)
        for stream in ("stdout", "stderr"):
            if stream in data and f"{stream}_lines" not in data:
                data[f"{stream}_lines"] = (data[stream] or "").splitlines()
        return data

    def _configure_module(self, module_name: str, module_args: Any, task_vars: Any) -> Any:
        """Make ansible-core find the binary when it looks up the module's file.

        A symlink next to the documentation file would also work, but a wheel cannot contain symlinks.
        """
        if module_name != self._task.action:
            return super()._configure_module(module_name, module_args, task_vars)
        path = str(self.binary_to_upload())
        found = SimpleNamespace(resolved=True, redirect_list=[], plugin_resolved_path=path)
        loaders = self._shared_loader_obj
        self._shared_loader_obj = SimpleNamespace(
            module_loader=SimpleNamespace(find_plugin_with_context=lambda *_arguments, **_options: found)
        )
        try:
            return super()._configure_module(module_name, module_args, task_vars)
        finally:
            self._shared_loader_obj = loaders
