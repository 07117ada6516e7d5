---
argument_specs:
  main:
    short_description: Manage high availability for guests of a Proxmox VE cluster
    description:
      - Checks all nodes first, and refuses before anything changes where high availability would not work, with M(sddc.pve.pve_ha).
      - Then configures the resources, rules and shutdown policy that are named, and waits until the manager has picked them up.
      - What is not named stays as it is. With nothing named, only checks whether high availability would work.
    options:
      pve_ha_resources:
        type: list
        elements: raw
        default: []
        description:
          - Guests, each by its name as in V(vm:100) or V(ct:101), or as a mapping of C(name) and any of C(state), C(max_restart),
            C(max_relocate), C(failback) and C(comment), see M(sddc.pve.pve_ha).
          - C(state=absent) removes a guest from high availability. It keeps running.
      pve_ha_rules:
        type: list
        elements: dict
        default: []
        description: >-
          Rules where resources run, each with C(name), C(resources) and either C(nodes) (V(node1:2) has priority 2) and C(strict), or
          C(affinity) (V(positive), V(negative)). With C(nodes), C(affinity=negative) makes them the nodes to avoid.
          Any may have a C(comment), or C(state=absent).
      pve_ha_shutdown_policy:
        type: str
        choices: [freeze, failover, conditional, migrate]
        description: What happens to the resources of a node that is shut down or rebooted. Default is what the cluster has.
      pve_ha_ignore:
        type: list
        elements: str
        choices: [ha-nodes, ha-votes, ha-links, ha-networks, ha-timeouts, ha-services, ha-rules, ha-guests, ha-memory, ha-mail]
        default: []
        description: Checks that may fail, by id.
      pve_ha_timeout:
        type: int
        default: 300
        description: Seconds that all changes together may take.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
