# SPDX-License-Identifier: GPL-3.0-or-later
"""Has `cargo xtask stage` build the collection, and puts what it staged into the wheel."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class StagedCollection(BuildHookInterface[Any]):
    """Called by hatchling for each wheel."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Name the files of the wheel."""
        cargo = shutil.which("cargo")
        if cargo is None:
            sys.exit(
                "cargo is missing, and sddc.pve is compiled from its sources: install Rust 1.88 or newer"
            )
        command = [cargo, "xtask", "stage", "--pip"]
        stage = subprocess.run(command, cwd=self.root, check=False)  # noqa: S603
        if stage.returncode != 0:
            sys.exit("`cargo xtask stage` could not build the collection: see above")
        collections = Path(self.root, "target/collections")
        for path in collections.rglob("*"):
            name = path.relative_to(collections)
            # What interpreters and linters left there.
            is_cache = any(part.startswith((".", "__pycache__")) for part in name.parts)
            # A wheel can't hold links. These lead to the one binary, which the action plugin finds by itself.
            if path.is_file() and not path.is_symlink() and not is_cache:
                build_data["force_include"][str(path)] = str(name)
