# Functions that turn a cluster of three nodes into one that has been in use. They run as root on a node, with NAMES and ADDRESSES set to
# those of the members, and NUMBER to the node's position among them. The emulator lacks SDN and containers, so on lab nodes the functions
# write the files that Proxmox VE would generate.
set -euo pipefail
read -ra names <<<"$NAMES"
read -ra addresses <<<"$ADDRESSES"
address=${addresses[NUMBER - 1]}
peers=${ADDRESSES// /,}

is_emulated() { [ -d /usr/lib/pve-lab ]; }

# Runs on each node first.
stage_node() {
    if is_emulated; then
        printf '#!/bin/sh\n' | install /dev/stdin /usr/sbin/sendmail
        cat >/etc/systemd/system/ifup.service <<'END'
[Unit]
Before=network.target pve-cluster.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'sh /usr/lib/pve-lab/own-network; mkdir -p /run/network; ifup -a'
[Install]
WantedBy=multi-user.target
END
        systemctl enable --quiet --now ifup
    fi
    cp -aT /etc/apt /root/original-apt
    local interfaces=/etc/network/interfaces
    # SNAT uses the address of the default route.
    grep -q gateway $interfaces || sed -i "\|address $address/|a\\\\tgateway ${address%.*}.1" $interfaces
    grep -q '^source' $interfaces || printf '\nsource /etc/network/interfaces.d/*\n' >>$interfaces
    # The snapshot lists the lines that say "by hand" separately, and no preview can justify a change to them.
    printf '\n# by hand: the NAS\nauto vmbr9\niface vmbr9 inet static\n  address 203.0.113.%s\n  netmask 255.255.255.0\n  bridge-ports none\n' \
        "$NUMBER" >>$interfaces
    ifreload -a
    echo '203.0.113.9 nas.example.org nas # by hand' >>/etc/hosts
    echo '#/dev/pve/data /mnt/pve/iso ext4 defaults 0 2 # by hand' >>/etc/fstab
    echo '# by hand' >>/etc/chrony/chrony.conf
    printf '# by hand\nPermitRootLogin prohibit-password\n' >/etc/ssh/sshd_config.d/10-site.conf
    printf '# by hand\nHost nas\n  User backup\n' >>/root/.ssh/config
    printf '# by hand\nDENY_FROM="203.0.113.66"\n' >/etc/default/pveproxy
    chmod 640 $interfaces
    mkdir -p /etc/modprobe.d /mnt/pve/iso
    ln -sf /dev/null /etc/modprobe.d/masked.conf
    systemctl reload ssh
    systemctl stop spiceproxy

    printf '[OPTIONS]\nnosmurfs: 1\n\n[RULES]\nIN DROP -source 203.0.113.66 # by hand\n' >/etc/pve/local/host.fw
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=bought -days 900 -keyout /root/key -out /root/pem 2>/dev/null
    cp /root/key /etc/pve/local/pveproxy-ssl.key
    cp /root/pem /etc/pve/local/pveproxy-ssl.pem
    systemctl restart pveproxy

    # Every node has its own copy of the containers' files, which serves as shared storage because they write nothing that matters.
    local id directory templates=(/var/lib/vz/template/cache/*.tar*)
    for id in 101 102; do
        directory=/srv/shared/images/$id/subvol-$id-disk-0.subvol
        mkdir -p $directory
        is_emulated || tar -xf "${templates[0]}" -C $directory
    done
}

# Runs on the first node.
stage_cluster() {
    pvesm add dir shared --path /srv/shared --shared 1 --content rootdir,images,backup
    pvesm add dir iso --path /mnt/pve/iso --content iso --nodes "${names[1]},${names[2]}"
    pveum user add ops@pve --comment 'by hand'
    pveum acl modify "/nodes/${names[1]}" --users ops@pve --roles PVEAuditor
    pvesh set /cluster/options --keyboard de
    printf 'vzdump: own\n\tcomment by hand\n\tschedule %s\n\tall 1\n\tnode %s\n\tstorage shared\n' \
        "$(date -u -d '+12 hours' +%H:%M)" "${names[1]}" >>/etc/pve/jobs.cfg
    mkdir -p /etc/pve/firewall /etc/pve/sdn
    cat >/etc/pve/firewall/cluster.fw <<END
[OPTIONS]
enable: 1

[IPSET tunnels]
$(printf '%s\n' "${addresses[@]}")

[RULES]
IN ACCEPT -p icmp # by hand
IN ACCEPT -p tcp -dport 22,5403 # by hand
IN ACCEPT -source +tunnels -p udp -dport 4789 # by hand
END
    if is_emulated; then
        cd /etc/pve/sdn
        printf 'simple: routed\n\nvxlan: overlay\n\tpeers %s\n\n' "$peers" >zones.cfg
        printf 'vnet: natnet\n\tzone routed\n\nvnet: vxnet\n\tzone overlay\n\ttag 100\n\n' >vnets.cfg
        printf 'subnet: routed-192.0.2.0-24\n\tvnet natnet\n\tgateway 192.0.2.1\n\tsnat 1\n\n' >subnets.cfg
        printf %s '{"version":1,"controllers":{"ids":{}},"fabrics":{"ids":{}},' \
            '"zones":{"ids":{"routed":{"type":"simple"},"overlay":{"type":"vxlan","peers":"'"$peers"'"}}},' \
            '"vnets":{"ids":{"natnet":{"type":"vnet","zone":"routed"},"vxnet":{"type":"vnet","zone":"overlay","tag":100}}},' \
            '"subnets":{"ids":{"routed-192.0.2.0-24":{"type":"subnet","vnet":"natnet","gateway":"192.0.2.1","snat":1}}}}' >.running-config
    else
        pvesh create /cluster/sdn/zones --zone routed --type simple
        pvesh create /cluster/sdn/zones --zone overlay --type vxlan --peers "$peers"
        pvesh create /cluster/sdn/vnets --vnet natnet --zone routed
        pvesh create /cluster/sdn/vnets --vnet vxnet --zone overlay --tag 100
        pvesh create /cluster/sdn/vnets/natnet/subnets --type subnet --subnet 192.0.2.0/24 --gateway 192.0.2.1 --snat 1
        pvesh set /cluster/sdn
    fi
}

# Runs on each node after stage_cluster.
stage_guests() {
    if is_emulated; then
        local snat="POSTROUTING -s '192.0.2.0/24' -o vmbr0 -j SNAT --to-source $address" zone='PREROUTING -i fwbr+ -j CT --zone 1'
        local bridge=('bridge_stp off' 'bridge_fd 0') remote=() peer
        for peer in "${addresses[@]}"; do [ "$peer" = "$address" ] || remote+=("vxlan_remoteip $peer"); done
        stanza() { printf '\nauto %s\niface %s\n' "$1" "$1"; printf '\t%s\n' "${@:2}"; }
        {
            echo '#version:1'
            stanza natnet 'address 192.0.2.1/24' "post-up iptables -t nat -A $snat" "post-down iptables -t nat -D $snat" \
                "post-up iptables -t raw -I $zone" "post-down iptables -t raw -D $zone" 'bridge_ports none' "${bridge[@]}" 'ip-forward on'
            stanza vxlan_vxnet 'vxlan-id 100' "${remote[@]}" 'mtu 1450'
            stanza vxnet 'bridge_ports vxlan_vxnet' "${bridge[@]}" 'mtu 1450'
        } >/etc/network/interfaces.d/sdn
    else
        timeout 600 sh -c 'until ip link show vxnet && ! pgrep -x ifreload; do sleep 0.5; done' >/dev/null 2>&1
    fi
    # The snapshot tests the tunnels with this address.
    printf 'iface vxnet\n\taddress 198.51.100.%s/24\n' "$NUMBER" >/etc/network/interfaces.d/vxnet
    ifreload -a
    case $NUMBER in
        1) container 101 vxnet; ha-manager add ct:101; ha-manager rules add node-affinity own --resources ct:101 --nodes "${names[0]}:2,${names[1]}:1" ;;
        2) container 102 natnet; qm create 100 --name stopped --memory 64 ;;
    esac
}

container() {
    printf 'arch: amd64\nhostname: ct%s\nmemory: 64\nnet0: name=eth0,bridge=%s,hwaddr=BC:24:11:00:0%s:%s,type=veth\nostype: unmanaged\n' \
        "$1" "$2" "${1:0:1}" "${1:1}" >"/etc/pve/lxc/$1.conf"
    printf 'rootfs: shared:%s/subvol-%s-disk-0.subvol,size=0T\nswap: 0\n' "$1" "$1" >>"/etc/pve/lxc/$1.conf"
    pct start "$1"
}

# maintenance enable|disable: starts or ends the maintenance of the third node if it is a member, and waits until HA has followed.
maintenance() {
    local node=${names[2]} state=online
    [ "$1" = disable ] || state=maintenance
    grep -qs "name: $node\$" /etc/pve/corosync.conf || return 0
    has_state() { grep -Eq "\"$node\": ?\"$1\"" /etc/pve/ha/manager_status; }
    has_state $state && return
    until has_state '(online|maintenance)'; do sleep 0.5; done
    ha-manager crm-command node-maintenance "$1" "$node"
    until has_state $state; do sleep 0.5; done
}

# Disarms HA in the way that a refusal advises, or arms it again.
disarm() {
    ha-manager crm-command disarm-ha freeze
    until ha-manager status | grep -q '^fencing disarmed'; do sleep 0.5; done
}
arm() {
    grep -qs '"disarm"' /etc/pve/ha/manager_status || return 0
    ha-manager crm-command arm-ha
    while grep -q '"disarm"' /etc/pve/ha/manager_status; do sleep 0.5; done
}

# Gives a playbook something to do. Runs on the second node.
prepare() {
    case $1 in
        trust) rm /etc/pve/local/pve-ssl.pem ;;
        recover) systemctl stop pveproxy ;;
        restore) rm /etc/pve/qemu-server/100.conf ;;
        reinstate) echo "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPnwWTvpRCDIDyFcOq9XbuaFbX3Pt4PTWdDVYKbBk7uQ root@${names[2]}" >>/etc/pve/priv/authorized_keys ;;
    esac
}
