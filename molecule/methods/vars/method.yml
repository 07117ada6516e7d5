---
pve_join_method: "{{ lookup('ansible.builtin.env', 'PVE_JOIN_METHOD', default='token') }}"
# The root password that the image sets on every lab node. Methods that need no password ignore it.
pve_join_password: Secret123!
