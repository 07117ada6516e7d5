---
minor_changes:
  - site.yml, roles cluster and node_prepare - fewer and larger tasks, with other names. A wrong variable is reported once, with its hosts.
  - site.yml - creates a cluster three seconds sooner, and needs four steps for one that lacks nothing.
