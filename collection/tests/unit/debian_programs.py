# SPDX-License-Identifier: GPL-3.0-or-later
"""Provides Debian programs to tests. Packages are only unpacked, as installing would start a service."""

import shutil
import subprocess
from pathlib import Path

import pytest


def program(directory: Path, packages: str, name: str) -> Path:
    """Return the installed program, or unpack it from whichever of the space-separated packages exists."""
    if installed := shutil.which(name):
        return Path(installed)
    if not shutil.which("apt-get"):
        pytest.skip("needs Debian")
    for candidate in packages.split():
        subprocess.run(
            ["apt-get", "-qq", "download", candidate], cwd=directory, check=False, capture_output=True
        )
    for file in directory.glob("*.deb"):
        subprocess.run(["dpkg-deb", "-x", file, directory], check=True)
    return directory / "usr/bin" / name
