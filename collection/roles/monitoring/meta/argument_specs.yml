---
argument_specs:
  main: &main
    short_description: Monitor a Proxmox VE cluster with Debian's Prometheus
    description:
      - Installs Debian's node exporter on every node, and uses M(sddc.pve.pve_metrics) to set up a timer that writes the node's cluster
        metrics for the exporter.
      - Sets up Prometheus and Alertmanager on the hosts in the C(monitoring) group, then waits until every node is being scraped and a test
        alert has been delivered. Alerts recommend a playbook for solving the problem. No alerts are sent for the consequences of
        another alert or for a node in maintenance.
      - If you already run Prometheus, set O(pve_monitoring_from) to its address. The alert rules and a Grafana dashboard are in the
        role's C(files) directory.
    options:
      pve_monitoring_state:
        type: str
        choices: [present, absent]
        default: present
        description: Whether monitoring is set up. V(absent) removes it from both the nodes and the monitoring hosts.
      pve_monitoring_from:
        type: list
        elements: str
        description: >-
          Addresses or networks that may scrape the nodes, in addition to the hosts in the C(monitoring) group. All others are denied.
      pve_monitoring_mail:
        type: str
        default: ""
        description: >-
          One or more email addresses that receive alerts, for example V(admin@example.org, Jane Doe <jane@example.org>).
      pve_monitoring_smarthost:
        type: str
        default: localhost:25
        description:
          - The mail server, with a port if your provider specifies one, for example V(smtp.example.org:465) or V(smtps://smtp.example.org).
          - Port 465 uses implicit TLS, and port 587 uses STARTTLS. Any other port uses STARTTLS if O(pve_monitoring_login) is set. For a
            server that does not support encryption, use the form V(smtp://relay.example.org:587).
          - The port defaults to 587 if O(pve_monitoring_login) is set, and to 25 otherwise.
      pve_monitoring_sender:
        type: str
        default: ""
        description: >-
          The sender address. Defaults to O(pve_monitoring_login) if that is an email address, and otherwise to the first address in
          O(pve_monitoring_mail).
      pve_monitoring_login:
        type: str
        default: ""
        description: The user name for the mail server. If it is set, the connection must be encrypted.
      pve_monitoring_password:
        type: str
        default: ""
        no_log: true
        description: The password for O(pve_monitoring_login). Keep it in a vault.
      pve_monitoring_webhook:
        type: str
        default: ""
        no_log: true
        description:
          - The webhook URL of a chat service. Slack (incoming webhook), Discord, Microsoft Teams (workflow), Telegram
            (V(https://api.telegram.org/botTOKEN/sendMessage?chat_id=NUMBER)), Mattermost, Rocket.Chat and ntfy (2.10 or newer) receive
            human-readable messages. Any other URL receives the alerts in Alertmanager's own webhook format.
          - Teams requires a monitoring host with Debian 13 or newer.
      pve_validate_ignore:
        type: list
        elements: str
        default: []
        description: >-
          Accepted warnings, for which no alert is sent. Each entry is a check ID such as V(ha-memory), a Ceph health check such as
          V(POOL_NO_REDUNDANCY), or an alert name such as V(PveBondDegraded). Critical alerts are always sent.
      pve_monitoring_interval:
        type: int
        default: 30
        description: >-
          Seconds between updates of a node's metrics, from 10 to 120. Prometheus scrapes four times as often. A failed node is
          reported within two intervals.
      pve_monitoring_retention:
        type: str
        default: 30d
        description: How long Prometheus keeps its data.
      pve_monitoring_listen:
        type: str
        default: 127.0.0.1
        description: >-
          The address on which Prometheus and Alertmanager serve their web interfaces. The interfaces have no authentication.
  server: *main
  check: *main
