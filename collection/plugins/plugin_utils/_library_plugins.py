# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Copies the action plugins of the modules that form a cluster to `action_plugins/`, next to a library.

The collection's files become a package in a subdirectory, and each plugin is a stub that loads its file from
there.
"""

from __future__ import annotations

import os
import re
from pathlib import Path

# The file in action/ for each module, under its current and its former name.
PLUGINS = {
    "pve_preflight": "pve_preflight",
    "pve_preflight_info": "pve_preflight",
    "pve_cluster_create": "pve_cluster_create",
    "pve_cluster_join": "pve_cluster_join",
    "pve_cluster_validate": "pve_cluster_validate",
}
# The file in plugin_utils/ for each name that the plugins import.
UTILITIES = {
    name: name for name in ("_ansible_internals", "_formation", "_other_hosts", "_screen", "_strategy")
} | {"_binary": "_library_binary"}
PACKAGE = "sddc.pve"
COLLECTION_IMPORT = re.compile(
    r"^from ansible_collections\.sddc\.pve\.plugins\.plugin_utils\.?", re.MULTILINE
)
# The first line of every stub in every release. It tells our files from the user's.
SIGNATURE = "# Written by the playbook sddc.pve.library, which also updates this file.\n"
STUB = (
    SIGNATURE
    + """import importlib
import os
import sys
import types

from ansible.plugins.action.normal import ActionModule
from ansible.plugins.loader import module_loader
from ansible.release import __version__

here = os.path.dirname(os.path.realpath(__file__))
module = os.path.realpath(module_loader.find_plugin("{module}") or "/")
# The plugin applies to all roles, so Ansible may have found the module of another role, from another release.
is_own_module = module.startswith(os.path.realpath(os.path.join(here, "..", "library")) + os.sep)
if is_own_module and [int(number) for number in __version__.split(".")[:2]] >= [2, 19]:
    name = "sddc_pve_" + os.fsencode(here).hex()
    sys.modules.setdefault(name, types.ModuleType(name)).__path__ = [os.path.join(here, "{package}")]
    ActionModule = importlib.import_module(name + "._{plugin}").ActionModule
"""
)


def directory_for(library: Path) -> Path | None:
    """Return the directory in which Ansible finds action plugins if it finds modules in the library."""
    return library.with_name("action_plugins") if library.name == "library" else None


def warnings(library: Path, modules: list[str]) -> list[str]:
    """Return a warning if modules that need action plugins cannot get them."""
    if directory_for(library) or "pve_cluster_create" not in modules:
        return []
    warning = (
        f"no action plugins were written, because {library} is not named library. Without them, a play can "
        "create a cluster more than once: see 'Copy modules into your own role' in docs/modules.md"
    )
    return [warning]


def plan_changes(library: Path, modules: list[str]) -> dict[Path, str | None]:
    """Return the new text of each file that differs, or None if it must be removed. The stubs come last."""
    directory = directory_for(library)
    if directory is None:
        return {}
    stubs = {name: plugin for name, plugin in PLUGINS.items() if name in modules}
    wanted = {directory / PACKAGE / name: text for name, text in package_files().items() if stubs}
    for name, plugin in stubs.items():
        wanted[directory / f"{name}.py"] = STUB.format(module=name, package=PACKAGE, plugin=plugin)
    present = [*filter(is_stub, directory.glob("pve_*.py")), *(directory / PACKAGE).glob("*.py")]
    changes: dict[Path, str | None] = {path: None for path in present if path not in wanted}
    return changes | {path: text for path, text in wanted.items() if text_of(path) != text}


def foreign_file(changes: dict[Path, str | None]) -> Path | None:
    """Return a plugin of the user's that the changes would overwrite."""
    stubs = (path for path in changes if path.parent.name != PACKAGE)
    return next((path for path in stubs if path.exists() and not is_stub(path)), None)


def apply(changes: dict[Path, str | None]) -> None:
    """Replace or remove each file atomically."""
    for path, text in changes.items():
        if text is None:
            path.unlink()
            continue
        path.parent.mkdir(parents=True, exist_ok=True)
        temporary = path.with_name(f".new-{os.getpid()}")
        try:
            temporary.write_text(text, encoding="utf-8")
            temporary.replace(path)
        finally:
            temporary.unlink(missing_ok=True)


def package_files() -> dict[str, str]:
    """Return the text of each file in the package, with imports that refer to the package itself."""
    here = Path(__file__).parent
    sources = {name: here / f"{file}.py" for name, file in UTILITIES.items()}
    # Ansible also searches the subdirectories of a configured path, and must not find a plugin there.
    sources |= {f"_{name}": here.parent / "action" / f"{name}.py" for name in PLUGINS.values()}
    return {
        f"{name}.py": COLLECTION_IMPORT.sub("from .", path.read_text(encoding="utf-8"))
        for name, path in sources.items()
    }


def text_of(path: Path) -> str | None:
    """Return a file's text, if it exists."""
    return path.read_text(encoding="utf-8", errors="replace") if path.is_file() else None


def is_stub(path: Path) -> bool:
    """Return whether a file is a plugin that this or another release has written."""
    return (text_of(path) or "").startswith(SIGNATURE)
