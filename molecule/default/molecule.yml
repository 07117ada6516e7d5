---
# Tests site.yml on three fresh lab nodes: check mode, converge and idempotence. The result is verified with corosync's own tools, and again
# with injected faults that the verification must detect. `molecule test` recreates the lab nodes.
prerun: false
dependency:
  enabled: false
ansible:
  env:
    ANSIBLE_CONFIG: ${MOLECULE_PROJECT_DIRECTORY}/ansible.cfg
    ANSIBLE_COLLECTIONS_PATH: ${MOLECULE_PROJECT_DIRECTORY}/target/collections
  executor:
    args:
      ansible_playbook:
        - --inventory=${MOLECULE_PROJECT_DIRECTORY}/target/lab${SDDC_PVE_LAB}/inventory.ini
  playbooks:
    create: create.yml
    prepare: prepare.yml
    converge: converge.yml
    verify: verify.yml
    side_effect: side_effect.yml
    destroy: destroy.yml
scenario:
  test_sequence:
    - create
    - prepare
    - check
    - converge
    - idempotence
    - verify
    - side_effect
    - verify
    - destroy
