# HA commands. Runs on pve1 in a cluster that has ct:101 (started on pve1), vm:100 and the rule "apart".
typed 'ha-manager status'; says 'ct:101 \(pve1, started\)'
# HA drops a request to migrate while it is being re-armed, so this comes first.
typed 'ha-manager migrate {} {}' {}=ct:101 {}=pve2; await 'ha-manager status | grep -qF "ct:101 (pve2, started)"'
ha-manager migrate ct:101 pve1; await 'ha-manager status | grep -qF "ct:101 (pve1, started)"'
typed 'ha-manager crm-command node-maintenance enable {}' {}=pve3; await 'ha-manager status | grep -q "lrm pve3 (maintenance"'
typed 'ha-manager crm-command node-maintenance disable {}' {}=pve3; await '! ha-manager status | grep -q "lrm pve3 (maintenance"'
typed 'systemctl status pve-ha-crm'; says 'active \(running\)'
typed 'journalctl -u pve-ha-crm'; says pve-ha-crm.service
typed 'journalctl -u pve-ha-lrm'; says pve-ha-lrm.service
typed 'ha-manager crm-command disarm-ha freeze'; await 'ha-manager status | grep -q disarmed'
typed 'ha-manager crm-command arm-ha'; await 'ha-manager status | grep -q "fencing armed"'
typed 'ha-manager crm-command disarm-ha ignore'; await 'ha-manager status | grep -q disarmed'
ha-manager crm-command arm-ha; await 'ha-manager status | grep -q "fencing armed"'
ha-manager rules set resource-affinity apart --disable 1
typed 'ha-manager rules set {} {} --delete disable' {}=resource-affinity {}=apart; [ "$(grep -c disable /etc/pve/ha/rules.cfg)" = 0 ]
typed 'ha-manager rules remove NAME' NAME=apart; [ "$(grep -c apart /etc/pve/ha/rules.cfg)" = 0 ]
ha-manager rules add node-affinity near --resources vm:100 --nodes pve1,pve2,pve3
typed 'ha-manager rules set node-affinity {} --nodes {}' {}=near {}=pve1:1,pve2:1,pve3:1; grep -q 'nodes pve1:1' /etc/pve/ha/rules.cfg
ha-manager rules remove near
typed 'ha-manager set SID --state ignored' SID=vm:100
typed 'ha-manager set SID --state started' SID=vm:100; [ "$(grep -c 'state ignored' /etc/pve/ha/resources.cfg)" = 0 ]
typed 'ha-manager set {} --state disabled' {}=vm:100; grep -q 'state disabled' /etc/pve/ha/resources.cfg
typed 'ha-manager set {} --state started' {}=vm:100; [ "$(grep -c 'state disabled' /etc/pve/ha/resources.cfg)" = 0 ]
ha-manager set vm:100 --state ignored
typed 'ha-manager set {} --state ignored' {}=ct:101; [ "$(grep -c 'state ignored' /etc/pve/ha/resources.cfg)" = 2 ]
typed 'ha-manager remove vm:100'; [ "$(grep -c 'vm: 100' /etc/pve/ha/resources.cfg)" = 0 ]
typed 'systemctl restart pve-ha-lrm'
typed 'systemctl enable --now pve-ha-lrm pve-ha-crm'

typed 'pct set ID --features nesting=1' ID=101; grep -q '^features: nesting=1' /etc/pve/lxc/101.conf
pvesm set shared --disable 1; grep -q disable /etc/pve/storage.cfg
typed 'pvesm set {} --disable 0' {}=shared; [ "$(grep -c disable /etc/pve/storage.cfg)" = 0 ]
