# Commands for boot disks. Runs on a node whose rpool works on disk 3 and lacks a second disk. The disks 4 and 5 are empty.
disk=/dev/disk/by-id/virtio-pve1-disk
registered() { grep -qx "$(lsblk -no UUID "$1")" /etc/kernel/proxmox-boot-uuids; }
missing=$(zpool status rpool | awk '$2 == "UNAVAIL" { print $1 }')

typed 'proxmox-boot-tool clean'; [ "$(wc -l </etc/kernel/proxmox-boot-uuids)" = 1 ]
typed 'sgdisk HEALTHY_DISK -R NEW_DISK' HEALTHY_DISK=${disk}3 NEW_DISK=${disk}4
typed 'sgdisk -G NEW_DISK' NEW_DISK=${disk}4; udevadm settle
typed 'proxmox-boot-tool format {} && udevadm trigger --settle {} && proxmox-boot-tool init {}{}' {}=${disk}4-part2{,,} '{}= grub'
registered ${disk}4-part2
typed 'sgdisk -a1 -n1:34:2047 -t1:EF02 -n2:1M:+512M -t2:EF00 -n3:513M:0 -t3:BF01 NEW_DISK' NEW_DISK=${disk}5; udevadm settle
typed 'proxmox-boot-tool format NEW_EFI_PARTITION' NEW_EFI_PARTITION=${disk}5-part2; udevadm trigger --settle ${disk}5-part2
typed 'proxmox-boot-tool init NEW_EFI_PARTITION' NEW_EFI_PARTITION="${disk}5-part2 grub"; registered ${disk}5-part2
typed 'proxmox-boot-tool init {}{}' {}=${disk}5-part2 '{}= grub'
typed 'proxmox-boot-tool refresh'
typed 'zpool replace -f {} {} NEW_ZFS_PARTITION' {}=rpool {}="$missing" NEW_ZFS_PARTITION=${disk}5-part3
typed 'zpool status -g'; says '^[[:space:]]+[0-9]{10,} +ONLINE'
zpool wait -t replace rpool
