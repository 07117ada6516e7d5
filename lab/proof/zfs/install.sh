# Functions that copy the running system to a mirror on the disks 1 and 2, as the installer of Proxmox VE lays it out.
set -euo pipefail
disks=(/dev/disk/by-id/virtio-pve1-disk{1,2})

# install_system OPTIONS: the kernel will get these options.
install_system() {
    local disk
    for disk in "${disks[@]}"; do
        sgdisk -n2:1M:+512M -t2:EF00 -n3:513M:0 -t3:BF01 "$disk"
        udevadm settle
        sgdisk -a1 -n1:34:2047 -t1:EF02 "$disk"
    done
    udevadm settle
    zpool create -f -o cachefile=none -o ashift=12 -O compression=off -O mountpoint=none -R /target rpool mirror "${disks[@]/%/-part3}"
    zfs create rpool/ROOT
    zfs create -o mountpoint=/ rpool/ROOT/pve-1
    zpool set bootfs=rpool/ROOT/pve-1 rpool
    # The compiler, Perl and the sources were needed only to build the kernel module.
    tar -c -C / --one-file-system --exclude=./{target,var/lib/dkms,usr/{src,include,libexec/gcc,share/perl}} \
        --exclude=./usr/lib/{gcc,'linux-kbuild-*',x86_64-linux-gnu/{perl,'lib*san.so*'}} . | tar -x -C /target
    echo "root=ZFS=rpool/ROOT/pve-1 boot=zfs $1" >/target/etc/kernel/cmdline
    mkdir -p /target/etc/default/grub.d
    printf 'GRUB_TIMEOUT=0\nGRUB_CMDLINE_LINUX="%s"\n' "$(</target/etc/kernel/cmdline)" >/target/etc/default/grub.d/zfs.cfg
    zpool export rpool
}

# make_bootable MODE: sets both EFI partitions up for bios, systemd-boot or grub. The machine must run with UEFI.
make_bootable() {
    local disk
    zpool import -d /dev/disk/by-id -o cachefile=none -R /target rpool
    rm -f /target/etc/kernel/proxmox-boot-uuids
    for disk in "${disks[@]}"; do
        mkfs.vfat -F 32 "$disk-part2"
        udevadm trigger --settle "$disk-part2"
        unshare --mount --propagation private sh -ec '
            for directory in dev proc run sys; do mount --rbind /$directory /target/$directory; done
            [ "$1" != bios ] || mount -t tmpfs tmpfs /target/sys/firmware
            chroot /target proxmox-boot-tool init "$2" $([ "$1" != grub ] || echo grub)' sh "$1" "$disk-part2"
    done
    zpool export rpool
    sync
}
