#!/usr/bin/python
# SPDX-License-Identifier: GPL-3.0-or-later
"""A Python equivalent of pve_cluster_plan_info for benchmarks: it takes the same arguments and returns a plan of equal size."""

from __future__ import annotations

import time

from ansible.module_utils.basic import AnsibleModule


def main() -> None:
    """Refuse every node for lack of facts, as pve_cluster_plan_info does."""
    start_time = time.monotonic()
    module = AnsibleModule(
        argument_spec={
            "cluster_name": {"type": "str", "required": True},
            "nodes": {
                "type": "list",
                "elements": "dict",
                "required": True,
                "options": {
                    "name": {"type": "str", "required": True},
                    "address": {"type": "str"},
                    "info": {"type": "dict"},
                },
            },
            "fail_on_refuse": {"type": "bool", "default": True},
        },
        supports_check_mode=True,
    )
    plan = {
        node["name"]: {"action": "refuse", "reason": "no facts are available: check the node and run again"}
        for node in module.params["nodes"]
    }
    report = [f"{name}: {step['action']}: {step['reason']}" for name, step in plan.items()]
    module.exit_json(
        changed=False,
        msg=f"cluster {module.params['cluster_name']!r}: nothing can be done",
        plan=plan,
        report=report,
        primary=None,
        elapsed=time.monotonic() - start_time,
    )


if __name__ == "__main__":
    main()
