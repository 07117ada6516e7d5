# SPDX-License-Identifier: GPL-3.0-or-later
"""A connection plugin that gives each host its recorded replies in order, and logs the calls."""

import fcntl
import json
import os
from pathlib import Path

from ansible.errors import AnsibleConnectionFailure
from ansible.plugins.connection import local

DOCUMENTATION = local.DOCUMENTATION


class Connection(local.Connection):  # type: ignore[misc]
    """Replays a transcript."""

    def exec_command(
        self, cmd: str, in_data: bytes | None = None, **_options: bool
    ) -> tuple[int, bytes, bytes]:
        """Return the host's next reply. The commands of wait_for_connection run on the controller."""
        if not (in_data and in_data.startswith(b"{")):
            result: tuple[int, bytes, bytes] = super().exec_command(cmd, in_data, sudoable=False)
            return result
        directory, host = Path(os.environ["PWD"]), self._play_context.remote_addr
        with (directory / f"{host}.calls").open("ab+") as calls:
            fcntl.flock(calls, fcntl.LOCK_EX)
            calls.seek(0)
            index = len(calls.readlines())
            calls.write(in_data + b"\n")
        reply = json.loads((directory / f"{host}.replies").read_text(encoding="utf-8"))[index]
        if isinstance(reply, str):
            raise AnsibleConnectionFailure(reply)
        return 0, json.dumps(reply).encode(), b""

    def reset(self) -> None:
        """Do nothing, because there is no connection."""
