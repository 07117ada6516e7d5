# SPDX-License-Identifier: GPL-3.0-or-later
"""Makes the collection importable by its full name when the tests run from a checkout."""

import sys
from pathlib import Path
from types import ModuleType

COLLECTION = Path(__file__).resolve().parents[2]

if "ansible_collections" not in COLLECTION.parts:
    for name, directories in (
        ("ansible_collections", []),
        ("ansible_collections.sddc", []),
        ("ansible_collections.sddc.pve", [str(COLLECTION)]),
    ):
        package = ModuleType(name)
        package.__path__ = directories
        sys.modules.setdefault(name, package)
