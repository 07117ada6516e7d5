# SPDX-License-Identifier: GPL-3.0-or-later
"""Programs of Debian's for tests. A package is unpacked only: installed, it would start a service."""

import shutil
import subprocess
from pathlib import Path

import pytest


def program(folder: Path, package: str, name: str) -> Path:
    """The installed program, or that of whichever of these packages Debian has."""
    if found := shutil.which(name):
        return Path(found)
    if not shutil.which("apt-get"):
        pytest.skip("needs Debian")
    for one in package.split():
        subprocess.run(["apt-get", "-qq", "download", one], cwd=folder, check=False, capture_output=True)
    for file in folder.glob("*.deb"):
        subprocess.run(["dpkg-deb", "-x", file, folder], check=True)
    return folder / "usr/bin" / name
