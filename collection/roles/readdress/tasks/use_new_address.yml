---
# The alias makes SSH verify the host key that it knows for the old address.
- name: Connect to the new address from now on
  ansible.builtin.set_fact:
    ansible_host: "{{ pve_new_address.split('/') | first | trim }}"
    ansible_ssh_common_args: "{{ __pve_old_ssh_args }} -o HostKeyAlias={{ __pve_known_as | quote }}"
