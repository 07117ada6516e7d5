# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Brings a step of the roles what only the controller has: variables, results of hosts, new connections.

Knows nothing of what the steps do, and decides nothing.
"""

from __future__ import annotations

import functools
import secrets
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleConnectionFailure, AnsibleError
from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible.module_utils.common.yaml import yaml_load
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction, display

ROLES = Path(__file__).parents[2] / "roles"
# As -vvv.
SHOWS_ARGUMENTS = 3
# The same for all hosts and tasks of a run: core loads the plugin before it forks a worker for each.
RUN = {"run_id": secrets.token_hex(10), "key": secrets.token_urlsafe(32)}


@functools.cache
def options_of(role: str) -> dict[str, Any]:
    """Return the variables that a role declares."""
    specs = yaml_load((ROLES / role / "meta/argument_specs.yml").read_text(encoding="utf-8"))
    return dict(specs["argument_specs"]["main"]["options"])


def results(name: str, task_vars: dict[str, Any]) -> dict[str, Any]:
    """Return what each host that is still in the play shares in a registered result, and its message."""
    found = {}
    for host in task_vars["ansible_play_hosts"]:
        result = task_vars["hostvars"][host].get(name, {})
        found[host] = {key: result[key] for key in ("share", "msg") if key in result}
    return found


class ActionModule(BinaryAction):
    """The action of the module."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the step, and again over a new connection for as long as it asks for one."""
        args = self._task.args
        args.update(RUN, host=task_vars["inventory_hostname"])
        if roles := args.get("roles"):
            args["variables"] = self._variables(roles, task_vars)
        if name := args.get("after"):
            args["results"] = results(name, task_vars)
        if args.get("reconnect"):
            self._connection.reset()
        first = latest = super()._run_module(task_vars)
        while failure := latest.pop("unless_reconnected", None):
            args["connection"] = args.get("connection", 0) + 1
            self._connection.reset()
            try:
                latest = super()._run_module(task_vars)
            except AnsibleConnectionFailure as error:
                latest = {"failed": True, "msg": f"{failure}\n  {error}"}
        return latest if latest.get("failed") else first

    def _update_module_args(self, module_name: str, module_args: Any, task_vars: Any, **options: Any) -> None:
        """Pass on the user's `module_defaults`, which are meant for the modules that a step calls."""
        super()._update_module_args(module_name, module_args, task_vars, **options)
        found: dict[str, dict[str, Any]] = {}
        for defaults in self._task.module_defaults or []:
            for name in defaults:
                if name.removeprefix("group/").startswith("sddc.pve."):
                    module = "*" if name.startswith("group/") else name.rpartition(".")[2]
                    found[module] = self._templar.template(defaults[name])
        module_args["_ansible_defaults_of_modules"] = found
        # Ansible would go through the whole plan again in every result.
        module_args["_ansible_inject_invocation"] = display.verbosity >= SHOWS_ARGUMENTS

    def _variables(self, roles: list[str], task_vars: dict[str, Any]) -> dict[str, Any]:
        """Return the variables of each role, checked and converted, or all mistakes in them.

        Of a secret, only whether it is given.
        """
        found, invalid = {}, []
        for role in roles:
            options, given = options_of(role), {}
            for name in options.keys() & task_vars.keys():
                try:
                    # In a mapping, so that a variable may be `omit`.
                    given.update(self._templar.template({name: task_vars[name]}))
                except AnsibleError as error:
                    invalid.append(f"{name}: {error.message}")
            checked = ArgumentSpecValidator(options).validate(given, validate_role_argument_spec=True)
            invalid.extend(checked.error_messages)
            values = checked.validated_parameters
            found[role] = {
                name: values.get(name) is not None if option.get("no_log") else values.get(name)
                for name, option in options.items()
            }
        return {"invalid": sorted(invalid)} if invalid else found
