---
# The mail server may be configured for the nodes or only for the monitoring hosts.
__pve_monitor: "{{ hostvars[groups.monitoring | default([inventory_hostname], true) | first] }}"
__pve_mail: >-
  {{ {'mail': pve_notification_mail,
  'smarthost': pve_monitoring_smarthost | default(__pve_monitor.pve_monitoring_smarthost) | default(''),
  'sender': pve_monitoring_sender | default(__pve_monitor.pve_monitoring_sender) | default(''),
  'login': pve_monitoring_login | default(__pve_monitor.pve_monitoring_login) | default(''),
  'password': pve_monitoring_password | default(__pve_monitor.pve_monitoring_password) | default('')} | sddc.pve.mail_route }}
# Each module accepts only the IDs of its own checks.
__pve_datacenter_ignored: "{{ query('sddc.pve.ignored', 'datacenter', pve_datacenter_ignore) }}"
__pve_settings_ignored: "{{ __pve_datacenter_ignored | reject('match', 'address-') | list }}"
__pve_address_holders: "{{ (ansible_play_hosts | sddc.pve.collect(hostvars, '__pve_address.holder')).values() | unique | list }}"
