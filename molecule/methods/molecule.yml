---
# site.yml with one join method, on three fresh nodes: check mode that touches nothing, converge, idempotence, a whole
# cluster, and nothing left of any credential. PVE_JOIN_METHOD names the method (`token` unless it is set;
# `cargo xtask test molecule-api` plays `api`); what makes and unmakes nodes is the default scenario's.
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
