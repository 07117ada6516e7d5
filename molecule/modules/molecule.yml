---
# The README's play of the four modules on three fresh nodes of the lab: check mode, converge, idempotence; verified with
# corosync's own tools. What makes and unmakes nodes is the default scenario's.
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
        - --extra-vars=root_password=Secret123!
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
