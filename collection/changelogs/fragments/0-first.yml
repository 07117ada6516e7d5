---
release_summary: >-
  The first release. CHANGELOG.md lists its features; these are the changes since earlier builds.
