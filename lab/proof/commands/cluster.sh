# Commands for corosync and /etc/pve. Runs on pve1 in a three-node cluster without HA, and leaves pve1 as the only member.
address_of() { sed -n "/name: $1\$/,/}/s/.*ring0_addr: //p" /etc/corosync/corosync.conf; }
config_version() { corosync-cmapctl -g totem.config_version | sed 's/.* //'; }
pve2_address=$(address_of pve2) pve3_address=$(address_of pve3)
write_test='touch /etc/pve/typed && rm /etc/pve/typed'

typed 'corosync-cfgtool -s'; says connected
typed 'corosync-cfgtool -n'; says 'nodeid: . reachable'
typed 'corosync-cfgtool -R'; says Done
typed 'corosync-quorumtool -s'; says 'Quorate: +Yes'
typed 'corosync-cmapctl totem.cluster_name'; says 'cluster_name \(str\) = '
typed 'sha256sum /etc/corosync/authkey'; says '^[0-9a-f]{64} '
typed 'pvecm updatecerts --force'
typed 'systemctl reload-or-restart pveproxy'
typed 'systemctl reload-or-restart pveproxy pvedaemon'
typed 'systemctl restart pveproxy'
typed 'systemctl restart pvedaemon pveproxy pvestatd pvescheduler'
typed 'systemctl restart {}' {}=pvestatd
systemctl disable --quiet --now pvestatd
systemctl mask --quiet pvestatd
typed 'systemctl unmask {}' {}=pvestatd
typed 'systemctl enable {}' {}=pvestatd; systemctl is-enabled --quiet pvestatd
typed 'systemctl enable --now {}' {}=pvestatd; systemctl is-active --quiet pvestatd

for number in 1 2 3 4; do
    mkdir -p /etc/pve/nodes/old$number/qemu-server && echo 'memory: 64' >/etc/pve/nodes/old$number/qemu-server/90$number.conf
done
typed 'mv /etc/pve/nodes/OLD/qemu-server/ID.conf /etc/pve/nodes/NODE/qemu-server/' OLD=old1 ID=901 NODE=pve1
typed 'mv /etc/pve/nodes/{}/qemu-server/*.conf /etc/pve/nodes/NODE/qemu-server/' {}=old2 NODE=pve1
typed 'mv /etc/pve/nodes/{}/qemu-server/ID.conf /etc/pve/nodes/{}/qemu-server/' {}=old3 ID=903 {}=pve1
typed 'mv {}/{}/*.conf /etc/pve/nodes/{}/{}/' {}=/etc/pve/nodes/old4 {}=qemu-server {}=pve1 {}=qemu-server
[ "$(qm list | grep -c ' 90[1-4] ')" = 4 ]
echo '{}' >/etc/pve/nodes/old1/lrm_status
typed 'rm /etc/pve/nodes/{}/lrm_status' {}=old1

next_version=$(($(config_version) + 1))
typed "corosync -t && perl -pe 's/(?<=config_version: )[0-9]+/$&+1/e' /etc/corosync/corosync.conf >/etc/pve/corosync.conf.new && mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf"
await "corosync-cmapctl -g totem.config_version | grep -q ' $next_version\$'"
perl -pe 's/(?<=config_version: )[0-9]+/$&+1/e' /etc/pve/corosync.conf >/etc/pve/corosync.conf.new
typed 'mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf'
await "corosync-cmapctl -g totem.config_version | grep -q ' $((next_version + 1))\$'"
key=/etc/corosync/authkey
typed 'scp -p {} root@{}:{}' {}=$key {}="$pve2_address" {}=$key
typed "scp -p {} root@{}:{} && ssh root@{} 'systemctl reset-failed corosync; systemctl restart corosync'" {}=$key {}="$pve2_address" {}=$key {}="$pve2_address"

typed 'systemctl restart corosync'
typed 'systemctl restart pve-cluster'
typed 'systemctl restart pve-cluster pveproxy pvedaemon pvestatd'
systemctl stop pve-cluster
typed 'systemctl start pve-cluster'
typed 'systemctl stop corosync'
typed 'systemctl start {}' {}=corosync; await "$write_test"

for address in "$pve2_address" "$pve3_address"; do ssh -n "root@$address" systemctl stop corosync; done
await '! corosync-quorumtool -s'
await 'pvecm expected 1 && pvecm delnode pve3'
await '! grep -q pve3 /etc/corosync/corosync.conf && ! corosync-quorumtool -s'
typed 'pvecm expected 1'
typed 'pvecm expected {}' {}=1; await "$write_test"
typed 'pvecm delnode {}' {}=pve2; await '! grep -q pve2 /etc/corosync/corosync.conf'
typed 'systemctl disable --now corosync'; [ "$(systemctl is-active corosync)" = inactive ]
