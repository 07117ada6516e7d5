# SPDX-License-Identifier: GPL-3.0-or-later
"""Builds the collection with `cargo xtask stage` and adds the staged files to the wheel."""

from __future__ import annotations

import platform
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class StagedCollection(BuildHookInterface[Any]):
    """Build hook that hatchling calls for each wheel."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Build the collection and list the files to include in the wheel."""
        host = f"{platform.system()} {platform.machine()}"
        if host != "Linux x86_64":
            sys.exit(
                "sddc.pve can be built from source only on Linux x86_64, which the nodes run, and this host "
                f"is {host}: install the wheel instead, with `pip install ./sddc_pve-*.whl`. To build the "
                "wheel, run `cargo xtask package` on an x86-64 Linux host"
            )
        cargo = shutil.which("cargo")
        if cargo is None:
            sys.exit(
                "cargo was not found, but is needed to build sddc.pve from source: "
                "install Rust 1.100 or newer"
            )
        command = [cargo, "xtask", "stage", "--pip"]
        stage = subprocess.run(command, cwd=self.root, check=False)  # noqa: S603
        if stage.returncode != 0:
            sys.exit("`cargo xtask stage` could not build the collection: see above")
        collections = Path(self.root, "target/collections")
        for path in collections.rglob("*"):
            name = path.relative_to(collections)
            # Skip caches left behind by interpreters and linters.
            is_cache = any(part.startswith((".", "__pycache__")) for part in name.parts)
            # A wheel cannot contain symlinks. They only point to the binary, which the action plugin finds
            # without them.
            if path.is_file() and not path.is_symlink() and not is_cache:
                build_data["force_include"][str(path)] = str(name)
