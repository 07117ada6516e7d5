---
# Join tokens, on the first node of the group or on pve_token_member:
#   ansible-playbook -i hosts.ini sddc.pve.token                                    # list
#   ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=issue [-e pve_token_node=node4] [-e pve_token_ttl=3600]
#   ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=revoke -e pve_token_id=k3x9mqp2ab
#   ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=rotate -e pve_token_id=k3x9mqp2ab
#   ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=prune
# issue and rotate show the token once, on this terminal. The cluster keeps no copy of it; what keeps the output of
# plays (log_path, a controller with a web page) does.
- name: Find the nodes in the inventory
  ansible.builtin.import_playbook: nodes.yml

- name: Issue, list, revoke, prune or rotate join tokens
  hosts: "{{ pve_token_member | default(__pve_group ~ '[0]') }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  vars_files: vars/group.yml
  roles:
    - role: sddc.pve.inventory
  vars:
    __pve_action: "{{ pve_token | default('list') }}"
  tasks:
    - name: Check the requested action
      ansible.builtin.assert:
        that:
          - __pve_action in ['list', 'issue', 'revoke', 'rotate', 'prune']
          - __pve_action not in ['revoke', 'rotate'] or pve_token_id is defined
        fail_msg: pve_token is one of list, issue, revoke, rotate and prune; revoke and rotate need pve_token_id
        quiet: true

    - name: Issue a token
      when: __pve_action in ['issue', 'rotate']
      block:
        - name: Ask the member for a token
          sddc.pve.pve_join_credential:
            cluster_name: "{{ cluster_name }}"
            type: token
            node: "{{ pve_token_node | default(omit) }}"
            ttl: "{{ pve_token_ttl | default(omit) }}"
            replaces: "{{ [pve_token_id] if __pve_action == 'rotate' else [] }}"
          register: __pve_token
          # The result holds the token.
          no_log: true
      rescue:
        - name: Report why there is no token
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

    - name: Show the tokens of the cluster
      ansible.builtin.debug:
        msg: "{{ __pve_tokens.tokens }}"

    - name: Show the new token, this once
      ansible.builtin.debug:
        msg:
          - "{{ __pve_token.msg }}"
          - "{{ __pve_token.join_string }}"
      when: __pve_token.join_string is defined
