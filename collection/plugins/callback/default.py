# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ansible's own screen output, but a failure is its message, once.

Ansible prints the message twice, and every field of the result, several of which repeat it. Only the screen
changes here: `register`, `rescue` and other callbacks get the whole result.
"""

from __future__ import annotations

DOCUMENTATION = """
name: default
type: stdout
author: The sddc.pve contributors (@sddc-pve)
version_added: 0.1.0
short_description: Ansible's screen output, with each failure's message once
description:
  - A failure of a module of this collection, or of a C(fail) or C(assert) task with a message, shows only
    that message. Its headline takes at most three lines of 100 columns, and the details follow.
  - With C(-v), or with O(result_format=json) set explicitly, the output is that of Ansible.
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
# Three lines of a terminal.
ROOM = 3 * 100
# The blank after a sentence, unless it is part of a quoted command.
SENTENCE_END = re.compile(r'(?<=[.;]) (?=[^"]*(?:"[^"]*"[^"]*)*$)')
IN_OUR_ROLE = re.compile(r"sddc\.pve\.\w+ : ")
# Holds the text for the screen in this callback's own copy of a result.
TEXT = "_sddc_pve_text"


def laid_out(message: str) -> str:
    """Return the headline, and the details indented below it, none longer than three lines.

    What fits is not wrapped: the terminal does that, and a command can be copied in one piece.
    """
    room = ROOM - 2 * len(INDENT)
    parts: list[str] = []
    for line in message.strip().splitlines():
        sentences = SENTENCE_END.split(line) if len(line) > room else [line]
        for sentence in sentences:
            parts += textwrap.wrap(sentence.strip(), room, break_long_words=False, break_on_hyphens=False)
    return f"\n{INDENT}" + f"\n{INDENT}{INDENT}".join(parts)


def message_of(task: Any, fields: dict[str, Any]) -> str | None:
    """Return the message of a failure that says all in it; None where other fields matter."""
    is_worded = task.action in ("ansible.builtin.fail", "ansible.builtin.assert") and (
        "msg" in task.args or "fail_msg" in task.args
    )
    # A user's failed_when may fail with a message of success; those of our roles only excuse failures.
    may_have_succeeded = task.failed_when and not IN_OUR_ROLE.match(task.get_name())
    # A module that crashed left its reason in module_stderr.
    is_ours = task.action.startswith("sddc.pve.") and not may_have_succeeded and "module_stderr" not in fields
    message = fields.get("msg") if is_worded or is_ours else None
    if isinstance(message, list):
        message = "\n".join(map(str, message))
    return message if isinstance(message, str) and message.strip() else None


class CallbackModule(Default):  # type: ignore[misc]
    """Gives Ansible's callback a failure's text in place of its fields."""

    CALLBACK_NAME = "sddc.pve.default"

    def __init__(self) -> None:
        """Begin with no message shown."""
        super().__init__()
        # The host for which each message of the current task was shown.
        self._shown_for: dict[str, str] = {}

    def v2_playbook_on_task_start(self, task: Any, is_conditional: Any) -> None:
        """Forget the messages of the task before."""
        self._shown_for.clear()
        super().v2_playbook_on_task_start(task, is_conditional)

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:  # noqa: FBT001, FBT002
        """Show a task that failed."""
        super().v2_runner_on_failed(self._worded(result), ignore_errors)

    def v2_runner_item_on_failed(self, result: Any) -> None:
        """Show an item of a loop that failed."""
        super().v2_runner_item_on_failed(self._worded(result))

    def v2_runner_on_unreachable(self, result: Any) -> None:
        """Show a host that did not answer."""
        super().v2_runner_on_unreachable(self._worded(result))

    def _worded(self, result: Any) -> Any:
        """Return the result with its text for the screen, and without the error that would repeat it."""
        result_format, origin = self.get_option_and_origin("result_format")
        wants_fields = self._display.verbosity > 0 or (result_format == "json" and origin != "default")
        message = None if wants_fields else message_of(result.task, result.result)
        if message is not None:
            host = result.host.get_name()
            first = self._shown_for.setdefault(message, host)
            result.result[TEXT] = laid_out(message) if first == host else f"the same as {first}"
            result.result.pop("exception", None)
        return result

    def _dump_results(self, result: Any, *arguments: Any, **options: Any) -> Any:
        """Return what stands after the arrow."""
        return result.get(TEXT) or super()._dump_results(result, *arguments, **options)
