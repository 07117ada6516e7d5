---
# Checks that the TCP ports in __pve_ports (a map from unit to port) are free on the address __pve_bind_address. A unit that cannot bind its port
# fails, and the process that holds the port would respond in its place.
- name: Find the processes that listen on the ports
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', __pve_port_script, 'sh', __pve_bind_address] + __pve_ports | dictsort | map('join', '=') | list }}"
  vars:
    __pve_port_script: |
      address=$1; shift
      for unit_port; do
          port=${unit_port#*=}
          unit_pid=$(systemctl show --property MainPID --value "${unit_port%%=*}")
          ss --no-header --listening --tcp --numeric --processes "sport = :$port" | while read -r _ _ _ socket _ process; do
              case $process in *"pid=$unit_pid,"*) continue ;; esac
              case ${socket%:*} in
                  "$address" | '*') ;;
                  0.0.0.0) case $address in *:*) continue ;; esac ;;
                  '[::]') case $address in *:*) ;; *) continue ;; esac ;;
                  *) case $address in 0.0.0.0 | '[::]') ;; *) continue ;; esac ;;
              esac
              pid=${process#*pid=}; pid=${pid%%,*}
              unit=$(sed -n 's/^0:://p' "/proc/$pid/cgroup" 2>/dev/null)
              # PID 1 holds the ports of socket-activated services, such as Cockpit on 9090.
              [ "$pid" != 1 ] || unit=$(systemctl list-sockets --no-legend | sed -n "s/^[^ ]*:$port  *\\([^ ]*\\).*/\\1/p")
              name=$(cat "/proc/$pid/comm" 2>/dev/null)
              echo "TCP port $port is taken by ${name:-an unknown process}${unit:+ (${unit##*/})}"
          done
      done
  register: __pve_port_conflicts
  changed_when: false
  check_mode: false

- name: Check that the ports are free
  ansible.builtin.assert:
    that: __pve_port_conflicts.stdout_lines | length == 0
    fail_msg: >-
      On {{ inventory_hostname }}, {{ __pve_port_conflicts.stdout_lines | unique | join(', and ') }}. Nothing was changed. {{ __pve_ports_remedy }}
    quiet: true
  any_errors_fatal: true
