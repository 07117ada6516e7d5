# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Writes modules that work without the collection to a directory on the controller, such as a role's library.

Ansible uploads one file for a module, so each module needs the whole binary. The directory stores each binary
once, as a *bundle*: a launcher script followed by the compressed binary. A module is a relative link to its
bundle, which git preserves. Some modules also need an action plugin, which `_library_plugins.py` provides.
"""

from __future__ import annotations

import gzip
import os
import zlib
from dataclasses import astuple, dataclass
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible_collections.sddc.pve.plugins.plugin_utils import _library_plugins
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import shipped_binaries

# The subdirectory that holds the bundles.
BUNDLES = "sddc.pve"
# The binaries, by the prefix of their modules' names. The first match applies.
PROGRAMS = {"pve_provision": "pve-provision", "pve_lab": "pve-lab-host", "": "pve"}
# Without this, a rule such as `* text eol=lf` would make git corrupt the bundles.
GIT_ATTRIBUTES_FILE, GIT_ATTRIBUTES = Path(BUNDLES, ".gitattributes"), b"/pve* binary\n"
# The start of the launcher in every release. It tells our files from the user's.
SIGNATURE = rb"""#!/bin/sh
says() { printf '{"failed": true, "msg": "this module %s"}\n' "$1"; exit 1; }
"""
# The binary cannot run at all on another CPU architecture, so a shell script has to report that error. The
# binary selects the module by the name it is called with, which only bash can set. Without bash, it uses the
# module name that Ansible passes. Ansible recognises a binary module by its first 1024 bytes, so the launcher
# must be shorter than that.
LAUNCHER = (
    SIGNATURE
    + rb"""[ "$(uname -sm)" = "Linux x86_64" ] || says "needs Linux x86_64, and this host is $(uname -sm)"
command -v gzip >/dev/null || says "needs gzip: install it on this host"
unpack() { tail -n +13 "$0" | gzip "$1" 2>/dev/null; }
copy=$(mktemp "$0.XXXXXX" 2>/dev/null || mktemp) && unpack -d >"$copy" || {
  rm -f "$copy"; unpack -t && says "finds no room to unpack itself"
  says "is damaged: run the playbook sddc.pve.library again"
}
chmod 700 "$copy"; exec 9<"$copy"; rm "$copy"
command -v bash >/dev/null && exec bash --norc -pc 'exec -a "$0" /proc/self/fd/9 "$@"' "$0" "$@"
exec /proc/self/fd/9 "$@"
"""
)


@dataclass
class Plan:
    """The changes to a library. The paths are relative to it."""

    outdated_bundles: list[Path]
    unused_bundles: list[Path]
    unlinked_modules: list[str]
    lacks_attributes: bool


def write(directory: str, modules: list[str], available: list[str], *, check_mode: bool) -> dict[str, Any]:
    """Write the modules, and update those that an earlier run has written.

    The result lists the modules that were `written`, and all `modules` that the directory has afterwards.
    """
    library = Path(directory)
    try:
        names = sorted({*modules, *(path.name for path in library.glob("pve_*") if is_our_module(path))})
        if unknown := ", ".join(name for name in names if name not in available):
            problem = f"this release has no module {unknown}, which would stop working"
            remedy = f"Remove it from {library}, or upgrade the collection"
            return {"failed": True, "msg": f"Nothing was changed: {problem}. {remedy}"}
        plan = plan_changes(library, names)
        plugins = _library_plugins.plan_changes(library, names)
        if foreign := _library_plugins.foreign_file(plugins):
            remedy = "Rename or remove it"
            return {"failed": True, "msg": f"Nothing was changed: {foreign} is not from sddc.pve. {remedy}"}
        is_changed = any(astuple(plan)) or bool(plugins)
        if is_changed and not check_mode:
            # A module of an earlier release would refuse the arguments that a plugin adds.
            apply(library, plan)
            _library_plugins.apply(plugins)
    except OSError as error:
        path = error.filename2 or error.filename or library
        return {"failed": True, "msg": f"cannot write {path}: {error.strerror}"}
    written = [
        name for name in names if name in plan.unlinked_modules or bundle_of(name) in plan.outdated_bundles
    ]
    written += ["the action plugins"] if plugins else []
    warnings = _library_plugins.warnings(library, names)
    return {"changed": is_changed, "modules": names, "written": written, "warnings": warnings}


def plan_changes(library: Path, modules: list[str]) -> Plan:
    """Compare the library with one that has these modules."""
    needed = set(map(bundle_of, modules))
    others = {Path(BUNDLES, program) for program in PROGRAMS.values()} - needed
    return Plan(
        outdated_bundles=[bundle for bundle in needed if not is_current(library / bundle)],
        unused_bundles=[bundle for bundle in others if (library / bundle).exists()],
        unlinked_modules=[name for name in modules if not is_link_to_bundle(library / name)],
        lacks_attributes=not (library / GIT_ATTRIBUTES_FILE).exists(),
    )


def apply(library: Path, plan: Plan) -> None:
    """Make the changes, in an order in which an interrupted run leaves every module working."""
    (library / BUNDLES).mkdir(parents=True, exist_ok=True)
    if plan.lacks_attributes:
        (library / GIT_ATTRIBUTES_FILE).write_bytes(GIT_ATTRIBUTES)
    temporary = library / BUNDLES / f".new-{os.getpid()}"
    try:
        for bundle in plan.outdated_bundles:
            temporary.write_bytes(LAUNCHER + gzip.compress(binary_of(bundle), compresslevel=6, mtime=0))
            temporary.chmod(0o755)
            temporary.replace(library / bundle)
        for name in plan.unlinked_modules:
            temporary.symlink_to(bundle_of(name))
            temporary.replace(library / name)
    finally:
        temporary.unlink(missing_ok=True)
    for bundle in plan.unused_bundles:
        (library / bundle).unlink()


def bundle_of(module: str) -> Path:
    """Return the path of a module's bundle, relative to the library."""
    return Path(BUNDLES, next(program for prefix, program in PROGRAMS.items() if module.startswith(prefix)))


def binary_of(bundle: Path) -> bytes:
    """Return the collection's binary for a bundle."""
    binary = shipped_binaries(bundle.name).get("x86_64")
    if binary is None:
        raise AnsibleActionFail(f"{bundle.name} for x86_64 is missing: reinstall the collection")
    return binary.read_bytes()


def is_current(bundle: Path) -> bool:
    """Return whether a bundle holds the collection's binary. Another zlib may have compressed it."""
    if not os.access(bundle, os.X_OK):
        return False
    content = bundle.read_bytes()
    try:
        return content.startswith(LAUNCHER) and gzip.decompress(content[len(LAUNCHER) :]) == binary_of(bundle)
    except (EOFError, gzip.BadGzipFile, zlib.error):
        return False


def is_link_to_bundle(module: Path) -> bool:
    """Return whether a module is a link to its bundle."""
    return module.is_symlink() and module.readlink() == bundle_of(module.name)


def is_our_module(path: Path) -> bool:
    """Return whether a file is a module that this or another release has written.

    Besides a link, that may be a whole copy, as up to 1.3.0 or after `cp -L`. Where git creates no links, it
    is a file that contains the link's target.
    """
    if path.suffix or path.name.endswith("~"):
        return False
    if path.is_symlink():
        return path.readlink().parent == Path(BUNDLES)
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return file.read(len(SIGNATURE)) in {SIGNATURE, bytes(bundle_of(path.name))}
