---
argument_specs:
  main: &main
    short_description: Monitor a Proxmox VE cluster with Debian's Prometheus
    description:
      - Installs Debian's node exporter on every node, and a timer that writes the node's cluster metrics for it, with
        M(sddc.pve.pve_metrics).
      - On the hosts of the group C(monitoring) it sets up Prometheus and Alertmanager, with alerts that name the playbook which helps,
        and waits until every node is scraped and a test message has arrived. No alert is sent for the consequences of another alert, nor for what
        happens to a node in maintenance.
      - If you already run Prometheus, give its address in O(pve_monitoring_from). Alert rules and a dashboard for Grafana are in the
        role's C(files).
    options:
      pve_monitoring_state:
        type: str
        choices: [present, absent]
        default: present
        description: With V(absent) all of it is removed, from nodes and monitoring hosts.
      pve_monitoring_from:
        type: list
        elements: str
        description: >-
          Addresses or networks that may scrape the nodes, besides the hosts of the group C(monitoring). Nobody else may.
      pve_monitoring_mail:
        type: str
        default: ""
        description: >-
          Who gets alerts by mail: one address or several, as in V(admin@example.org, Jane Doe <jane@example.org>).
      pve_monitoring_smarthost:
        type: str
        default: localhost:25
        description:
          - Mail server, with its port if your provider names one, as in V(smtp.example.org:465) or V(smtps://smtp.example.org).
          - Port 465 is encrypted from the start, port 587 by STARTTLS, and any other port with O(pve_monitoring_login). Write
            V(smtp://relay.example.org:587) for one that can't.
          - Without a port it is 587 with a login, else 25.
      pve_monitoring_sender:
        type: str
        default: ""
        description: >-
          Sender. Default is O(pve_monitoring_login) if that is an address, else the first of O(pve_monitoring_mail).
      pve_monitoring_login:
        type: str
        default: ""
        description: User at the mail server. With one, the connection must be encrypted.
      pve_monitoring_password:
        type: str
        default: ""
        no_log: true
        description: Its password. Keep it in a vault.
      pve_monitoring_webhook:
        type: str
        default: ""
        no_log: true
        description:
          - URL of a chat. Slack (incoming webhook), Discord, Microsoft Teams (workflow), Telegram
            (V(https://api.telegram.org/botTOKEN/sendMessage?chat_id=NUMBER)), Mattermost, Rocket.Chat and ntfy (2.10 or newer) get
            messages to read. Any other URL gets the alerts as Alertmanager sends them.
          - Teams needs a monitoring host with Debian 13 or newer.
      pve_validate_ignore:
        type: list
        elements: str
        default: []
        description: >-
          Warnings that are accepted, and no longer sent: ids of checks, as V(ha-memory), of Ceph's warnings, as V(POOL_NO_REDUNDANCY), or
          names of alerts, as V(PveBondDegraded). Critical ones are sent anyway.
      pve_monitoring_interval:
        type: int
        default: 30
        description: >-
          Seconds between two updates of a node's metrics, 10 to 120. Prometheus scrapes four times as often. A node that fails
          is reported within two intervals.
      pve_monitoring_retention:
        type: str
        default: 30d
        description: How long Prometheus keeps its data.
      pve_monitoring_listen:
        type: str
        default: 127.0.0.1
        description: >-
          Address at which Prometheus and Alertmanager serve their web interfaces, which have no authentication.
  server: *main
  check: *main
