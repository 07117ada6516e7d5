# What the emulator lacks. No scenario runs this. On pve1 of a throwaway cluster of genuine nodes, with the container 101 stopped:
#   cat typed.sh proxmox.sh | ssh root@pve1 'cat >typed && bash typed'
typed 'pvenode cert info'; says 'pve-ssl.pem'; says 'fingerprint'
typed 'pve-firewall compile'; says 'firewall'
typed 'ifreload -a'
typed 'pve8to9 --full'; says SUMMARY

printf 'local: 101-0\n\ttarget pve2\n\tdisable\n' >/etc/pve/replication.cfg
typed 'pvesr list'; says 101-0
typed 'pvesr delete JOB' JOB=101-0; grep -q remove_job /etc/pve/replication.cfg
: >/etc/pve/replication.cfg

pvesm add dir typed --path /srv/typed --content images,rootdir
typed 'pct move-volume ID DISK TO' ID=101 DISK=rootfs TO=typed; grep -q '^rootfs: typed:' /etc/pve/lxc/101.conf
pvesm add dir former --path /srv/former --content images
qm create 900 --scsi0 former:0.01
typed 'qm disk move ID DISK TO' ID=900 DISK=scsi0 TO=typed; grep -q '^scsi0: typed:' /etc/pve/qemu-server/900.conf

# With a key or a certificate these would call a service on the internet, so they only get as far as asking for one.
refusal='key: value does not match' typed 'pvesubscription set KEY' KEY=none
refusal='No current .custom. certificate' typed 'pvenode acme cert renew'
