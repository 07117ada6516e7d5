---
argument_specs:
  main:
    short_description: Form a Proxmox VE cluster
    description:
      - Gathers the facts of every node, plans which one creates the cluster and which ones join, checks the nodes before anything changes,
        then creates, joins the others in waves, and validates the cluster from every member's point of view.
      - With O(pve_join_method=brokered) the nodes join in waves of 2, 2, 4, 8 and so on, all nodes of a wave at once. Each
        wave is as large as the members before it can outvote, so that quorum is lost for the second node only, until it
        is up. By other methods one node joins after the other.
      - A cluster is only created when every node of the group was checked and none is a member of one. An unreachable
        node, or C(--limit), never leads to a second cluster.
      - A join that fails is undone; the nodes that joined stay, and the play fails and names the node.
      - The nodes, their addresses and links come from the inventory, see P(sddc.pve.inventory#role).
    options:
      pve_primary:
        type: str
        description: Name of the node that should create the cluster. Default is the only node with guests that does not take them along, else the first.
      pve_join_method:
        type: str
        choices: [brokered, ticket, token, ssh, auto, api, expect]
        default: brokered
        description:
          - V(brokered) needs no password and nothing between the nodes but corosync. A member admits the node and seals
            the cluster's key to it; this play only carries the sealed text.
          - V(ticket) joins over the member's API with a ticket that root of the member makes, sealed to the joining node. It
            needs no password, and works where root has a second factor or a locked password.
          - V(token) gives the joining node a token for one join, sealed to it, with which it asks the member over ssh.
          - V(ssh) is C(pvecm add --use_ssh) with a key that serves this one join from this one node, under the member's host keys
            as this play read them; or the dedicated user O(pve_join_ssh_user), whose sudo rule admits nodes and nothing else.
          - V(auto) gives root of the member a random password for the duration of one join, types it at a terminal of
            C(pvecm add), and restores the previous password. Refused where root has a second factor.
          - V(api) joins over the member's API with root's password, see O(pve_join_password).
          - V(expect) does so at a terminal of C(pvecm add), comparing the fingerprint that it shows before saying yes.
      pve_join_with_guests:
        type: list
        elements: str
        default: []
        description: >-
          Nodes that take their guests along when they join, separated by commas or in a list. The guests keep running. Any other
          node that has guests is refused, unless it creates the cluster. Needs O(pve_join_method=brokered).
      pve_join_password:
        type: str
        no_log: true
        description: >-
          Password of root@pam on the member, for O(pve_join_method=api) and O(pve_join_method=expect). Keep it in a vault; Ansible itself shows what is
          given with C(-e) at higher verbosity.
      pve_join_fingerprint:
        type: str
        description: >-
          SHA-256 fingerprint of the certificate that the member's API must show, for every method that uses it. Default
          is what the member itself says over the connection of this play.
      pve_join_ssh_user:
        type: str
        default: root
        description: >-
          Account on the member for O(pve_join_method=ssh). Any other than root is the user that the role
          P(sddc.pve.cluster_admin#role) has made.
      pve_join_ssh_key:
        type: str
        default: /etc/sddc-pve/admin/key
        description: File on the joining node with the private key of O(pve_join_ssh_user), where that is not root.
      pve_join_host_keys:
        type: list
        elements: str
        description: >-
          ssh host keys that the member must show for O(pve_join_method=ssh), as C(ssh-keyscan), C(known_hosts) or a C(.pub) file
          has them. Default is what the member itself says over the connection of this play.
      pve_join_wave:
        type: int
        description: >-
          The most nodes that may join together by O(pve_join_method=brokered). Default is as many as quorum allows. More
          than C(forks) hosts at once need more C(forks), or a wave takes longer.
      pve_join_token_ttl:
        type: int
        default: 3600
        description: Seconds that the token of a join is valid for, for O(pve_join_method=token).
      pve_token_coefficient:
        type: int
        description: corosync's token coefficient in milliseconds, for a new cluster. Default is Proxmox VE's.
      pve_ha_disarm:
        type: bool
        default: false
        description: >-
          Whether high availability may be disarmed while quorum is at stake (M(sddc.pve.pve_ha_disarm)), as when the second node of a
          cluster joins, a quorum device is taken out for a join, or an interrupted join is undone. No guest is started elsewhere
          meanwhile. Without it, that is refused where high availability is active.
      pve_bridges:
        type: list
        elements: str
        default: [vmbr0]
        description: Bridges that must be up on every node.
      pve_ports:
        type: list
        elements: int
        default: [22, 8006]
        description: TCP ports of every node that all others must reach.
      pve_preflight_ignore:
        type: list
        elements: str
        default: []
        description: Ids of checks that should warn instead of fail. Checks that guard data can't be ignored.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
      pve_preflight_skip:
        type: list
        elements: str
        default: []
        description: Ids of checks to skip. Checks that guard data always run.
      pve_probe:
        type: bool
        default: true
        description:
          - Whether the nodes measure corosync's links to each other before the cluster is formed or grows, see
            M(sddc.pve.pve_link_probe). A link that is blocked in a direction, too slow, loses packets or takes shorter ones
            than its interfaces send is named, and nothing is changed.
          - Not in check mode, since the nodes must answer each other for that.
      pve_probe_count:
        type: int
        default: 20
        description: Probes to each node on each link, one every 10 milliseconds. More measure loss more finely.
      pve_probe_latency_limit:
        type: int
        default: 10
        description: Milliseconds. A link whose fastest round trip takes as long is refused.
      pve_probe_loss_limit:
        type: int
        default: 10
        description: Percent. A direction of a link that loses as much is refused.
      pve_probe_ignore:
        type: list
        elements: str
        default: []
        description: Ids of the probe's checks that should warn instead of refuse, see O(sddc.pve.pve_link_probe#module:ignore).
      pve_probe_lifetime:
        type: int
        default: 300
        description: >-
          Seconds after which a node stops answering by itself, in case the run is interrupted. It must outlast the measuring
          on all nodes: more with hundreds of nodes and few C(forks).
      pve_create_timeout:
        type: int
        default: 120
        description: Seconds for creating the cluster.
      pve_join_timeout:
        type: int
        default: 180
        description: Seconds for each node's join.
      pve_trust:
        type: bool
        default: true
        description: >-
          Whether members' host keys in lists of known hosts, root's shared keys and the members' certificates are repaired
          before the cluster is validated, see M(sddc.pve.pve_cluster_trust).
      pve_trust_renew_days:
        type: int
        default: 30
        description: A member's certificate that expires within this many days is renewed.
      pve_trust_timeout:
        type: int
        default: 120
        description: Seconds that the repair of a member may take. Members are repaired one after the other.
      pve_validate_timeout:
        type: int
        default: 60
        description: Seconds that the cluster may take to become healthy after a change; 10 at most where nothing was changed.
      pve_validate_stable_for:
        type: int
        default: 6
        description: >-
          Seconds for which it must then stay so, one less than O(pve_validate_timeout) at most: corosync may take five to
          notice that a member is gone. Not waited for where nothing was changed.
  trust:
    short_description: Repair host keys and certificates of a Proxmox VE cluster
    description:
      - Only what C(pve_trust) does, as after a node was reinstalled. Needs what M(sddc.pve.pve_cluster_info) found
        on every node; C(sddc.pve.trust) gathers it.
    options:
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
      pve_trust_renew_days:
        type: int
        default: 30
        description: A member's certificate that expires within this many days is renewed.
      pve_trust_timeout:
        type: int
        default: 120
        description: Seconds that the repair of a member may take. Members are repaired one after the other.
