---
bugfixes:
  - node_prepare, site.yml, pve_node_prepare - sddc-pve-firewall.service starts where Proxmox VE has selected the legacy iptables, as it
    does by default. It waited there forever for a lock that it held itself.
  - node_prepare, site.yml, pve_node_prepare - whoever reached a node before reaches it afterwards. Where other rules of the node would drop
    the controller, the TCP ports are open to it. Ports that an earlier release opened to everybody stay open where other rules would drop
    somebody, unless pve-firewall filters the node.
  - node_prepare, site.yml - where new rules of the firewall take the place of others, the node goes back to those unless the controller
    gets in by a new connection within two minutes.
minor_changes:
  - pve_node_prepare - the option ``trial`` and the result ``on_trial``.
