# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Adds the differences between the cluster and the inventory to the summary of `deploy`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ansible_collections.sddc.pve.plugins.plugin_utils import _summary

if TYPE_CHECKING:
    from collections.abc import Mapping


def predicted_changes(reports: list[_summary.Report]) -> list[str]:
    """Return what each playbook would change, as its own summary has it but without omissions."""
    lines: list[str] = []
    changes = [report for report in reports if report.is_changed and report.is_check_mode]
    for playbook in dict.fromkeys(report.playbook for report in changes):
        own = [report for report in changes if report.playbook == playbook]
        summaries = [report.msg for report in own if report.module == _summary.SUMMARY]
        texts = "\n".join(summaries or _summary.messages(own)).splitlines()
        lines.extend(f"sddc.pve.{playbook}: {text}" for text in texts or ["see its output above"])
    return lines


def summarise(options: Mapping[str, Any], task: Any, task_vars: Mapping[str, Any]) -> dict[str, Any]:
    """Return the result of the step `show_summary` for a summary with `differences`."""
    reports = _summary.reports_since_summary(_summary.playbook_of(task), options.get("imports", []))
    result = _summary.summarise(options, task, task_vars)
    differences, fails = list(options["differences"]), options.get("fails_on_drift")
    if fails:
        differences = [*predicted_changes(reports), *filter(None, options.get("changes", [])), *differences]
        if _summary.hosts_changed_by(options.get("results_from", []), task_vars):
            differences.append(options["results_are"])
    if not differences:
        return result
    heading = (
        "Differences from the inventory:" if fails else "Differences that this playbook does not change:"
    )
    result["shown"] = "\n".join([result["shown"], heading, *(f"  - {line}" for line in differences)])
    if fails:
        result.update(failed=True, msg="the cluster differs from the inventory: see the list above")
    return result
