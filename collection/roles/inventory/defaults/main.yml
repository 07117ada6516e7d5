---
cluster_name: sddc-cluster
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
