---
# The inventory keeps the old address until the change has finished, but an earlier run may have removed that address from the node.
- name: Remember the connection that the inventory specifies
  ansible.builtin.set_fact:
    __pve_old_host: "{{ ansible_host | default(inventory_hostname) }}"
    __pve_old_ssh_args: "{{ lookup('ansible.builtin.config', 'ssh_common_args', plugin_type='connection', plugin_name='ssh') }}"

- name: Try the address in the inventory
  sddc.pve.pve_cluster_info:
  register: __pve_info
  vars:
    __pve_skips_unreachable: true

- name: Use the new address if the node does not respond
  ansible.builtin.import_tasks: use_new_address.yml
  when: __pve_info.info is not defined
