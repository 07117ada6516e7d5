---
- name: Join a node with a credential that a member issues for it
  when: __pve_name == __pve_joiner
  vars:
    __pve_way: "{{ __pve_credential_ways[pve_join_method] }}"
    # There is no member yet that could issue anything.
    __pve_is_predicted: "{{ ansible_check_mode and __pve_is_creating }}"
  block:
    - name: Read what the member's API and sshd show
      sddc.pve.pve_cluster_info:
      delegate_to: "{{ __pve_primary_host }}"
      register: __pve_peer
      when: "'peer' in __pve_way.join"

    - name: Ask the joining node for a key of its own
      sddc.pve.pve_cluster_join:
        cluster_name: "{{ cluster_name }}"
        audit: "{{ pve_audit }}"
        state: requested
      register: __pve_request

    - name: Issue a credential for the node, sealed to its key
      sddc.pve.pve_join_credential:
        cluster_name: "{{ cluster_name }}"
        audit: "{{ pve_audit }}"
        type: "{{ __pve_way.type }}"
        node: "{{ __pve_name }}"
        public_key: "{{ __pve_request.join_request.public_key }}"
        from: "{{ __pve_way.get('from', omit) }}"
        ttl: "{{ __pve_way.get('ttl', omit) }}"
      delegate_to: "{{ __pve_primary_host }}"
      register: __pve_credential
      when:
        - __pve_way.is_issued | default(true)
        - not __pve_is_predicted

    - name: Join the cluster
      sddc.pve.pve_cluster_join:
        cluster_name: "{{ cluster_name }}"
        audit: "{{ pve_audit }}"
        method: "{{ __pve_way.join.method }}"
        links: "{{ __pve_self.links }}"
        nodeid: "{{ __pve_self.nodeid | default(omit) }}"
        votes: "{{ __pve_self.votes | default(omit) }}"
        peer: "{{ __pve_way.join.get('peer', omit) }}"
        fingerprint: "{{ __pve_way.join.get('fingerprint', omit) }}"
        host_keys: "{{ __pve_way.join.get('host_keys', omit) }}"
        ssh_user: "{{ __pve_way.join.get('ssh_user', omit) }}"
        ssh_key: "{{ __pve_way.join.get('ssh_key', omit) }}"
        credential: "{{ __pve_credential.credential | default(omit) }}"
        timeout: "{{ pve_join_timeout }}"
      # The dedicated user's key would be tried on the member, which is none yet.
      when: __pve_way.is_issued | default(true) or not __pve_is_predicted
  rescue:
    - name: Undo the failed join
      ansible.builtin.include_tasks: withdraw.yml
  always:
    - name: Revoke the credential
      sddc.pve.pve_join_credential:
        cluster_name: "{{ cluster_name }}"
        audit: "{{ pve_audit }}"
        type: "{{ __pve_way.type }}"
        state: absent
        id: "{{ __pve_credential.id }}"
      delegate_to: "{{ __pve_primary_host }}"
      register: __pve_revoked
      when:
        - __pve_way.is_revoked | default(true)
        - __pve_credential.id is defined
      # The node that joined has removed a token or key already; one that did not join must not keep it. Without quorum nothing
      # can be revoked, and it ends by itself. A password of root that is not put back is a failure.
      failed_when:
        - __pve_revoked.failed | default(false)
        - __pve_way.type == 'temporary_password'
