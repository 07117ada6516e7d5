---
# Requirements for an execution environment: the system's SSH client, and no Python packages.
version: 1
dependencies:
  system: meta/ee-bindep.txt
