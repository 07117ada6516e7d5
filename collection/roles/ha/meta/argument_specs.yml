---
argument_specs:
  main:
    short_description: Manage high availability for the guests of a Proxmox VE cluster
    description:
      - Checks all nodes first with M(sddc.pve.pve_ha). If high availability (HA) would not work, the role stops before changing anything.
      - Then configures the specified resources, rules and shutdown policy, and waits until the HA manager has picked them up.
      - Anything that you do not specify is left unchanged. If you specify nothing, the role only checks whether HA would work.
    options:
      pve_ha_resources:
        type: list
        elements: raw
        default: []
        description:
          - The guests that HA manages. Each entry is either a name such as V(vm:100) or V(ct:101), or a mapping with C(name) and optionally
            C(state), C(max_restart), C(max_relocate), C(failback) and C(comment). See M(sddc.pve.pve_ha).
          - C(state=absent) removes a guest from HA. The guest keeps running.
      pve_ha_rules:
        type: list
        elements: dict
        default: []
        description: >-
          Rules that control where resources run. Each rule has a C(name), C(resources), and either C(nodes) (V(node1:2) means priority 2)
          and C(strict), or C(affinity) (V(positive), V(negative)). If C(nodes) is combined with C(affinity=negative), the resources avoid
          those nodes. Any rule can also have a C(comment) or C(state=absent).
      pve_ha_shutdown_policy:
        type: str
        choices: [freeze, failover, conditional, migrate]
        description: What happens to a node's resources when it is shut down or rebooted. By default the cluster's current policy is kept.
      pve_ha_replicate:
        type: bool
        default: false
        description: >-
          Whether each HA guest on local ZFS gets a replication job to every node on which HA may start it. The first copy finishes before HA
          takes over the guest. Existing jobs are kept as they are.
      pve_ha_replication_schedule:
        type: str
        default: "*/15"
        description: The schedule of new replication jobs, as a calendar event. V(*/5) means every five minutes.
      pve_ha_replication_rate:
        type: int
        description: The rate limit of new replication jobs, in megabytes per second. By default there is none.
      pve_ha_ignore:
        type: list
        elements: str
        choices: [ha-nodes, ha-votes, ha-links, ha-networks, ha-timeouts, ha-services, ha-rules, ha-guests, ha-memory, ha-mail]
        default: []
        description: IDs of the checks that are allowed to fail.
      pve_ha_timeout:
        type: int
        default: 300
        description: Timeout in seconds for applying all changes, and the longest time for which a first copy may make no progress.
      pve_audit: {declared_in: cluster}
