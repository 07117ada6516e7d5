---
# Manages join tokens. Runs on pve_token_member, or by default on the first node in the group.
#   ansible-playbook -i hosts.ini sddc.pve.token                                    # list
#   ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=issue [-e pve_token_node=node4] [-e pve_token_ttl=3600]
#   ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=revoke -e pve_token_id=k3x9mqp2ab
#   ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=rotate -e pve_token_id=k3x9mqp2ab
#   ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=prune
# issue and rotate print the token once. The cluster keeps no copy, but anything that records playbook output does, such as log_path or a
# controller with a web interface. If Ansible masks a part of the token, the token is also written to ~/sddc-join-ID.token.
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml
  vars:
    __pve_playbook: token

- name: Issue, list, revoke, prune or rotate join tokens
  hosts: "{{ pve_token_member | default(__pve_group ~ '[0]') }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.inventory
  vars:
    __pve_action: "{{ pve_token | default('list') }}"
    # Unless cluster_name is set, the member uses the name of its own cluster.
    __pve_new_cluster_name: "{{ omit }}"
  tasks:
    - name: Check the requested action
      ansible.builtin.assert:
        that:
          - __pve_action in ['list', 'issue', 'revoke', 'rotate', 'prune']
          - __pve_action not in ['revoke', 'rotate'] or pve_token_id is defined
        fail_msg: pve_token must be list, issue, revoke, rotate or prune (revoke and rotate also require pve_token_id)
        quiet: true

    - name: Issue a token
      when: __pve_action in ['issue', 'rotate']
      block:
        - name: Request a token from the member
          sddc.pve.pve_join_credential:
            cluster_name: "{{ cluster_name }}"
            type: token
            node: "{{ pve_token_node | default(omit) }}"
            ttl: "{{ pve_token_ttl | default(omit) }}"
            replaces: "{{ [pve_token_id] if __pve_action == 'rotate' else [] }}"
          register: __pve_token
          # The result contains the token.
          no_log: true
      rescue:
        - name: Report why no token was issued
          ansible.builtin.fail:
            msg: "{{ ansible_failed_result.msg }}"

    - name: Revoke or prune tokens
      sddc.pve.pve_join_credential:
        cluster_name: "{{ cluster_name }}"
        type: token
        state: "{{ 'pruned' if __pve_action == 'prune' else 'absent' }}"
        id: "{{ pve_token_id | default(omit) }}"
      when: __pve_action in ['revoke', 'prune']

    - name: List the tokens
      sddc.pve.pve_join_credential_info:
      register: __pve_tokens

    - name: Show the cluster's tokens
      ansible.builtin.debug:
        msg: "{{ __pve_tokens.tokens }}"

    - name: Show the new token (displayed only once)
      ansible.builtin.debug:
        msg:
          - "{{ __pve_token.msg }}"
          - "{{ lookup('sddc.pve.copyable', __pve_token.token, file='sddc-join-' ~ __pve_token.id ~ '.token') }}"
      when: __pve_token.token is defined

    - name: Summarise the run
      sddc.pve.pve_site:
        step: show_summary
        summary:
          modules: [sddc.pve.pve_join_credential]
          # The task that issues a token hides its result.
          changes: ["{{ __pve_token.msg | default('') }}"]
      run_once: true
      when: __pve_action != 'list'
