# Commands that the emulator does not implement. Runs on a real Proxmox VE node that is discarded afterwards. No cluster
# or guests are required.
typed 'pvenode cert info'; says 'pve-ssl.pem'; says 'fingerprint'
typed 'pve-firewall compile'; says 'iptables cmdlist'
typed 'ifreload -a'
typed 'pve8to9 --full'; says SUMMARY
pveum user modify root@pam --enable 0
typed 'pveum user modify root@pam --enable 1 --expire 0'; grep -q '^user:root@pam:1:0:' /etc/pve/user.cfg

pvesm add dir typed --path /srv/typed --content images,rootdir
pvesm add dir former --path /srv/former --content images,rootdir
# A container volume of size 0 is a directory, which needs no loop device.
pvesm alloc former 901 subvol-901-disk-0.subvol 0 --format subvol
touch /srv/former/images/901/subvol-901-disk-0.subvol/kept
printf 'arch: amd64\nostype: unmanaged\nrootfs: former:901/subvol-901-disk-0.subvol,size=0T\n' >/etc/pve/lxc/901.conf
typed 'pct move-volume ID DISK TO' ID=901 DISK=rootfs TO=typed; grep -q '^rootfs: typed:' /etc/pve/lxc/901.conf
[ -e /srv/typed/images/901/subvol-901-disk-0.subvol/kept ]
qm create 900 --scsi0 former:0.015625
typed 'qm disk move ID DISK TO' ID=900 DISK=scsi0 TO=typed; grep -q '^scsi0: typed:' /etc/pve/qemu-server/900.conf
qm set 900 --kvm 0 --memory 64; qm start 900; qm suspend 900
typed 'qm resume {}' {}=900; [ "$(qm status 900)" = 'status: running' ]
qm stop 900
qm set 900 --lock backup; typed '{} unlock {}' {}=qm {}=900; [ "$(grep -c ^lock: /etc/pve/qemu-server/900.conf)" = 0 ]
pct set 901 --lock backup; typed '{} unlock {}' {}=pct {}=901; [ "$(grep -c ^lock: /etc/pve/lxc/901.conf)" = 0 ]
typed 'pvesm set STORAGE --nodes NODES' STORAGE=former NODES="$(hostname)"; grep -q "nodes $(hostname)" /etc/pve/storage.cfg

# Merges two IDs of one storage. A unit test runs the complete sed script.
pvesm add dir second --path /srv/typed --content iso
typed 'pvesm set {}{}' {}=second {}=' --content images,rootdir'
typed "grep -lsFw {} {} | xargs -r sed -Ei '{}'" {}=typed {}='/etc/pve/nodes/*/*/*.conf' {}='s/: typed:/: second:/'
pvesm alloc second 900 vm-900-cloudinit.raw 4M
typed 'pvesm free {}:{}' {}=second {}=900/vm-900-cloudinit.raw; [ ! -e /srv/typed/images/900/vm-900-cloudinit.raw ]
typed 'pvesm remove {}' {}=typed; [ -e "$(pvesm path "$(qm config 900 | sed -n 's/^scsi0: \([^,]*\).*/\1/p')")" ]

printf 'local: 901-0\n\ttarget pve2\n\tdisable\n' >/etc/pve/replication.cfg
typed 'pvesr list'; says 901-0
typed 'pvesr status'; says LastSync
: >/etc/pve/replication.cfg

printf 'local: 901-0\n\ttarget pve2\n\tdisable\n' >/etc/pve/replication.cfg
# A single node has no target, so this shows only that the arguments are understood.
typed 'pvesr create-local-job {} {}' {}=901-1 {}='absent 2>&1 | cat'; says "Target 'absent' does not exist"
typed 'pvesr enable {}' {}=901-0; [ "$(grep -c 'disable' /etc/pve/replication.cfg)" = 0 ]
typed 'pvesr disable {}' {}=901-0; grep -q disable /etc/pve/replication.cfg
typed 'pvesr schedule-now {}' {}=901-0
typed 'pvesr delete {}' {}=901-0; grep -q remove_job /etc/pve/replication.cfg
: >/etc/pve/replication.cfg
mkdir -p /etc/pve/nodes/other/lxc
typed 'mv /etc/pve/nodes/{}/{}/{}.conf /etc/pve/nodes/{}/{}/' {}="$(hostname)" {}=lxc {}=901 {}=other {}=lxc
grep -q '"901": { "node": "other"' /etc/pve/.vmlist
mv /etc/pve/nodes/other/lxc/901.conf /etc/pve/lxc/; rm -r /etc/pve/nodes/other

pvesh create /cluster/sdn/zones --zone typed --type simple; pvesh create /cluster/sdn/vnets --vnet typed1 --zone typed
typed 'pvesh set /cluster/sdn'; await 'ip link show typed1'
rm /etc/network/interfaces.d/sdn; ifreload -a
typed 'pvesh set /nodes/{}/network' {}="$(hostname)"; ip link show typed1

systemctl stop pve-cluster
echo damaged >/var/lib/pve-cluster/config.db
typed 'mv /var/lib/pve-cluster /var/lib/pve-cluster.damaged'
systemctl start pve-cluster; [ -e /etc/pve/.members ]
