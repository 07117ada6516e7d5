---
# The manual as a website. Build it with `cargo xtask website`, which also provides the diagram renderer.
site_name: sddc.pve
site_description: Form, check and maintain Proxmox VE clusters with Ansible
site_dir: target/website
strict: true
hooks: [xtask/website/hooks.py]
watch: [README.md, ARCHITECTURE.md, BENCHMARKS.md, CHANGELOG.md]

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  # The theme's fonts would be loaded from the network.
  font: false
  features: [content.code.copy, navigation.footer, navigation.sections, navigation.tabs]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}

plugins: [search, offline]
extra_css: [assets/manual.css]
extra:
  generator: false
  polyfills: [assets/iframe-worker.js]

markdown_extensions:
  - tables
  - toc: {permalink: true, toc_depth: 3}
  - pymdownx.highlight
  - pymdownx.superfences

nav:
  - Getting started:
      - Overview: README.md
      - Quick start: quick-start.md
      - Tutorial: tutorial.md
      - Write the inventory: inventory.md
      - Which playbook to run: playbooks.md
      - Apply the whole inventory: deploy.md
      - production-checklist.md
  - Jobs:
      - Common jobs:
          - add-node.md
          - replace-server.md
          - retire-node.md
          - replace-disk.md
          - find-drift.md
          - dead-node.md
      - Install:
          - On bare metal: install-on-bare-metal.md
          - On Debian: install-on-debian.md
          - Bonds, VLANs and bridges: networks.md
      - Set up:
          - form-cluster.md
          - Quorum device: quorum-device.md
          - Ceph: ceph.md
          - zfs.md
          - High availability: high-availability.md
          - Monitoring: monitoring.md
          - API tokens: api-tokens.md
          - Mail and guest backups: datacenter.md
      - Change:
          - join-with-guests.md
          - remove-nodes.md
          - corosync-links.md
          - change-address-or-name.md
      - Maintain:
          - check-cluster.md
          - maintenance.md
          - update.md
          - Upgrade Proxmox VE or Ceph: upgrade.md
          - backup.md
          - shutdown.md
      - Repair:
          - troubleshooting.md
          - reinstate.md
          - Restore the configuration: restore.md
          - leaked-secrets.md
          - bug-reports.md
      - Automate:
          - awx.md
          - modules.md
          - join-tokens.md
          - lab.md
  - Explanations:
      - The cluster:
          - What a failure would do: survival.md
          - join-methods.md
          - crash-safety.md
      - What you can rely on:
          - tested.md
          - compatibility.md
          - benchmarks.md
      - For contributors:
          - contributing/development.md
          - Architecture: architecture.md
          - contributing/decisions.md
          - contributing/simulator.md
  - Reference:
      - variables.md
      - checks.md
      - alerts.md
      - module-reference.md
      - controller.md
      - Ports, files and secrets: security.md
      - versions.md
      - limits.md
      - What the lab emulates: lab-calls.md
      - contributing/stored-formats.md
      - changelog.md
      # hooks.py lists the pages of this section.
      - Modules: []
