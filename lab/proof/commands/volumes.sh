# Commands that need a node with its own kernel. Runs on a node with osd.0 to osd.2 and the empty disk /dev/vde, and
# restores that state.
typed 'dmesg'; says vde
typed 'ceph-volume lvm create --data DISK' DISK=/dev/vde; says 'create successful'
typed 'ceph-volume lvm list {}' {}=/dev/vde; says "cluster fsid +$(ceph fsid)"
systemctl stop ceph-osd@3
typed 'ceph-volume lvm activate --all'; systemctl is-active --quiet ceph-osd@3
systemctl stop ceph-osd@3
await 'ceph osd down 3 && ceph osd purge 3 --force'
typed 'ceph-volume lvm zap --destroy {}' {}=/dev/vde; [ -z "$(wipefs /dev/vde)" ]
