# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What of a result reaches the screen, under whichever callback prints it.

Knows the callbacks and the task around a result, and nothing of what a module does.
"""

from __future__ import annotations

import contextvars
import difflib
import enum
import functools
import hashlib
import json
from pathlib import Path
from typing import Any

from ansible import constants, context
from ansible.errors import AnsibleActionFail
from ansible.plugins.loader import callback_loader
from ansible.utils.display import Display

display = Display()

# Ansible's callbacks for people. Nearly all others for people are built on one of them.
FOR_PEOPLE = frozenset({"default", "minimal", "oneline"})
# That of ansible-runner and AWX. It is built on the one that would print without it.
RUNNER = "awx_display"
# Callbacks beside the screen that read nothing of a result.
TIMERS = frozenset({"timer", "profile_tasks", "profile_roles"})
# Characters of JSON from which a field buries the message beside it.
BULKY = 500
# What core itself reads of a result.
OF_CORE = frozenset({"warnings", "deprecations", "exception", "diff", "invocation", "ansible_facts"})


class Reader(enum.Enum):
    """Who reads what Ansible prints."""

    PERSON = enum.auto()
    # A person reads the job's output, and programs read its events.
    JOB = enum.auto()
    PROGRAM = enum.auto()
    UNKNOWN = enum.auto()


class Shown(AnsibleActionFail):  # type: ignore[misc]
    """A failure whose reasons are on the screen: core need not add the source of its task."""

    omit_exception_key = True


@functools.cache
def screen_callback() -> Any:
    """Return the class of the callback that prints."""
    return callback_loader.get(constants.DEFAULT_STDOUT_CALLBACK, class_only=True)


def reader() -> Reader:
    """Return who reads what the callback prints."""
    lineage = getattr(screen_callback(), "__mro__", ())
    names = {str(getattr(one, "CALLBACK_NAME", "")).rpartition(".")[2] for one in lineage}
    if any("json" in name for name in (*names, constants.DEFAULT_STDOUT_CALLBACK)):
        return Reader.PROGRAM
    if names & FOR_PEOPLE:
        return Reader.JOB if RUNNER in names else Reader.PERSON
    return Reader.UNKNOWN


def show(result: dict[str, Any], task: Any) -> dict[str, Any]:
    """Print the lines that a module has for a person, and fail with the short message alone.

    In a result they would stand on one line, in JSON, or not at all. Programs get them there.
    """
    lines = result.get("shown")
    if not lines:
        return result
    who = reader()
    if result.get("failed") and who is not Reader.PERSON:
        # Every callback shows a failure.
        result["msg"] = result.pop("shown")
        return result
    if who is not Reader.PROGRAM:
        # Standard output may be a document of a format that is not known here.
        display.display(lines, stderr=who is Reader.UNKNOWN)
    if result.get("failed") and not task.failed_when:
        del result["shown"]
        raise Shown(result["msg"], result=result)
    return result


def warn(result: dict[str, Any]) -> None:
    """Show the warnings of a result, which oneline and display_ok_hosts=false would leave out.

    Ansible shows each text once, so other callbacks do not repeat them.
    """
    for warning in result.get("warnings") or []:
        if isinstance(warning, str) and reader() is not Reader.PROGRAM:
            # Within the context of a task, core would only add it to the result.
            contextvars.Context().run(display.warning, warning)


def without_bulk(result: dict[str, Any], task: Any) -> dict[str, Any]:
    """Return a failure without its large lists and mappings, if they would do nothing but fill the screen."""
    if not result.get("failed"):
        return result
    bulky = [
        name
        for name, value in result.items()
        if name not in OF_CORE and isinstance(value, (list, dict)) and len(str(value)) > BULKY
    ]
    if not bulky or is_read_by_play(task) or is_read_from_outside():
        return result
    kept = {name: value for name, value in result.items() if name not in bulky}
    return {**kept, "not_shown": f"{', '.join(bulky)}: run with -v, or register the result"}


def is_read_by_play(task: Any) -> bool:
    """Tell whether the play has the result of a task that fails: registered, or in a rescue section."""
    if task.register:
        return True
    while task is not None:
        if getattr(task, "rescue", None):
            return True
        task = task._parent  # noqa: SLF001
    return False


def is_read_from_outside() -> bool:
    """Tell whether somebody has asked for the fields of results, or a callback may keep them."""
    is_ad_hoc = "module_name" in context.CLIARGS
    if is_ad_hoc or display.verbosity > 0 or reader() is not Reader.PERSON:
        return True
    name = screen_callback()._load_name  # noqa: SLF001
    if constants.config.get_configuration_definition("result_format", "callback", name):
        chosen = constants.config.get_config_value_and_origin("result_format", None, "callback", name)
        if chosen[0] == "json" and chosen[1] != "default":
            return True
    if any(name.rpartition(".")[2] not in TIMERS for name in constants.CALLBACKS_ENABLED):
        return True
    return any(
        getattr(one, "CALLBACK_TYPE", None) != "stdout" and not getattr(one, "CALLBACK_NEEDS_ENABLED", False)
        for one in callback_loader.all(class_only=True)
    )


def as_printed(diff: dict[str, Any]) -> Any:
    """Return what is printed of a diff: files may differ far from the lines that change."""
    texts = [diff.get("before"), diff.get("after")]
    if not all(isinstance(text, str) for text in texts):
        return diff
    before, after = (str(text).splitlines(keepends=True) for text in texts)
    return {**diff, "before": None, "after": [*difflib.unified_diff(before, after, n=constants.DIFF_CONTEXT)]}


def with_each_diff_once(result: dict[str, Any], task: Any, host: str) -> dict[str, Any]:
    """Return a result in which a diff that another host of the task shows is one line that names that host.

    Each host has a process of its own. They meet in the directory that Ansible keeps for this run.
    """
    is_printed = result.get("changed") and not result.get("failed") and not task.no_log
    if not result.get("diff") or not is_printed or reader() not in {Reader.PERSON, Reader.JOB}:
        return result
    own: list[dict[str, Any]] = []
    same_as: dict[str, list[str]] = {}
    for diff in result["diff"] if isinstance(result["diff"], list) else [result["diff"]]:
        digest = hashlib.sha256(json.dumps([task._uuid, as_printed(diff)]).encode()).hexdigest()  # noqa: SLF001
        mark = Path(constants.DEFAULT_LOCAL_TMP) / f"sddc.pve-diff-{digest}"
        try:
            mark.symlink_to(host)
        except FileExistsError:
            if (first := str(mark.readlink())) != host and (header := diff.get("after_header")):
                same_as.setdefault(first, []).append(header)
                continue
        own.append(diff)
    lines = [f"{host} has the same changes as {first} in: {', '.join(of)}\n" for first, of in same_as.items()]
    return {**result, "diff": own + [{"prepared": line} for line in lines]}
