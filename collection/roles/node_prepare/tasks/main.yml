---
- name: Inspect the nodes
  ansible.builtin.import_tasks: look.yml

- name: Set up what the nodes lack
  ansible.builtin.import_tasks: supply.yml
