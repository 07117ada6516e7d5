---
# One site by two collections: sddc.pve forms the cluster and makes a login, with which community.proxmox adds a storage, to which
# sddc.pve backs up all guests. The controller needs community.proxmox 2, and Python's proxmoxer 2.3 and requests.
# In a site of your own, put the variables pve_… into the inventory, so that access.yml and datacenter.yml know them too.
- name: Form the cluster
  ansible.builtin.import_playbook: sddc.pve.site

- name: Make a login for community.proxmox
  ansible.builtin.import_playbook: sddc.pve.access
  vars:
    pve_access_logins:
      - name: ansible
        purposes: [read, storages]

- name: Use the cluster's API
  hosts: localhost
  gather_facts: false
  vars:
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
    # A disk of each node. For NFS, write: type: nfs, nfs_options: {server: 10.10.1.5, export: /srv/backup}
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
