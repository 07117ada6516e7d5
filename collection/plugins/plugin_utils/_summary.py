# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Records what the modules report during a playbook, and turns these reports into its closing summary.

Registered results would not be enough: a skipped iteration overwrites them, and a task that registers nothing
would go unnoticed. Each task runs in its own process, so the reports are kept in Ansible's temporary
directory for the run.
"""

from __future__ import annotations

import json
import re
import textwrap
from dataclasses import asdict, dataclass
from fnmatch import fnmatch
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ansible import constants
from ansible_collections.sddc.pve.plugins.plugin_utils._ansible_internals import (
    task_id,
    untemplated_variables,
)

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

# The number of characters in a row above which further messages are only counted.
ROW_LENGTH = 200
VALIDATION = "sddc.pve.pve_cluster_validate"
# Stands in for the module in the report that records a summary.
SUMMARY = "summary"
RETRY = "Correct the problems reported above, then run the same command again."


@dataclass
class Report:
    """What a module reported for one task on one host."""

    playbook: str
    module: str
    task: str = ""
    host: str = ""
    msg: str = ""
    is_for_all_hosts: bool = False
    is_check_mode: bool = False
    is_changed: bool = False
    is_ok: bool = True
    is_unreachable: bool = False
    # What a forecast has found unprotected, and its advice.
    protection: dict[str, Any] | None = None


def reports_file() -> Path:
    """Return the file that holds one report per line."""
    return Path(constants.DEFAULT_LOCAL_TMP) / "sddc.pve-reports"


def append(report: Report) -> None:
    """Add a report with a single write, so that concurrent tasks do not interleave."""
    with reports_file().open("ab", buffering=0) as file:
        file.write(f"{json.dumps(asdict(report))}\n".encode())


def playbook_of(task: Any) -> str:
    """Return the name of the playbook that defines the task's play."""
    return Path(task.get_play().get_path().rpartition(":")[0]).stem


def record(result: Mapping[str, Any], task: Any, task_vars: Mapping[str, Any]) -> None:
    """Record a module's result, if one of the collection's playbooks is running."""
    if not task_vars.get("__pve_records_results") or task.args.get("step") == "show_summary":
        return
    # In check mode, a task that hides its change from the recap still predicts it.
    is_temporary = task.changed_when == [False] and not task.check_mode
    report = Report(
        playbook=playbook_of(task),
        module=task.action,
        task=task_id(task),
        host=task.delegate_to or task_vars["inventory_hostname"],
        msg="" if task.no_log else str(result.get("msg", "")),
        is_for_all_hosts=bool(task.run_once),
        is_check_mode=bool(task.check_mode),
        is_changed=bool(result.get("changed")) and not is_temporary,
        is_ok=not result.get("failed") and bool(result.get("ok", True)),
        is_unreachable=bool(result.get("unreachable")),
        protection=result.get("protection"),
    )
    append(report)


def reports_since_summary(playbook: str, imported: Iterable[str]) -> list[Report]:
    """Return the reports of a playbook and of those that it imports, since its previous summary."""
    lines = reports_file().read_text(encoding="utf-8").splitlines() if reports_file().exists() else []
    reports: list[Report] = []
    for report in (Report(**json.loads(line)) for line in lines):
        if (report.playbook, report.module) == (playbook, SUMMARY):
            reports.clear()
        elif report.playbook in {playbook, *imported}:
            reports.append(report)
    return reports


def hosts_changed_by(patterns: list[str], task_vars: Mapping[str, Any]) -> list[str]:
    """Return the hosts on which a registered result whose name matches a pattern reports a change."""
    hosts = []
    for host in task_vars["ansible_play_hosts_all"] if patterns else []:
        variables = untemplated_variables(task_vars["hostvars"], host)
        results = [variables[name] for name in variables if any(fnmatch(name, each) for each in patterns)]
        if any(isinstance(result, dict) and result.get("changed") for result in results):
            hosts.append(host)
    return hosts


def messages(reports: list[Report]) -> list[str]:
    """Return each distinct message once. It follows the names of its hosts, unless they are evident."""
    tasks = {task: index for index, task in enumerate(dict.fromkeys(report.task for report in reports))}
    by_message: dict[str, list[Report]] = {}
    for report in sorted(reports, key=lambda report: (tasks[report.task], report.host)):
        by_message.setdefault(report.msg, []).append(report)
    texts = []
    for message, same in by_message.items():
        words = re.findall(r"[\w-]+", message)
        is_evident = any(report.is_for_all_hosts or report.host.partition(".")[0] in words for report in same)
        hosts = ", ".join(dict.fromkeys(report.host for report in same))
        texts.append(f"{hosts}: {message}" if message and not is_evident else message)
    return list(filter(None, texts))


def describe_changes(playbook: str, changes: list[Report], modules: list[str], known: list[str]) -> list[str]:
    """Return the known changes and those of the selected modules or, if there are none, all others."""
    if selected := known + messages([report for report in changes if report.module in modules]):
        return selected
    imported = dict.fromkeys(f"sddc.pve.{each.playbook}" for each in changes if each.playbook != playbook)
    own = messages([report for report in changes if report.playbook == playbook])
    return own + ([f"by {', '.join(imported)}"] if imported else [])


def describe_state(reports: list[Report], changes: list[Report], modules: list[str]) -> list[str]:
    """Return what the validation and the selected modules reported after the last change."""
    last_task = changes[-1].task if changes else None
    start = max((index + 1 for index, report in enumerate(reports) if report.task == last_task), default=0)
    latest = {(report.module, report.host): report for report in reports[start:] if not report.is_unreachable}
    validations = [report for report in latest.values() if report.module == VALIDATION]
    is_valid = all(report.is_ok for report in validations)
    others = [report for report in latest.values() if report.module in modules and not report.is_changed]
    return (messages(validations)[:1] if is_valid else []) + messages(others)


def join_row(texts: list[str]) -> str:
    """Join as many of the texts as fit into a row, and count the others."""
    shown = [textwrap.shorten(texts[0], 2 * ROW_LENGTH, placeholder=" ...")]
    for text in texts[1:]:
        if len("; ".join([*shown, text])) > ROW_LENGTH:
            return "; ".join([*shown, f"and {len(texts) - len(shown)} more"])
        shown.append(" ".join(text.split()))
    return "; ".join(shown)


def summarise(options: Mapping[str, Any], task: Any, task_vars: Mapping[str, Any]) -> dict[str, Any]:
    """Return the result of the step `show_summary`. The module pve_site documents the options."""
    playbook, modules, is_check_mode = playbook_of(task), options.get("modules", []), bool(task.check_mode)
    reports = reports_since_summary(playbook, options.get("imports", []))
    # A real run also calls modules in check mode, to find obstacles in advance.
    changes = [report for report in reports if report.is_changed and report.is_check_mode == is_check_mode]
    described = describe_changes(playbook, changes, modules, list(filter(None, options.get("changes", []))))
    if hosts := hosts_changed_by(options.get("results_from", []), task_vars):
        described.append(options.get("results_are") or f"files, packages or services of {', '.join(hosts)}")
    is_changed = bool(changes or described)
    planned = "\n".join(described)
    append(Report(playbook, SUMMARY, msg=planned, is_changed=is_changed, is_check_mode=is_check_mode))

    state = [options["state"]] if options.get("state") else describe_state(reports, changes, modules)
    latest = {report.host: report for report in reports if report.host}
    if silent := sorted(host for host, report in latest.items() if report.is_unreachable):
        state.insert(0, f"no response from {', '.join(silent)}")
    outcome, advice = "changes were made" if is_changed else "nothing was changed", options.get("next")
    remaining = task_vars["ansible_play_hosts"]
    failed = [host for host in task_vars["ansible_play_hosts_all"] if host not in remaining]
    if options.get("stopped"):
        outcome, advice = "the run stopped at a failure, and changed no further node", advice or RETRY
    elif failed:
        outcome, state, advice = f"the run did not finish on {', '.join(failed)}", [], RETRY
    elif is_check_mode and is_changed:
        outcome = "nothing was changed, but a real run would make changes"
        advice = options.get("next_after_check") or "Run the same command without --check."
    elif is_check_mode:
        outcome, advice = "nothing was changed, and check mode found nothing to change", None

    headline = f"Summary of sddc.pve.{playbook}: {outcome}."
    protection = next((report.protection for report in reversed(reports) if report.protection), {})
    if options.get("stopped") or options.get("is_partial") or failed:
        # The last forecast may be that of a change that was not finished.
        protection = {}
    steps = [protection.get("advice"), advice]
    rows: dict[str, list[Any]] = {
        "Unprotected:": protection.get("unprotected", []),
        "Planned:" if is_check_mode else "Changes:": described,
        "State:": state,
        "Next:": [" ".join(filter(None, reversed(steps) if is_check_mode else steps))],
    }
    width = len("Unprotected:" if rows["Unprotected:"] else "Changes:")
    lines = [f"  {label:{width}} {join_row(texts)}" for label, texts in rows.items() if any(texts)]
    return {"changed": False, "msg": headline, "shown": "\n".join([headline, *lines])}
