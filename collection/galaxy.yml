---
namespace: sddc
name: pve
version: 1.1.0
readme: README.md
authors:
  - The sddc.pve contributors
description: Turns bare machines into a healthy Proxmox VE cluster with Ceph, high availability and monitoring, and keeps it so.
# Galaxy demands an address. This one is reserved for examples: whoever publishes the collection sets it.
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
