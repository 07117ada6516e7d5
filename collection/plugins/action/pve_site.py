# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Brings a step of the roles what only the controller has: variables, results of hosts, new connections.

Knows nothing of what the steps do, and decides nothing.
"""

from __future__ import annotations

import json
import secrets
from typing import Any

from ansible import context
from ansible.errors import AnsibleConnectionFailure, AnsibleError
from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible_collections.sddc.pve.plugins.plugin_utils import _inventory
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction, display
from ansible_collections.sddc.pve.plugins.plugin_utils._screen import with_each_diff_once

# As -vvv.
SHOWS_ARGUMENTS = 3
# The same for all hosts and tasks of a run: core loads the plugin before it forks a worker for each.
RUN = {"run_id": secrets.token_hex(10), "key": secrets.token_urlsafe(32)}
# So these are read once, too.
_inventory.our_variables()
IGNORED = "pve_spelling_ignore"
# The groups of hosts beside the nodes that our roles run on, as they are called by default.
OTHER_GROUPS = ("qnetd", "monitoring", "provisioner")
# The fields of results that steps read.
READ = ("share", "failed", "msg", "cause", "checks", "view", "looks")
# Files of the role `cluster`, one of which a plan names.
PHASES = ("resume", "ready", "device", "form", "sources", "keep")


def results(
    names: list[str], hosts: list[str], task_vars: dict[str, Any]
) -> tuple[dict[str, str], str | None]:
    """Return what steps read of the results that these hosts have registered, and the first view among them.

    A host that has left the play is marked so. A view names every node, so it has only the fields in which it
    differs from the first. All as JSON: core would copy each value again.
    """
    found, left, variables = {}, set(task_vars["ansible_play_hosts"]), task_vars["hostvars"]
    common = None
    # A result has no templates, which core would look for in each value.
    untemplated = getattr(variables, "raw_get", variables.get)
    for host in hosts:
        own = untemplated(host)
        read = {key: own[name][key] for name in names for key in READ if key in own.get(name, {})}
        if view := read.get("view"):
            common = common or view
            read["view"] = {key: value for key, value in view.items() if (key, value) not in common.items()}
            # Those of a validation have been judged by it.
            read.pop("checks", None)
        found[host] = json.dumps(read if host in left else {**read, "has_left": True})
    return found, common and json.dumps(common)


def overreach(result: dict[str, Any], task_vars: dict[str, Any]) -> str | None:
    """Return what a node's answer names on the controller that no plan may: another file, or another host."""
    if result.get("phase", PHASES[0]) not in PHASES:
        return f"the phase {result['phase']!r}"
    for key in ("first", "primary"):
        if result.get(key) is not None and result[key] not in task_vars["ansible_play_hosts_all"]:
            return f"the host {result[key]!r}, which is not in this play"
    return None


class ActionModule(BinaryAction):
    """The action of the module."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the step, and again over a new connection for as long as it asks for one."""
        args = self._task.args
        if args.get("step") == "begin":
            return self._begin(args.get("node_groups"), task_vars)
        args.update(RUN, host=task_vars["inventory_hostname"])
        if roles := args.get("roles"):
            args["variables"] = self._variables(roles, task_vars)
        if after := args.get("after"):
            names = [after] if isinstance(after, str) else list(after)
            hosts = task_vars[
                "ansible_play_hosts_all" if args.get("step") == "summarise" else "ansible_play_hosts"
            ]
            args["results"], args["common_view"] = results(
                names, [args["host"]] if args.get("only_own") else hosts, task_vars
            )
        first = latest = super()._run_module(task_vars)
        if named := overreach(first, task_vars):
            return {"failed": True, "msg": f"the answer of a node names {named}: do not trust that node"}
        while failure := latest.pop("unless_reconnected", None):
            args["connection"] = args.get("connection", 0) + 1
            self._connection.reset()
            try:
                latest = super()._run_module(task_vars)
            except AnsibleConnectionFailure as error:
                latest = {"failed": True, "msg": f"{failure}\n  {error}"}
        if args.get("disconnect"):
            self._connection.reset()
        return latest if latest.get("failed") else with_each_diff_once(first, self._task, args["host"])

    def _begin(self, named: list[str] | None, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Warn of misspelt variables, and fail on a truncated -e or where the named groups leave no node."""
        groups = task_vars["groups"]
        hosts = [host for group in (*named, *OTHER_GROUPS) for host in groups.get(group, [])] if named else []
        lack = _inventory.lack_of_nodes(named, task_vars) if named else None
        # The variables of the play are the same for all hosts.
        own = task_vars["hostvars"][task_vars["inventory_hostname"]]
        of_play = {name: task_vars[name] for name in task_vars.keys() - own.keys()}
        misses_of = {}
        for host in dict.fromkeys(hosts or [task_vars["inventory_hostname"]]):
            variables = task_vars["hostvars"][host]
            names = {*variables, *of_play}
            ignored = variables.get(IGNORED) or self._templar.template(of_play.get(IGNORED))
            misses_of[host] = _inventory.near_misses(names, names, ignored)
        refusal = _inventory.truncated_value(context.CLIARGS.get("extra_vars") or ()) or lack
        result = {"failed": True, "msg": refusal} if refusal else {"changed": False}
        return {**result, "warnings": _inventory.warnings(misses_of)}

    def _update_module_args(self, module_name: str, module_args: Any, task_vars: Any, **options: Any) -> None:
        """Pass on the user's `module_defaults`, which are meant for the modules that a step calls."""
        super()._update_module_args(module_name, module_args, task_vars, **options)
        # Not among the arguments of the task, so its result need not be hidden.
        if module_args.get("logs_in"):
            module_args["password"] = self._templar.template(task_vars["pve_join_password"])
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
            options, given = _inventory.options_of(role), {}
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
        if invalid:
            return {"invalid": sorted(invalid)}
        return {**found, "misspelt": self._misspelt(found.get("inventory", {}), task_vars)}

    @staticmethod
    def _misspelt(values: dict[str, Any], task_vars: dict[str, Any]) -> dict[str, str]:
        """Return the near misses of variables that the user has not set, given those of the inventory."""
        given = set(task_vars)
        # Of the variables that settle something for good, only this one has a default.
        default = _inventory.options_of("inventory")["cluster_name"]["default"]
        own = task_vars["hostvars"][task_vars["inventory_hostname"]]
        if values.get("cluster_name") == default and "cluster_name" not in own:
            given.discard("cluster_name")
        misses = _inventory.near_misses(task_vars, given, values.get(IGNORED))
        return {name: meant for name, meant in misses.items() if meant not in given}
