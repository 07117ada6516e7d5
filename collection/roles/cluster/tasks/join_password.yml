---
- name: Join a node with the root password of a member
  when: __pve_name == __pve_joiner
  block:
    - name: Read the fingerprint that the member's API shows
      sddc.pve.pve_cluster_info:
      delegate_to: "{{ __pve_primary_host }}"
      register: __pve_peer

    - name: Join the cluster
      sddc.pve.pve_cluster_join:
        cluster_name: "{{ cluster_name }}"
        audit: "{{ pve_audit }}"
        method: "{{ pve_join_method }}"
        links: "{{ __pve_self.links }}"
        nodeid: "{{ __pve_self.nodeid | default(omit) }}"
        votes: "{{ __pve_self.votes | default(omit) }}"
        peer: "{{ __pve_peer_address }}"
        fingerprint: "{{ __pve_peer_fingerprint }}"
        password: "{{ pve_join_password }}"
        timeout: "{{ pve_join_timeout }}"
      no_log: true
      # In check mode there is no member yet that could be asked.
      when: not (ansible_check_mode and __pve_is_creating)
  rescue:
    - name: Undo the failed join
      ansible.builtin.include_tasks: withdraw.yml
