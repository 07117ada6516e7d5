---
minor_changes:
  - role monitoring - a cause is reported once, in words and with what helps, and what follows from it is left out. A healthy cluster
    is silent, also with Ceph, while it is updated and while a node is in maintenance. ``pve_validate_ignore`` accepts warnings by id.
  - role monitoring - mail servers at ports 465 and 587, with and without a login, and Slack, Discord, Microsoft Teams and Telegram by their URL.
  - role monitoring - a program that uses a port of the exporter, Prometheus or Alertmanager is named before anything changes, and the run ends
    when each node is watched by this set-up's own rules.
