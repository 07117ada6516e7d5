---
# Whether problems stop the run. They do not if the shutdown is forced, or if it is only being prepared.
__pve_shutdown_is_checked: "{{ not (pve_shutdown_force | bool or pve_shutdown_prepare | bool) }}"
