---
pve_access_directory: "{{ inventory_dir }}/tokens"
pve_access_logins:
  - name: ansible
    purposes: [read, storages]
  - name: opentofu
    purposes: [guests]

pve_migration_network: 10.10.2.0/24
pve_backup_storage: backup

pve_ha_resources:
  - name: ct:100
    max_restart: 2
pve_ha_rules:
  - name: near-the-disks
    resources: ["ct:100"]
    nodes: ["pve1:2", pve2]

pve_networks:
  - name: vmbr2
    ports: []
    mtu: 9000
