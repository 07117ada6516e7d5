---
minor_changes:
  - >-
    The playbooks show the message of a failure once, without the other fields of the result. ``-v`` or
    ``stdout_callback = ansible.builtin.default`` shows them; ``register`` and ``rescue`` always get them.
