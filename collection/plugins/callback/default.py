# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ansible's default output, except that a failure is displayed as its message alone, and only once.

Ansible prints the message twice, followed by every field of the result, several of which repeat it. This
callback changes only what is displayed: `register`, `rescue` and other callbacks get the full result.
"""

from __future__ import annotations

DOCUMENTATION = """
name: default
type: stdout
author: The sddc.pve contributors (@sddc-pve)
version_added: 0.1.0
short_description: Ansible's default output, with each failure message displayed only once
description:
  - When a module of this collection fails, or a C(fail) or C(assert) task that has a message, only the
    message is displayed. Its headline takes at most three lines of 100 columns, and the details follow.
  - With C(-v), or with O(result_format=json) set explicitly, the output is the same as Ansible's.
  - The collection's playbooks use it unless C(stdout_callback) is set. For your own playbooks, set
    C(stdout_callback = sddc.pve.default).
extends_documentation_fragment:
  - ansible.builtin.default_callback
  - ansible.builtin.result_format_callback
"""

import re
import textwrap
from typing import Any

from ansible.plugins.callback.default import CallbackModule as Default

INDENT = "  "
# The number of characters in three terminal lines.
MAX_LENGTH = 3 * 100
# Matches the space after a sentence, unless it is inside a quoted command.
SENTENCE_END = re.compile(r'(?<=[.;]) (?=[^"]*(?:"[^"]*"[^"]*)*$)')
# Matches text in which a line must not break: a quoted command, or a playbook's option -e.
UNBREAKABLE = re.compile(r'"[^"]*"| -e ')
IN_OUR_ROLE = re.compile(r"sddc\.pve\.\w+ : ")
# The key under which this callback stores the display text in its own copy of a result.
TEXT_KEY = "_sddc_pve_text"


def wrap(sentence: str, width: int) -> list[str]:
    """Break a sentence into lines, but never inside a command, which would then run as two when pasted."""
    protected = UNBREAKABLE.sub(lambda match: match[0].replace(" ", "\0"), sentence)
    lines = textwrap.wrap(protected, width, break_long_words=False, break_on_hyphens=False)
    return [line.replace("\0", " ") for line in lines]


def format_message(message: str) -> str:
    """Return the headline with the details indented below it, each at most three terminal lines long.

    Text within that limit is left for the terminal to wrap, so that commands can be copied in one piece.
    """
    width = MAX_LENGTH - 2 * len(INDENT)
    parts: list[str] = []
    for line in message.strip().splitlines():
        sentences = SENTENCE_END.split(line) if len(line) > width else [line]
        for sentence in sentences:
            parts += wrap(sentence.strip(), width)
    return f"\n{INDENT}" + f"\n{INDENT}{INDENT}".join(parts)


def failure_message(task: Any, fields: dict[str, Any]) -> str | None:
    """Return a failure's message if it is sufficient on its own, or None if other fields matter."""
    has_own_message = task.action in ("ansible.builtin.fail", "ansible.builtin.assert") and (
        "msg" in task.args or "fail_msg" in task.args
    )
    # A user's failed_when can fail a task whose message reports success. Our roles only use it to tolerate
    # failures.
    may_have_succeeded = task.failed_when and not IN_OUR_ROLE.match(task.get_name())
    # If a module crashed, the reason is in module_stderr.
    is_ours = task.action.startswith("sddc.pve.") and not may_have_succeeded and "module_stderr" not in fields
    message = fields.get("msg") if has_own_message or is_ours else None
    if isinstance(message, list):
        message = "\n".join(map(str, message))
    return message if isinstance(message, str) and message.strip() else None


class CallbackModule(Default):  # type: ignore[misc]
    """Makes Ansible's default callback display a failure's message instead of its fields."""

    CALLBACK_NAME = "sddc.pve.default"

    def __init__(self) -> None:
        """Initialise the record of displayed messages."""
        super().__init__()
        # Maps each message of the current task to the host for which it was displayed.
        self._shown_for: dict[str, str] = {}

    def v2_playbook_on_task_start(self, task: Any, is_conditional: Any) -> None:
        """Forget the messages of the previous task."""
        self._shown_for.clear()
        super().v2_playbook_on_task_start(task, is_conditional)

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:  # noqa: FBT001, FBT002
        """Display a failed task."""
        super().v2_runner_on_failed(self._with_display_text(result), ignore_errors)

    def v2_runner_item_on_failed(self, result: Any) -> None:
        """Display a failed loop item."""
        super().v2_runner_item_on_failed(self._with_display_text(result))

    def v2_runner_on_unreachable(self, result: Any) -> None:
        """Display an unreachable host."""
        super().v2_runner_on_unreachable(self._with_display_text(result))

    def _with_display_text(self, result: Any) -> Any:
        """Add the display text to the result, and remove the exception that would repeat it."""
        result_format, origin = self.get_option_and_origin("result_format")
        wants_fields = self._display.verbosity > 0 or (result_format == "json" and origin != "default")
        message = None if wants_fields else failure_message(result.task, result.result)
        if message is not None:
            host = result.host.get_name()
            first_host = self._shown_for.setdefault(message, host)
            result.result[TEXT_KEY] = (
                format_message(message) if first_host == host else f"the same as {first_host}"
            )
            result.result.pop("exception", None)
        return result

    def _dump_results(self, result: Any, *arguments: Any, **options: Any) -> Any:
        """Return the text that is displayed after `=>`."""
        return result.get(TEXT_KEY) or super()._dump_results(result, *arguments, **options)
