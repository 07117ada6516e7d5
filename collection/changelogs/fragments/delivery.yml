---
bugfixes:
  - action plugin - a kept binary that was truncated or overwritten is sent again instead of being run.
