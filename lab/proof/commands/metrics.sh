# On a node that is monitored.
typed 'systemctl status prometheus-node-exporter sddc-pve-metrics.timer'; says 'active \(running\)'; says 'Triggers: .*sddc-pve-metrics.service'
