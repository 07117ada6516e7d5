# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Controls which parts of a result are displayed, whichever stdout callback is in use.

The output depends on the active callbacks and on the task, but the same rules apply to every module.
"""

from __future__ import annotations

import contextvars
import difflib
import enum
import functools
import hashlib
import json
import tempfile
from pathlib import Path
from typing import Any

from ansible import constants, context
from ansible.plugins.loader import callback_loader
from ansible.template import trust_as_template
from ansible.utils.display import Display
from ansible_collections.sddc.pve.plugins.plugin_utils._ansible_internals import (
    DisplayedError,
    configuration_name,
    enclosing_blocks,
    has_register_projection,
    task_id,
)

display = Display()

# Ansible's human-readable callbacks. Nearly all other human-readable callbacks derive from one of them.
HUMAN_READABLE_CALLBACKS = frozenset({"default", "minimal", "oneline"})
# The callback of ansible-runner and AWX. It derives from the stdout callback that would otherwise be used.
RUNNER_CALLBACK = "awx_display"
# The collection's callback, which displays a failure without its fields.
OWN_CALLBACK = "sddc.pve.default"
# Additional callbacks that do not read results.
TIMING_CALLBACKS = frozenset({"timer", "profile_tasks", "profile_roles"})
# The size, in characters, above which a field drowns out the message next to it.
LARGE_FIELD_SIZE = 500
# The result fields that ansible-core itself reads.
CORE_FIELDS = frozenset({"warnings", "deprecations", "exception", "diff", "invocation", "ansible_facts"})


class Audience(enum.Enum):
    """The consumer of Ansible's output."""

    HUMAN = enum.auto()
    # An ansible-runner or AWX job: people read its output, and programs read its events.
    JOB = enum.auto()
    PROGRAM = enum.auto()
    UNKNOWN = enum.auto()


@functools.cache
def stdout_callback() -> Any:
    """Return the class of the stdout callback."""
    return callback_loader.get(constants.DEFAULT_STDOUT_CALLBACK, class_only=True)


def audience() -> Audience:
    """Infer the audience from the stdout callback."""
    classes = getattr(stdout_callback(), "__mro__", ())
    names = {str(getattr(plugin, "CALLBACK_NAME", "")).rpartition(".")[2] for plugin in classes}
    if any("json" in name for name in (*names, constants.DEFAULT_STDOUT_CALLBACK)):
        return Audience.PROGRAM
    if names & HUMAN_READABLE_CALLBACKS:
        return Audience.JOB if RUNNER_CALLBACK in names else Audience.HUMAN
    return Audience.UNKNOWN


def show(result: dict[str, Any], task: Any) -> dict[str, Any]:
    """Display a result's `shown` text. On failure, raise an error that has only the short message.

    Left in the result, the text would be printed on a single line, as JSON, or not at all. Programs still
    read it from the result.
    """
    lines = result.get("shown")
    if not lines:
        return result
    target = audience()
    if result.get("failed") and target is not Audience.HUMAN:
        # Every callback displays the message of a failure.
        result["msg"] = result.pop("shown")
        return result
    if target is not Audience.PROGRAM:
        # With an unknown callback, stdout may be a structured document, so use stderr.
        display.display(lines, stderr=target is Audience.UNKNOWN)
    if result.get("failed") and not task.failed_when:
        del result["shown"]
        raise DisplayedError(result["msg"], result=result)
    return result


def warn(result: dict[str, Any]) -> None:
    """Display a result's warnings, which the oneline callback and display_ok_hosts=false would omit.

    Ansible displays each distinct warning only once, so other callbacks do not repeat them.
    """
    for warning in result.get("warnings") or []:
        if isinstance(warning, str) and audience() is not Audience.PROGRAM:
            # Inside the task's context, ansible-core would only add the warning to the result.
            contextvars.Context().run(display.warning, warning)


def hide_large_fields(result: dict[str, Any], task: Any) -> dict[str, Any]:
    """Keep the large lists and mappings of a failed result out of the output, which they would only clutter.

    They are removed if nothing can read them, and otherwise replaced by references.
    """
    if not result.get("failed"):
        return result
    large = [
        name
        for name, value in result.items()
        if name not in CORE_FIELDS and isinstance(value, (list, dict)) and len(str(value)) > LARGE_FIELD_SIZE
    ]
    if not large:
        return result
    needs_values = is_read_by_play(task) and (is_read_by_task(task) or not prints_fields(task))
    if needs_values or is_read_outside_play():
        return result
    if is_read_by_play(task):
        return {**result, **{name: reference_to(result[name]) for name in large}}
    kept = {name: value for name, value in result.items() if name not in large}
    return {**kept, "not_shown": f"{', '.join(large)}: run with -v, or register the result"}


def prints_fields(task: Any) -> bool:
    """Return whether the fields of a failed result may be printed."""
    is_own_callback = getattr(stdout_callback(), "CALLBACK_NAME", None) == OWN_CALLBACK
    return not (is_own_callback or task.no_log or task.failed_when == [False])


def reference_to(value: list[Any] | dict[str, Any]) -> Any:
    """Store a value in Ansible's temporary directory for the run, and return a template that yields it.

    A callback gets the same fields as `register`, but prints a template as it is, whereas the play evaluates
    it on every use. A plugin that reads a failed result from its raw variables must template it too.
    """
    directory = constants.DEFAULT_LOCAL_TMP
    if {"'", "\\"} & set(directory):
        # The path could not be quoted in the template.
        return value
    with tempfile.NamedTemporaryFile("w", encoding="utf-8", dir=directory, delete=False) as file:
        json.dump(value, file)
    comment = f"{{# {len(value)} entries: run with -v to see them #}}"
    expression = f"lookup('ansible.builtin.file', '{file.name}') | ansible.builtin.from_json"
    return trust_as_template(f"{comment}{{{{ {expression} }}}}")


def is_read_by_play(task: Any) -> bool:
    """Return whether the play can access a failed task's result, through `register` or a rescue section."""
    return bool(task.register) or any(getattr(block, "rescue", None) for block in enclosing_blocks(task))


def is_read_by_task(task: Any) -> bool:
    """Return whether the task's own expressions, or its next loop item, can access its result.

    Since ansible-core 2.21, they do not evaluate the templates in it.
    """
    has_condition = any(not isinstance(each, bool) for each in (*task.failed_when, *task.changed_when))
    return has_condition or bool(task.until or task.loop or task.loop_with) or has_register_projection(task)


def is_read_outside_play() -> bool:
    """Return whether the user has requested full results, or a callback might store them."""
    is_ad_hoc = "module_name" in context.CLIARGS
    if is_ad_hoc or display.verbosity > 0 or audience() is not Audience.HUMAN:
        return True
    name = configuration_name(stdout_callback())
    if constants.config.get_configuration_definition("result_format", "callback", name):
        setting = constants.config.get_config_value_and_origin("result_format", None, "callback", name)
        if setting[0] == "json" and setting[1] != "default":
            return True
    if any(name.rpartition(".")[2] not in TIMING_CALLBACKS for name in constants.CALLBACKS_ENABLED):
        return True
    return any(
        getattr(plugin, "CALLBACK_TYPE", None) != "stdout"
        and not getattr(plugin, "CALLBACK_NEEDS_ENABLED", False)
        for plugin in callback_loader.all(class_only=True)
    )


def printed_part(diff: dict[str, Any]) -> Any:
    """Return the part of a diff that is printed. Files may also differ outside the context lines."""
    texts = [diff.get("before"), diff.get("after")]
    if not all(isinstance(text, str) for text in texts):
        return diff
    before, after = (str(text).splitlines(keepends=True) for text in texts)
    return {**diff, "before": None, "after": [*difflib.unified_diff(before, after, n=constants.DIFF_CONTEXT)]}


def deduplicate_diffs(result: dict[str, Any], task: Any, host: str) -> dict[str, Any]:
    """Replace each diff that another host has shown for this task with one line that refers to that host.

    Each host runs in its own process. The processes coordinate through Ansible's temporary directory for the
    run.
    """
    is_printed = result.get("changed") and not result.get("failed") and not task.no_log
    if not result.get("diff") or not is_printed or audience() not in {Audience.HUMAN, Audience.JOB}:
        return result
    unique_diffs: list[dict[str, Any]] = []
    same_as: dict[str, list[str]] = {}
    for diff in result["diff"] if isinstance(result["diff"], list) else [result["diff"]]:
        digest = hashlib.sha256(json.dumps([task_id(task), printed_part(diff)]).encode()).hexdigest()
        marker = Path(constants.DEFAULT_LOCAL_TMP) / f"sddc.pve-diff-{digest}"
        try:
            marker.symlink_to(host)
        except FileExistsError:
            if (first_host := str(marker.readlink())) != host and (header := diff.get("after_header")):
                same_as.setdefault(first_host, []).append(header)
                continue
        unique_diffs.append(diff)
    lines = [
        f"{host} has the same changes as {first_host} in: {', '.join(files)}\n"
        for first_host, files in same_as.items()
    ]
    return {**result, "diff": unique_diffs + [{"prepared": line} for line in lines]}
