# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Supplies pve_site with what only the controller has: variables, host results and new connections.

The logic of the steps that run on nodes is implemented in the module, not in this plugin.
"""

from __future__ import annotations

import json
import re
import secrets
from typing import TYPE_CHECKING, Any

from ansible import context
from ansible.errors import AnsibleConnectionFailure, AnsibleError
from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible_collections.sddc.pve.plugins.plugin_utils import (
    _drift,
    _ignore,
    _inventory,
    _library,
    _settings,
    _summary,
)
from ansible_collections.sddc.pve.plugins.plugin_utils._ansible_internals import untemplated_variables
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction, display
from ansible_collections.sddc.pve.plugins.plugin_utils._screen import deduplicate_diffs

if TYPE_CHECKING:
    from collections.abc import Mapping

# The verbosity (-vvv) at which results include the module's arguments.
INVOCATION_VERBOSITY = 3
# Shared by all hosts and tasks of a run, because ansible-core loads the plugin before it forks the workers.
RUN = {"run_id": secrets.token_hex(10), "key": secrets.token_urlsafe(32)}
# Fill the cache before the fork, so that the variable names are read only once.
_inventory.our_variables()
_ignore.tables()
IGNORE_VARIABLE = "pve_spelling_ignore"
# Default names of the groups, other than the nodes, that the collection's roles run on.
OTHER_GROUPS = ("qnetd", "monitoring", "provisioner")
# A cluster name that is safe as part of a file name on the controller.
PLAIN_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]*")
# The result fields that steps read.
RESULT_FIELDS = ("shared_data", "failed", "msg", "cause", "checks", "view", "looks")


def collect_results(
    names: list[str], hosts: list[str], task_vars: dict[str, Any]
) -> tuple[dict[str, str], str | None]:
    """Return the relevant fields of the results that these hosts registered, and the first cluster view.

    A host's results are merged, but a failure hides those that succeeded. Hosts that have left the play are
    marked with `has_left_play`. A view lists every node, so each view is reduced to the fields that differ
    from the first one. Everything is returned as JSON, because ansible-core would otherwise copy each value
    again.
    """
    found, active, variables = {}, set(task_vars["ansible_play_hosts"]), task_vars["hostvars"]
    common = None
    for host in hosts:
        host_vars = untemplated_variables(variables, host)
        # The large fields of a failure may be templates: see `hide_large_fields`.
        failures = [variables[host][name] for name in names if host_vars.get(name, {}).get("failed")]
        results = failures or [host_vars.get(name, {}) for name in names]
        fields = {key: result[key] for result in results for key in RESULT_FIELDS if key in result}
        if view := fields.get("view"):
            common = common or view
            fields["view"] = {key: value for key, value in view.items() if (key, value) not in common.items()}
            # The validation that produced the view has already evaluated these checks.
            fields.pop("checks", None)
        found[host] = json.dumps(fields if host in active else {**fields, "has_left_play": True})
    return found, common and json.dumps(common)


def forbidden_reference(result: dict[str, Any], task_vars: dict[str, Any]) -> str | None:
    """Describe a host that a node's result refers to but that no plan may use, if any."""
    for key in ("first_host", "primary_host"):
        if result.get(key) is not None and result[key] not in task_vars["ansible_play_hosts_all"]:
            return f"the host {result[key]!r}, which is not in this play"
    return None


class ActionModule(BinaryAction):
    """Action plugin for pve_site."""

    def _run_module(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the step, on the controller or on the node."""
        args = self._task.args
        if args.get("step") == "check_inventory":
            return self._check_inventory(args.get("node_groups"), task_vars)
        if args.get("step") == "show_summary":
            options = args.get("summary") or {}
            summarise = _drift.summarise if "differences" in options else _summary.summarise
            return summarise(options, self._task, task_vars)
        if args.get("step") == "write_library":
            return _library.write(**args["library"], check_mode=self._task.check_mode)
        return self._run_on_node(task_vars)

    def _run_on_node(self, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Run the step, and rerun it over a new connection for as long as it requests one."""
        args = self._task.args
        args.update(RUN, host=task_vars["inventory_hostname"])
        if roles := args.get("roles"):
            args["variables"] = self._variables(roles, task_vars)
        if results_from := args.get("results_from"):
            names = [results_from] if isinstance(results_from, str) else list(results_from)
            hosts = task_vars[
                "ansible_play_hosts_all" if args.get("step") == "summarise_run" else "ansible_play_hosts"
            ]
            args["results"], args["common_view"] = collect_results(
                names, [args["host"]] if args.get("only_this_host") else hosts, task_vars
            )
        first = latest = super()._run_module(task_vars)
        if reference := forbidden_reference(first, task_vars):
            return {"failed": True, "msg": f"a node's result refers to {reference}: do not trust that node"}
        if not PLAIN_NAME.fullmatch(str(first.get("cluster_name", ""))):
            first.pop("cluster_name", None)
        while failure := latest.pop("reconnect_failure_msg", None):
            args["reconnect_count"] = args.get("reconnect_count", 0) + 1
            self._connection.reset()
            try:
                latest = super()._run_module(task_vars)
            except AnsibleConnectionFailure as error:
                latest = {"failed": True, "msg": f"{failure}\n  {error}"}
        if args.get("disconnect"):
            self._connection.reset()
        return latest if latest.get("failed") else deduplicate_diffs(first, self._task, args["host"])

    def _check_inventory(self, node_groups: list[str] | None, task_vars: dict[str, Any]) -> dict[str, Any]:
        """Warn about misspelt variables. Fail on any other mistake that the inventory alone shows."""
        groups = task_vars["groups"]
        hosts = (
            [host for group in (*node_groups, *OTHER_GROUPS) for host in groups.get(group, [])]
            if node_groups
            else []
        )
        no_nodes = _inventory.no_nodes_error(node_groups, task_vars) if node_groups else None
        # Play variables are the same for all hosts.
        host_vars = task_vars["hostvars"][task_vars["inventory_hostname"]]
        play_vars = {name: task_vars[name] for name in task_vars.keys() - host_vars.keys()}
        misses_by_host = {}
        for host in dict.fromkeys(hosts or [task_vars["inventory_hostname"]]):
            variables = task_vars["hostvars"][host]
            names = {*variables, *play_vars}
            ignored = variables.get(IGNORE_VARIABLE) or self._templar.template(play_vars.get(IGNORE_VARIABLE))
            misses_by_host[host] = _inventory.near_misses(names, names, ignored)
        refusal = _inventory.truncated_value_error(context.CLIARGS.get("extra_vars") or ()) or no_nodes
        if node_groups and not refusal:
            try:
                _ignore.IgnoredChecks(task_vars, self._templar, node_groups[0])
            except AnsibleError as error:
                refusal = error.message
        if node_groups and not refusal and (playbook := task_vars.get("__pve_playbook")):
            options = _settings.variables_of_playbook(playbook)
            refusal = _settings.difference_error(options, node_groups[0], task_vars, self._templar)
        result = {"failed": True, "msg": refusal} if refusal else {"changed": False}
        return {**result, "warnings": _inventory.warnings(misses_by_host)}

    def add_arguments(self, arguments: dict[str, Any], task_vars: Mapping[str, Any]) -> None:
        """Forward the user's `module_defaults`, which apply to the modules that a step calls."""
        super().add_arguments(arguments, task_vars)
        # The password is kept out of the task's arguments, so that the task does not need no_log.
        if arguments.get("test_login"):
            arguments["password"] = self._templar.template(task_vars["pve_join_password"])
        found: dict[str, dict[str, Any]] = {}
        for defaults in self._task.module_defaults or []:
            for name in defaults:
                if name.removeprefix("group/").startswith("sddc.pve."):
                    module = "*" if name.startswith("group/") else name.rpartition(".")[2]
                    found[module] = self._templar.template(defaults[name])
        arguments["_ansible_defaults_of_modules"] = found
        # With the invocation included, Ansible would process the whole plan again in every result.
        arguments["_ansible_inject_invocation"] = display.verbosity >= INVOCATION_VERBOSITY

    def _variables(self, roles: list[str], task_vars: dict[str, Any]) -> dict[str, Any]:
        """Return each role's variables, validated and converted, or all validation errors.

        A secret is replaced by a boolean that indicates whether it is set.
        """
        found, invalid, is_name_unset = {}, [], False
        for role in roles:
            options, given = _inventory.options_of(role), {}
            for name in options.keys() & task_vars.keys():
                try:
                    # Template the value inside a mapping, so that it may be `omit`.
                    given.update(self._templar.template({name: task_vars[name]}))
                except AnsibleError as error:
                    invalid.append(f"{name}: {error.message}")
            is_name_unset |= "cluster_name" in options and "cluster_name" not in given
            checked = ArgumentSpecValidator(options).validate(given, validate_role_argument_spec=True)
            invalid.extend(checked.error_messages)
            values = checked.validated_parameters
            found[role] = {
                name: values.get(name) is not None if option.get("no_log") else values.get(name)
                for name, option in options.items()
            }
        if "cluster" in found and not invalid:
            try:
                self._add_ignored_checks(found["cluster"], task_vars)
            except AnsibleError as error:
                invalid.append(error.message)
        if invalid:
            return {"invalid": sorted(invalid)}
        misspelt = self._misspelt(found.get("inventory", {}), task_vars)
        return {**found, "misspelt": misspelt, "is_name_unset": is_name_unset}

    def _add_ignored_checks(self, values: dict[str, Any], task_vars: dict[str, Any]) -> None:
        """Add the entries of pve_ignore_checks to the variables of the role `cluster`."""
        ignored = _ignore.IgnoredChecks(task_vars, self._templar)
        for name, step in (("pve_preflight_ignore", "preflight"), ("pve_probe_ignore", "links")):
            values[name] = [*(values[name] or []), *ignored.select(step)]
        checked_later = self._templar.template(task_vars.get("__pve_checked_later", []))
        values["ignored_in_validation"] = [*ignored.select("validation"), *checked_later]

    @staticmethod
    def _misspelt(values: dict[str, Any], task_vars: dict[str, Any]) -> dict[str, str]:
        """Return likely misspellings of variables that the user has not set.

        `values` holds the variables of the role `inventory`.
        """
        given = set(task_vars)
        # Of the variables whose effect is permanent, only cluster_name has a default.
        default = _inventory.options_of("inventory")["cluster_name"]["default"]
        host_vars = task_vars["hostvars"][task_vars["inventory_hostname"]]
        if values.get("cluster_name") == default and "cluster_name" not in host_vars:
            given.discard("cluster_name")
        misses = _inventory.near_misses(task_vars, given, values.get(IGNORE_VARIABLE))
        return {name: intended for name, intended in misses.items() if intended not in given}
