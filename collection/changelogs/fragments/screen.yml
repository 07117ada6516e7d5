---
minor_changes:
  - >-
    The playbooks show the message of a failure once, without the other fields of the result. ``-v`` or
    ``stdout_callback = ansible.builtin.default`` shows them; ``register`` and ``rescue`` always get them.
bugfixes:
  - The reason of a failed join is shown once, when its node is released.
  - Validation gives programs at least five seconds, so a busy node no longer fails checks with "could not check".
  - >-
    The commands that ``recover.yml`` prints for a cluster without quorum wait between ``pvecm expected`` and ``pvecm delnode``,
    which otherwise refused with "no quorum?".
