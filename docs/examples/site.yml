---
# Manages one site with two collections. sddc.pve forms the cluster and creates an API token, community.proxmox uses the token to add a
# storage, and sddc.pve schedules backups of all guests to that storage.
# The controller needs community.proxmox 2 and the Python packages proxmoxer 2.3 and requests.
# For your own site, put the pve_… variables in the inventory, so that access.yml and datacenter.yml see them too.
- name: Form the cluster
  ansible.builtin.import_playbook: sddc.pve.site

- name: Create an API token for community.proxmox
  ansible.builtin.import_playbook: sddc.pve.access
  vars:
    pve_access_logins:
      - name: ansible
        purposes: [read, storages]

- name: Use the cluster's API
  hosts: localhost
  gather_facts: false
  vars:
    ansible_become: false
    first: "{{ hostvars[groups.proxmox_nodes | first] }}"
    files: "~/.config/sddc-pve/{{ first.cluster_name | default('sddc-cluster') }}"
  module_defaults:
    group/community.proxmox.proxmox:
      api_host: "{{ first.ansible_host | default(first.inventory_hostname) }}"
      api_user: ansible@pve
      api_token_id: api
      api_token_secret: "{{ lookup('ansible.builtin.file', files ~ '/ansible.token') }}"
      validate_certs: true
      ca_path: "{{ files }}/authority.pem"
  tasks:
    # A local directory on each node. For NFS, use: type: nfs, nfs_options: {server: 10.10.1.5, export: /srv/backup}
    - name: Add a storage for backups
      community.proxmox.proxmox_storage:
        name: backup
        type: dir
        content: [backup]
        dir_options:
          path: /mnt/backup

    - name: List the guests
      community.proxmox.proxmox_vm_info:
      register: guests

    - name: Show the guests
      ansible.builtin.debug:
        msg: "guests: {{ guests.proxmox_vms | map(attribute='id') | sort | join(', ') }}"

- name: Back up all guests each night
  ansible.builtin.import_playbook: sddc.pve.datacenter
  vars:
    pve_backup_storage: backup
    pve_backup_keep: keep-daily=7,keep-weekly=4
