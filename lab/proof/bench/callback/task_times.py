# SPDX-License-Identifier: GPL-3.0-or-later
"""Records the duration of each task, measured from its start to the start of the next task.

Writes one line per task, with the duration in milliseconds.
"""

from __future__ import annotations

import os
import time
from itertools import pairwise
from pathlib import Path
from typing import Any

from ansible.plugins.callback import CallbackBase

DOCUMENTATION = """
name: task_times
type: aggregate
short_description: Record the duration of each task
description: Writes one line per task to the file specified by the environment variable TASK_TIMES.
"""


class CallbackModule(CallbackBase):  # type: ignore[misc]
    """Callback that times tasks."""

    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "task_times"
    CALLBACK_NEEDS_ENABLED = True

    def __init__(self) -> None:
        """Start with no recorded tasks."""
        super().__init__()
        self.start_times: list[float] = []

    def v2_playbook_on_task_start(self, task: Any, is_conditional: bool) -> None:  # noqa: FBT001
        """Record when the task starts."""
        self.start_times.append(time.monotonic())

    def v2_playbook_on_stats(self, stats: Any) -> None:
        """Write the file."""
        tasks = pairwise([*self.start_times, time.monotonic()])
        lines = (f"{(end - start) * 1000:.3f}\n" for start, end in tasks)
        Path(os.environ["TASK_TIMES"]).write_text("".join(lines))
