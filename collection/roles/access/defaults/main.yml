---
pve_access_logins:
  - name: ansible
pve_access_rotate: []
pve_access_revoke: []
pve_access_directory: ~/.config/sddc-pve
pve_access_vault_password: ""
pve_audit: required
