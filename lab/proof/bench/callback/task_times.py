# SPDX-License-Identifier: GPL-3.0-or-later
"""Records the duration of each task, measured from its start to the start of the next task.

Writes one line per task, with the duration in milliseconds, the location and the name.
"""

from __future__ import annotations

import os
import time
from pathlib import Path
from typing import Any

from ansible.plugins.callback import CallbackBase

DOCUMENTATION = """
name: task_times
type: aggregate
short_description: Record the duration of each task
description: Writes one line per task to the file specified by the environment variable TASK_TIMES.
"""


def location(path: str) -> str:
    """Return the role and file, or the playbook, that contains a task."""
    parts = Path(path.rsplit(":", 1)[0]).parts
    role = f"{parts[len(parts) - 1 - parts[::-1].index('roles') + 1]}/" if "roles" in parts else ""
    return role + Path(parts[-1]).stem if parts else "?"


class CallbackModule(CallbackBase):  # type: ignore[misc]
    """Callback that times tasks."""

    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "task_times"
    CALLBACK_NEEDS_ENABLED = True

    def __init__(self) -> None:
        """Start with no current task."""
        super().__init__()
        self.start_time = time.monotonic()
        self.task = ""
        self.lines: list[str] = []

    def _next(self, task: str) -> None:
        now = time.monotonic()
        if self.task:
            self.lines.append(f"{(now - self.start_time) * 1000:.3f}\t{self.task}\n")
        self.start_time, self.task = now, task

    def v2_playbook_on_task_start(self, task: Any, is_conditional: bool) -> None:  # noqa: FBT001
        """Record the duration of the previous task."""
        name = " ".join(task.get_name().split())
        self._next(f"{location(task.get_path())}\t{name}")

    def v2_playbook_on_stats(self, stats: Any) -> None:
        """Record the duration of the last task and write the file."""
        self._next("")
        Path(os.environ["TASK_TIMES"]).write_text("".join(self.lines))
