---
# The mail server may be named for the nodes, or only for the monitoring hosts.
__pve_monitor: "{{ hostvars[groups.monitoring | default([inventory_hostname], true) | first] }}"
__pve_mail: >-
  {{ {'mail': pve_notification_mail,
  'smarthost': pve_monitoring_smarthost | default(__pve_monitor.pve_monitoring_smarthost) | default(''),
  'sender': pve_monitoring_sender | default(__pve_monitor.pve_monitoring_sender) | default(''),
  'login': pve_monitoring_login | default(__pve_monitor.pve_monitoring_login) | default(''),
  'password': pve_monitoring_password | default(__pve_monitor.pve_monitoring_password) | default('')} | sddc.pve.mail_route }}
