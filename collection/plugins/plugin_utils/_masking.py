# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Works with the masking of secrets that ansible-core has since 2.22. With earlier versions, it does nothing.

Ansible replaces every vault value and password in its output, even inside a word. That can damage a path, a
command or a token that the user must copy. Such text is also saved in a file that only the user can read.
The files are in the home directory and have plain names, because a longer path is likely to be masked too.
"""

from __future__ import annotations

import contextvars
import fcntl
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ansible import constants
from ansible.utils.display import Display

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

try:
    from ansible.module_utils.secrets import mask_secrets, register_secrets
except ImportError:
    mask_secrets = register_secrets = None

display = Display()

# Holds the masked messages of the latest run that had any.
MESSAGES_FILE = "sddc-unmasked.txt"


def register(secrets: Iterable[str]) -> None:
    """Make Ansible mask these secrets for the rest of the run."""
    if register_secrets is not None:
        register_secrets(secrets)


def is_masked(text: str) -> bool:
    """Return whether Ansible would replace a part of the text."""
    return mask_secrets is not None and mask_secrets(text) != text


def save_messages(result: Mapping[str, Any], task: Any) -> None:
    """Save the plan, summary, warnings and failure message of a module's result, if they will be masked."""
    texts = [result.get("shown"), *(result.get("warnings") or []), result.get("failed") and result.get("msg")]
    for text in texts:
        if isinstance(text, str) and is_masked(text) and not task.no_log:
            save_message(text)


def save_message(text: str) -> None:
    """Add the text to this run's messages, unless another host or task has done so."""
    # Each task runs in its own process, so the messages are collected in Ansible's directory for the run.
    with Path(constants.DEFAULT_LOCAL_TMP, "sddc.pve-unmasked").open("a+", encoding="utf-8") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.seek(0)
        earlier, entry = file.read(), f"\n{text}\n"
        if entry not in earlier:
            file.write(entry)
            save(MESSAGES_FILE, (earlier + entry).strip("\n"))


def save(name: str, text: str) -> None:
    """Replace a file in the home directory, and tell the user.

    A failure causes only a warning, because it must not interrupt a change of the cluster.
    """
    cause = "Ansible masks parts of the output that match a password or a vault value"
    try:
        # Renaming a new file neither follows a link at the destination nor keeps the old file's mode.
        with tempfile.TemporaryDirectory(dir=Path.home(), prefix=".sddc-") as directory:
            draft = Path(directory, name)
            draft.touch(mode=0o600)
            draft.write_text(f"{text}\n", encoding="utf-8")
            draft.replace(Path.home() / name)
    except OSError as error:
        warning = (
            f"{cause}, and ~/{name} cannot be written ({error.strerror}): correct that, or keep only secrets "
            "in the vault, and run the playbook again"
        )
    else:
        warning = f"{cause}: copy the complete text from ~/{name}, then delete that file"
    # Inside the task's context, ansible-core would only add the warning to the result.
    contextvars.Context().run(display.warning, warning)
