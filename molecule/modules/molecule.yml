---
# Tests the README's four-module play on three fresh lab nodes: check mode, converge and idempotence. The result is verified with corosync's
# own tools. The playbooks that create and destroy the nodes come from the default scenario.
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
    create: ../default/create.yml
    prepare: ../default/prepare.yml
    converge: converge.yml
    verify: verify.yml
    destroy: ../default/destroy.yml
scenario:
  test_sequence:
    - create
    - check
    - prepare
    - converge
    - idempotence
    - verify
    - destroy
