---
minor_changes:
  - action plugin - ssh notices a dead connection and reconnects.
