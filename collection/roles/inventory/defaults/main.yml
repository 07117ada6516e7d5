---
# The name that name.yml or the plan of the cluster role has determined, or otherwise the name for a new cluster. A task that must not
# assume a name overrides __pve_new_cluster_name.
cluster_name: "{{ __pve_cluster_name | default(__pve_plan.cluster_name) | default(__pve_new_cluster_name) }}"
__pve_new_cluster_name: "{{ __pve_default_cluster_name }}"
__pve_default_cluster_name: sddc-cluster
pve_group: proxmox_nodes
# Node names specified by the user, which read.yml resolves.
__pve_requested_names: []
__pve_requested_may_be_gone: false
__pve_requested_must_be_members: false
# Whether a member that is not in the inventory stops the play. Otherwise it causes a warning.
__pve_must_be_complete: false
# Whether the play continues if some hosts are unreachable.
__pve_may_be_offline: false
# The host that processes the inventory if no node is reachable.
__pve_fallback_host: ""
# Whether read.yml looks for the name of an existing cluster.
__pve_finds_cluster_name: true
# Whether the play changes nothing, and itself reports nodes that are in different clusters.
__pve_reports_other_clusters: false
