# Standard Debian commands. Runs on a member of a cluster that is discarded afterwards.
cd "$(mktemp -d)"
node=$(hostname)

typed 'journalctl -b -p err'
typed 'journalctl -u corosync'; says 'Corosync Cluster Engine'
typed 'journalctl -u pve-cluster'; says pve-cluster.service
typed 'journalctl -u {}' {}=ssh; says ssh.service
typed 'journalctl -u ssh'; says ssh.service
typed 'journalctl -u UNIT' UNIT=pveproxy; says pveproxy.service
typed 'journalctl -t sddc-pve'; says '"operation"'
typed 'journalctl -u corosync-qdevice'
typed 'journalctl -t postfix/postdrop'
typed 'systemctl status pve-cluster'; says 'active \(running\)'
typed 'systemctl status pveproxy'; says 'active \(running\)'
typed 'systemctl status {}' {}=ssh; says 'active \(running\)'
typed 'chronyc sources'; says 'Name/IP address'
typed 'chronyc tracking'; says 'System time'
# With Debian's default configuration, chrony steps the clock at startup.
typed 'systemctl restart chrony'; grep -q '^makestep ' /usr/share/chrony/chrony.conf
typed 'ip -json address'; says addr_info
typed 'ip -json address show up'; says addr_info
typed 'ip -s -s link show {}' {}=vmbr0; says 'RX errors'
typed 'du -xh --max-depth=2 {}' {}=/var; says /var/lib
typed 'cat /proc/cmdline'; says =
typed 'timedatectl list-timezones'; says Europe/Vienna
typed 'ip address'; says 'inet 10\.'
typed 'ip -statistics link'; says errors
# A bridge stands in for a bond: it is also the master of its ports, but does not need the bonding kernel module.
ip link add typed0 type bridge && ip link add port0 master typed0 type veth peer name port1
typed 'ip -brief link show master {}' {}=typed0; says '^port0@port1 +DOWN '; [ "$(wc -l <<<"$output")" = 1 ]
typed 'ss -ulpn'; says ':5405 .*corosync'
typed 'iptables -S'; says '^-P INPUT'
nft add table inet typed
typed 'nft list ruleset'; says 'table inet typed'
typed 'nft -a list ruleset'; says 'table inet typed.*handle'
typed 'sshd -T'; says authorizedkeysfile
typed 'lsblk --nodeps -o NAME,SERIAL'; says 'NAME +SERIAL'
typed 'du -xh / | sort -h | tail'; says /usr

mkdir disk && mount -t tmpfs -o ro tmpfs disk
typed 'mount -o remount,rw PATH' PATH=disk; touch disk/file

answer=$'secret\nsecret' typed 'openssl passwd -6'; says '^\$6\$'
touch token && chown nobody token
typed 'chown root {}' {}=token
typed 'chmod 0600 {}' {}=token; [ "$(stat -c %U.%a token)" = root.600 ]
ssh-keygen -q -t ed25519 -N '' -f key && ssh-keygen -e -f key.pub >putty.pub
typed 'ssh-keygen -i -f FILE' FILE=putty.pub; says '^ssh-ed25519 '
echo "pve9 $(cat key.pub)" >known_hosts
typed 'ssh-keygen -R NAME -f FILE' NAME=pve9 FILE=known_hosts; [ ! -s known_hosts ]
mv /etc/ssh/ssh_host_ecdsa_key* .
typed 'ssh-keygen -A'; [ -s /etc/ssh/ssh_host_ecdsa_key ]; mv ssh_host_ecdsa_key* /etc/ssh
cp -a /etc/ssh/ssh_host_* .
typed 'rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh'
[ "$(ssh-keyscan -t ed25519 127.0.0.1 2>/dev/null | grep -v '^#' | cut -d' ' -f3)" = "$(cut -d' ' -f2 /etc/ssh/ssh_host_ed25519_key.pub)" ]
[ "$(cat ssh_host_ed25519_key.pub)" != "$(cat /etc/ssh/ssh_host_ed25519_key.pub)" ]
mv ssh_host_* /etc/ssh && systemctl restart ssh
ssh-keygen -q -p -N secret -f key
answer=$'secret\n\n' typed 'ssh-keygen -p -f {}' {}=key; ssh-keygen -y -P '' -f key >/dev/null

# As on a normal Debian installation, D-Bus has its own copy of the machine ID.
old_machine_id=$(cat /etc/machine-id) && cp --remove-destination /etc/machine-id /var/lib/dbus/machine-id
typed 'rm -f /etc/machine-id /var/lib/dbus/machine-id && systemd-machine-id-setup'; [ "$(cat /etc/machine-id)" != "$old_machine_id" ]
mkdir -p /etc/cloud
typed 'touch /etc/cloud/cloud-init.disabled'
typed 'hostnamectl set-hostname {}' {}="$node"
typed 'hostnamectl hostname {}' {}="$node"; [ "$(hostnamectl --static)" = "$node" ]
typed 'rm /etc/systemd/system/sddc-pve-firewall.service'
