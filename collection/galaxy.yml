---
namespace: sddc
name: pve
version: 1.4.0
readme: README.md
authors:
  - The sddc.pve contributors
description: Builds and maintains Proxmox VE clusters, from bare metal to Ceph, high availability and monitoring.
# Galaxy requires a repository URL. Replace this placeholder before publishing the collection.
repository: https://example.org/sddc/pve
license:
  - GPL-3.0-or-later
tags:
  - proxmox
  - pve
  - cluster
  - corosync
  - virtualization
  - infrastructure
dependencies: {}
build_ignore:
  - .ansible
  - .ruff_cache
  - .pytest_cache
  - .mypy_cache
  - "*.tar.gz"
  - tests
