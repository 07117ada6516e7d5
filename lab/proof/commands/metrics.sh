# Commands for the systemd units that export metrics. Runs on a monitored node.
typed 'systemctl status prometheus-node-exporter sddc-pve-metrics.timer'; says 'active \(running\)'; says 'Triggers: .*sddc-pve-metrics.service'
