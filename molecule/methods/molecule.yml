---
# Tests site.yml with one join method on three fresh nodes: check mode changes nothing, converge, idempotence, the cluster is complete, and
# no credentials are left behind. PVE_JOIN_METHOD selects the method (default: `token`), and `cargo xtask test molecule-api` runs it with
# `api`. The playbooks that create and destroy the nodes come from the default scenario.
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
        - --extra-vars=@${MOLECULE_PROJECT_DIRECTORY}/molecule/methods/vars/method.yml
  playbooks:
    create: ../default/create.yml
    prepare: prepare.yml
    converge: ../default/converge.yml
    verify: verify.yml
    destroy: ../default/destroy.yml
scenario:
  test_sequence:
    - create
    - prepare
    - check
    - verify untouched.yml
    - converge
    - idempotence
    - verify
    - destroy
