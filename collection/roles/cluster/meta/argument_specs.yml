---
argument_specs:
  main:
    short_description: Form a Proxmox VE cluster
    description:
      - Gathers facts from every node, plans which node creates the cluster and which nodes join it, and checks the nodes before changing
        anything. Then creates the cluster, joins the other nodes in batches, and validates the cluster from every member's point of view.
      - With O(pve_join_method=brokered), the nodes join in batches of 2, 2, 4, 8 and so on, and all nodes in a batch join concurrently.
        Each batch is small enough for the existing members to outvote it, so quorum is lost only while the second node comes up. With the
        other methods, the nodes join one at a time.
      - A cluster is created only if every node in the group has been checked and none of them is already a cluster member. An unreachable
        node or C(--limit) therefore never results in a second cluster.
      - A failed join is rolled back. The nodes that have already joined stay in the cluster, and the play fails and reports the affected
        node.
      - The nodes, their addresses and their links are taken from the inventory. See P(sddc.pve.inventory#role).
    options:
      pve_primary:
        type: str
        description: >-
          Name of the node that creates the cluster. If exactly one node has guests and is not configured to join with them, that node is the
          default. Otherwise the default is the first node.
      pve_join_method:
        type: str
        choices: [brokered, ticket, token, ssh, auto, api, expect]
        default: brokered
        description:
          - How a node obtains the cluster's key and configuration. Only V(api) and V(expect) need a password.
          - V(brokered) requires no password and no connection between the nodes other than corosync. A member admits the node and encrypts
            the cluster's key for it. The play only transports the encrypted data.
          - V(ticket) joins through the member's API with a ticket that root creates on the member and that is encrypted for the joining
            node. It requires no password, and works even if root has a second factor or a locked password.
          - V(token) gives the joining node an encrypted token that is valid for one join. The node presents the token to the member over
            SSH.
          - V(ssh) runs C(pvecm add --use_ssh) with a key that is valid only for this join from this node, and verifies the member against
            the host keys that the play has read. Alternatively it uses the dedicated user O(pve_join_ssh_user), whose sudo rule only allows
            admitting nodes.
          - V(auto) sets a random root password on the member for the duration of one join, enters it at the C(pvecm add) prompt, and then
            restores the previous password. It is refused if root has a second factor.
          - V(api) joins through the member's API with the root password. See O(pve_join_password).
          - V(expect) enters the root password at the C(pvecm add) prompt, and verifies the displayed fingerprint before accepting it.
      pve_join_with_guests:
        type: list
        elements: str
        default: []
        description: >-
          Nodes that keep their guests when they join, as a list or separated by commas. The guests keep running. Any other node that has
          guests is refused, unless it creates the cluster. Requires O(pve_join_method=brokered).
      pve_join_password:
        type: str
        no_log: true
        description: >-
          Password of root@pam on the member, for O(pve_join_method=api) and O(pve_join_method=expect). Keep it in a vault, because at
          higher verbosity Ansible prints values that are passed with C(-e).
      pve_join_fingerprint:
        type: str
        description: >-
          SHA-256 fingerprint of the certificate that the member's API must present, for all methods that use the API. Defaults to the
          fingerprint that the member reports over the play's connection.
      pve_join_ssh_user:
        type: str
        default: root
        description: >-
          Account on the member for O(pve_join_method=ssh). An account other than root must be the user created by the
          P(sddc.pve.cluster_admin#role) role.
      pve_join_ssh_key:
        type: str
        default: /etc/sddc-pve/admin/key
        description: Path of the private key for O(pve_join_ssh_user) on the joining node. Used only if that user is not root.
      pve_join_host_keys:
        type: list
        elements: str
        description: >-
          SSH host keys that the member must present with O(pve_join_method=ssh), in the format of C(ssh-keyscan), C(known_hosts) or a
          C(.pub) file. Defaults to the keys that the member reports over the play's connection.
      pve_join_wave:
        type: int
        description: >-
          Maximum number of nodes that join concurrently with O(pve_join_method=brokered). Defaults to as many as quorum allows. A batch
          with more hosts than C(forks) takes longer unless you increase C(forks).
      pve_join_token_ttl:
        type: int
        default: 3600
        description: Lifetime of a join token in seconds, for O(pve_join_method=token).
      pve_token_coefficient:
        type: int
        description: The corosync token coefficient of a new cluster, in milliseconds. If it is not set, the Proxmox VE default applies.
      pve_ha_disarm:
        type: bool
        default: false
        description: >-
          Whether HA may be disarmed with M(sddc.pve.pve_ha_disarm) while quorum is at risk, for example when the second node joins, when
          the quorum device is removed for a join, when an interrupted join is rolled back, when nodes are removed, or when the cluster is
          dissolved. While HA is disarmed, it does not restart guests on other nodes. If this is false, these operations are refused while
          HA is active.
      pve_bridges:
        type: list
        elements: str
        default: [vmbr0]
        description: >-
          Bridges that must be up on every node. If a Debian host would otherwise have no bridge after the installation of Proxmox VE, the
          first bridge in this list is created on the interface that leads to its gateway.
      pve_ports:
        type: list
        elements: int
        default: [22, 8006]
        description: TCP ports that must be reachable on every node from all other nodes.
      pve_preflight_ignore:
        type: list
        elements: str
        default: []
        description: IDs of the checks that only warn instead of failing. Mandatory checks, which protect data, cannot be ignored.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required), a node is not changed if its audit log cannot be written, for example because the disk is full. With
          V(best_effort), the change is made anyway and a warning is shown.
      pve_preflight_skip:
        type: list
        elements: str
        default: []
        description: IDs of the checks to skip. Mandatory checks, which protect data, always run.
      pve_probe:
        type: bool
        default: true
        description:
          - Whether the nodes measure the corosync links between them before the cluster is formed or extended, and before a new link is
            added. See M(sddc.pve.pve_link_probe). If a link is blocked in one direction, is too slow, loses packets or has a lower MTU than
            its interfaces, the role reports the link and stops.
          - The links are not measured in check mode, because the nodes would have to listen for each other's probes.
      pve_probe_count:
        type: int
        default: 20
        description: Number of probes sent to each node on each link, one every 10 milliseconds. More probes measure packet loss more precisely.
      pve_probe_latency_limit:
        type: int
        default: 10
        description: Latency limit in milliseconds. A link is refused if even its fastest round trip reaches this limit.
      pve_probe_loss_limit:
        type: int
        default: 10
        description: Packet loss limit in percent. A link is refused if the loss in either direction reaches this limit.
      pve_probe_ignore:
        type: list
        elements: str
        default: []
        description: IDs of the link probe checks that only warn instead of failing. See O(sddc.pve.pve_link_probe#module:ignore).
      pve_probe_lifetime:
        type: int
        default: 300
        description: >-
          Number of seconds after which a node automatically stops responding to probes, in case the run is interrupted. It must be longer
          than the measurement takes on all nodes, so increase it if you have hundreds of nodes and few C(forks).
      pve_create_timeout:
        type: int
        default: 120
        description: Timeout in seconds for creating the cluster.
      pve_join_timeout:
        type: int
        default: 180
        description: Timeout in seconds for joining one node.
      pve_trust:
        type: bool
        default: true
        description: >-
          Whether to repair the members' entries in the known hosts files, root's shared keys and the members' certificates before the
          cluster is validated.
      pve_trust_renew_days:
        type: int
        default: 30
        description: A member's certificate is renewed if it expires within this number of days.
      pve_trust_timeout:
        type: int
        default: 120
        description: Timeout in seconds for repairing one member. Members are repaired one at a time.
      pve_validate_timeout:
        type: int
        default: 60
        description: >-
          Timeout in seconds for the cluster to become healthy after a change, or after a node has returned. If the C(cluster) role has
          changed nothing, it waits for at most 10 seconds.
      pve_validate_stable_for:
        type: int
        default: 6
        description: >-
          Number of seconds for which the cluster must stay healthy once it has become healthy, because corosync can take five seconds to
          detect a lost member. The C(cluster) role limits it to one second less than O(pve_validate_timeout), and skips this wait if it has
          changed nothing.
  trust:
    short_description: Repair host keys and certificates of a Proxmox VE cluster
    description:
      - Runs only the repair that C(pve_trust) enables, for example after a node has been reinstalled. Requires the facts from
        M(sddc.pve.pve_cluster_info) for every node, which C(sddc.pve.trust) gathers.
    options:
      pve_audit: {declared_in: cluster}
      pve_trust_renew_days: {declared_in: cluster}
      pve_trust_timeout: {declared_in: cluster}
