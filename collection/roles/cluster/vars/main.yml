---
# What the roles that are about to work take, by their own tables.
__pve_variables: >-
  {%- set variables = {} -%}
  {%- for role in ['cluster'] + (['node_prepare'] if __pve_is_preparing else []) -%}
  {%-   set specs = lookup('ansible.builtin.file', role_path ~ '/../' ~ role ~ '/meta/argument_specs.yml') | from_yaml -%}
  {%-   set _ = variables.update(specs.argument_specs.main.options) -%}
  {%- endfor -%}
  {{ variables }}

# The host of the member that admits those who join.
__pve_primary_host: "{{ __pve_host_of[__pve_plan.primary] | default(__pve_plan.primary) }}"
# The plan foretells the votes of each step: the creation and every wave of new nodes.
__pve_is_creating: "{{ 'create' in __pve_plan.forecast | map(attribute='action') }}"
__pve_is_forming: "{{ (__pve_plan.forecast + __pve_plan.joins) | length > 0 }}"

# Where controllers meet that form a cluster of the same nodes, and how long a claim lasts of one that has died.
__pve_claimed_host: >-
  {{ __pve_host_of[__pve_host_of | dict2items | selectattr('value', 'in', ansible_play_hosts) | map(attribute='key')
  | sort | first] }}
__pve_claim_lifetime: "{{ 60 + 2 * ansible_play_hosts | length }}"

# Hosts with a creation or join that has not ended: it goes on, or its process was killed.
__pve_unsettled: >-
  {%- set unsettled = [] -%}
  {%- for host in ansible_play_hosts -%}
  {%-   set operation = hostvars[host].__pve_info.info.operation | default({}, true) -%}
  {%-   if operation.kind | default('') == 'join'
          or operation.kind | default('') == 'create' and hostvars[host].__pve_info.info.state == 'member' -%}
  {%-     set _ = unsettled.append(host) -%}
  {%-   endif -%}
  {%- endfor -%}
  {{ unsettled }}
# Nodes that were to join and have left the play since: their own failures keep a node in it.
__pve_lost: "{{ __pve_plan.joins | reject('in', ansible_play_hosts | map('extract', __pve_name_of)) | list }}"

# This node as the plan has it: with links that are chosen by network.
__pve_self: "{{ __pve_plan.nodes | selectattr('name', 'equalto', __pve_name) | first }}"

# The nodes of a wave that made a key, the first of which has them admitted, and what comes of it.
__pve_newcomers: >-
  {%- set newcomers = [] -%}
  {%- for node in __pve_plan.nodes if node.name in __pve_wave -%}
  {%-   set request = hostvars[__pve_host_of[node.name]].__pve_request.join_request | default({}) -%}
  {%-   if request -%}
  {%-     set admitted = node | dict2items | rejectattr('key', 'equalto', 'version') | items2dict -%}
  {%-     set _ = newcomers.append(admitted | combine({'public_key': request.public_key})) -%}
  {%-   endif -%}
  {%- endfor -%}
  {{ newcomers }}
__pve_admission_of_wave: >-
  {{ hostvars[__pve_host_of[__pve_newcomers[0].name]].__pve_admission | default({}) if __pve_newcomers else {} }}
__pve_material: "{{ __pve_admission_of_wave.join_material | default({}) }}"
__pve_admission_failure: >-
  {{ __pve_admission_of_wave.msg if __pve_admission_of_wave.failed | default(false) else '' }}
# Whoever was refused before anything was done has listed nobody: a node that is listed all the same is another controller's.
__pve_is_admission_ours: "{{ not __pve_admission_failure or __pve_admission_of_wave.operation is defined }}"

# The task file of each join method: every other one takes a credential that a member issues.
__pve_join_tasks: {brokered: brokered, api: password, expect: password}

# What differs between the join methods with a credential: what the member is asked for, and what the joining node is told beside
# it. A credential lasts as long as the join may take, and the undoing of one over ssh: it ends itself should nobody come to end it.
__pve_credential_ways:
  ticket:
    type: ticket
    # Nothing can end it earlier than Proxmox VE does.
    is_revoked: false
    join:
      method: ticket
      peer: "{{ __pve_peer_address }}"
      fingerprint: "{{ __pve_peer_fingerprint }}"
  token:
    type: token
    ttl: "{{ pve_join_token_ttl }}"
    join:
      method: token
  ssh:
    type: ssh_key
    # The dedicated user has its own key.
    is_issued: "{{ pve_join_ssh_user == 'root' }}"
    # Whichever of its addresses the node speaks from.
    from: "{{ [__pve_self.address] + __pve_self.links | map(attribute='address') | list }}"
    ttl: "{{ [[pve_join_timeout | int + 240, 60] | max, 3600] | min }}"
    join:
      method: ssh
      peer: "{{ __pve_peer_address }}"
      host_keys: "{{ pve_join_host_keys | default(__pve_peer_host_keys) }}"
      ssh_user: "{{ pve_join_ssh_user }}"
      ssh_key: "{{ omit if pve_join_ssh_user == 'root' else pve_join_ssh_key }}"
  auto:
    type: temporary_password
    ttl: "{{ [[pve_join_timeout | int + 60, 60] | max, 3600] | min }}"
    join:
      method: expect
      peer: "{{ __pve_peer_address }}"
      fingerprint: "{{ __pve_peer_fingerprint }}"

# The member that a node joins by: its address, and by what it is known.
__pve_peer_address: "{{ (__pve_nodes | selectattr('name', 'equalto', __pve_plan.primary) | first).address }}"
__pve_peer_fingerprint: "{{ pve_join_fingerprint | default(__pve_peer.info.fingerprint) }}"
__pve_peer_host_keys: >-
  {%- set keys = [] -%}
  {%- for key in __pve_peer.info.host_keys -%}
  {%-   set _ = keys.append(key.algorithm ~ ' ' ~ key.key) -%}
  {%- endfor -%}
  {{ keys }}

# Checks that fail before node_prepare has done its work, where it is still to do it, or only pretends to.
__pve_postponed: "{{ __pve_supplied_checks | default([]) if __pve_is_preparing or ansible_check_mode else [] }}"
__pve_preflight_ignore: "{{ [pve_preflight_ignore] | flatten | join(',') | split(',') | map('trim') | select | list }}"
# A DNS server that does not answer is not waited for where /etc/hosts is about to name every node.
__pve_preflight_skip: >-
  {{ [pve_preflight_skip] | flatten | join(',') | split(',') | map('trim') | select | list
  + ['names-resolve'] | intersect(__pve_postponed) }}
# What was not proven on this node before it was prepared.
__pve_left_to_prove: >-
  {{ __pve_preflight.checks | default([]) | rejectattr('status', 'in', ['passed', 'ignored', 'skipped']) | map(attribute='id') | list
  + ['names-resolve'] | difference([pve_preflight_skip] | flatten | join(',') | split(',') | map('trim')) }}

# Why the cluster can't be formed, in lines: nodes with the same reason share one.
__pve_plan_refusals: >-
  {%- set reasons = {} -%}
  {%- for name, decision in __pve_plan.plan.items() if decision.action == 'refuse' -%}
  {%-   set _ = reasons.update({decision.reason: reasons[decision.reason] | default([]) + [name]}) -%}
  {%- endfor -%}
  {%- set lines = [] -%}
  {%- for reason, names in reasons.items() -%}
  {%-   set _ = lines.append(names | join(', ') ~ ': ' ~ reason) -%}
  {%- endfor -%}
  {{ lines }}
# The file that says that your script has run on this node. Where it is missing, the script is due.
__pve_script_files: >-
  {{ [{'path': lookup('ansible.builtin.vars', '__pve_post_install_done'),
  'sha256': lookup('ansible.builtin.vars', '__pve_post_install_done_text') | hash('sha256')}]
  if pve_post_install_script is defined and __pve_supplied_checks is defined and (__pve_is_preparing or ansible_check_mode) else [] }}
# What it may supply on its node or open to the others. All of it is checked after it, before the cluster changes.
__pve_scripted_checks:
  - files-current
  - disks-writable
  - disk-space
  - no-pending-upgrade
  - time-synchronised
  - clock-agrees
  - hostname-kept
  - machine-id-unique
  - own-name-resolves
  - names-resolve
  - sshd-lets-root-in
  - root-keys-kept
  - api-open-to-nodes
  - bridge-up
  - links-local
  - link-interfaces
  - corosync-ports-free
  - firewall-open
  - packet-filter-open
  - pve-firewall-open
  - peer-ports-reachable
  - certificate-valid
# Ports that a node's own filter closes are closed to the others until it is prepared.
__pve_postponed_checks: >-
  {%- set closed = [] -%}
  {%- for host in ansible_play_hosts -%}
  {%-   set unmet = (hostvars[host].__pve_preflight | default({})).checks | default([]) | selectattr('status', 'equalto', 'failed') -%}
  {%-   set _ = closed.extend(unmet | map(attribute='id') | intersect(['packet-filter-open', 'pve-firewall-open', 'files-current'])) -%}
  {%- endfor -%}
  {{ __pve_postponed + (['peer-ports-reachable'] if closed | intersect(__pve_postponed) else [])
  + (__pve_scripted_checks if 'files-current' in closed else []) }}
__pve_check_refusals: >-
  {%- set found, nodes = {}, {} -%}
  {%- for host in ansible_play_hosts -%}
  {%-   set of = hostvars[host].__pve_preflight | default({}) -%}
  {%-   set unmet = of.checks | default([]) | selectattr('severity', 'equalto', 'error')
          | selectattr('status', 'in', ['failed', 'could_not_check']) | rejectattr('id', 'in', __pve_postponed_checks) | list -%}
  {%-   if of.checks is not defined and of.msg is defined -%}
  {%-     set unmet = [{'id': 'preflight', 'finding': of.msg, 'hint': ''}] -%}
  {%-   endif -%}
  {%-   for check in unmet -%}
  {%-     set key = check.id ~ check.finding -%}
  {%-     set _ = found.update({key: check}) -%}
  {%-     set _ = nodes.update({key: nodes[key] | default([]) + [__pve_name_of[host]]}) -%}
  {%-   endfor -%}
  {%- endfor -%}
  {%- set form = '%-16s %-22s %s' -%}
  {%- set lines = [form | format('NODE', 'CHECK', 'FINDING')] if found else [] -%}
  {%- for key, check in found.items() -%}
  {%-   set _ = lines.append(form | format(nodes[key] | join(', '), check.id, check.finding)) -%}
  {%-   if check.hint -%}
  {%-     set _ = lines.append(form | format('', '', 'to do: ' ~ check.hint)) -%}
  {%-   endif -%}
  {%- endfor -%}
  {{ lines }}

# Where each node answers the probe of its links.
__pve_listeners: "{{ ansible_play_hosts | map('extract', hostvars, ['__pve_listening', 'listener']) | list }}"

# Nodes whose join failed in this play, and those that the cluster consists of in the end.
__pve_failed_joins: >-
  {%- set failed = [] -%}
  {%- for name in __pve_plan.joins if hostvars[__pve_host_of[name]].__pve_join_failure is defined -%}
  {%-   set _ = failed.append(name) -%}
  {%- endfor -%}
  {{ failed }}
__pve_failed_of_wave: >-
  {%- set failed = [] -%}
  {%- for name in __pve_wave if name in __pve_failed_joins -%}
  {%-   set host = hostvars[__pve_host_of[name]] -%}
  {%-   set before = {'nodes_before': host.__pve_nodes_before | int} if host.__pve_nodes_before | int else {} -%}
  {%-   set _ = failed.append({'name': name, 'proven_stopped': host.__pve_proven_stopped} | combine(before)) -%}
  {%- endfor -%}
  {{ failed }}
# What came of taking this node's wave back: told by the one that asked for it.
__pve_withdrawn: >-
  {%- set messages = [] -%}
  {%- for wave in __pve_plan.waves if __pve_name in wave -%}
  {%-   for name in wave if hostvars[__pve_host_of[name]].__pve_withdrawal.msg is defined -%}
  {%-     set _ = messages.append(hostvars[__pve_host_of[name]].__pve_withdrawal.msg) -%}
  {%-   endfor -%}
  {%- endfor -%}
  {{ messages | unique | join('; ') | default('not tried', true) }}
__pve_expected: >-
  {{ (__pve_plan.members + __pve_plan.plan.keys() | list + __pve_plan.absent) | unique
  | difference(lookup('ansible.builtin.vars', '__pve_failed_joins') if __pve_plan.joins else []) }}
# Members that were off before this run and that it did not reach: a node may join without them, and they are named.
__pve_absent: >-
  {{ __pve_plan.absent
  | difference(__pve_host_of | dict2items | selectattr('value', 'in', ansible_play_hosts) | map(attribute='key')) }}
__pve_views: >-
  {{ ansible_play_hosts | map('extract', hostvars, '__pve_seen') | selectattr('view', 'defined')
  | map(attribute='view') }}
