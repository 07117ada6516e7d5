---
cluster_name: sddc-cluster
pve_group: proxmox_nodes
# Names that somebody has given for nodes, which read.yml looks for.
__pve_asked: []
__pve_asked_may_be_gone: false
__pve_asked_are_members: false
# Whether the play goes on with hosts that can't be reached.
__pve_may_be_off: false
# The host that reads the inventory if no node answers.
__pve_stand_in: ""
