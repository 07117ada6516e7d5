# make.sh KIND: builds a server's disk images from the lab's Debian tree in ./root. Debian packages are installed here, because that is
# faster. Steps that inspect disks or firmware are left to /root/install-grub, which runs on the server's first boot.
#
# NAME, ADDRESS, GATEWAY and MAC identify the server, and KEY is the public key authorised for root. DEBIAN is a mirror, which apt accesses
# with the options in ./apt.conf. CACHE is the directory for renamed kernels.
set -euo pipefail
here=$(dirname "$0") kind=$1 system=$PWD/root root=$PWD/package
mirror=$system/srv/mirror
. "$here/../releases/packages.sh"
. "$here/kernel.sh"
. "$here/proxmox.sh"
umask 022

# in_chroot COMMAND…: runs a command in the server's root file system.
in_chroot() {
    DEBIAN_FRONTEND=noninteractive SYSTEMD_OFFLINE=1 LC_ALL=C unshare --mount --wd "$system" sh -ec \
        'mount -t proc proc proc; mount -t tmpfs tmpfs dev; mknod -m 666 dev/null c 1 3; mknod dev/urandom c 1 9; exec chroot . "$@"' sh "$@"
}
apt() { in_chroot apt-get --quiet --yes --no-install-recommends --option Dpkg::Options::=--force-confold "$@"; }
# write PATH [MODE]: writes stdin to a file on the server.
write() { root=$system put "$@"; }

# Enables the Debian mirror until the disk images are built.
online() {
    cp /etc/resolv.conf /etc/hosts "$system/etc/"
    write etc/apt/apt.conf.d/99online <apt.conf
    echo "deb $DEBIAN $1 main" | write etc/apt/sources.list.d/online.list
    echo 'exit 101' | write usr/sbin/policy-rc.d 755
    apt update
}

# A small initramfs takes a tenth of the time to build.
small_initramfs() {
    printf 'MODULES=list\nCOMPRESSLEVEL=1\nRESUME=none\n' | write etc/initramfs-tools/conf.d/lab
    printf 'virtio_pci\nvirtio_blk\next4\n' | write etc/initramfs-tools/modules
}

# The packages that Proxmox VE needs, except for those that take over part of the system.
base_packages=$(grep -v '^#\|corosync\|chrony\|ifupdown2' "$system/usr/lib/pve-lab/image/packages.txt")
# Preinstalling these packages saves minutes per installation. One kind of server omits them.
preinstalled='dma open-iscsi libknet1t64 libnss3-tools xsltproc'

rented() {
    small_initramfs
    online trixie
    apt install $base_packages busybox zstd e2fsprogs "$@" lvm2- cryptsetup-bin- dnsmasq-base-
    in_chroot dpkg --purge lvm2 cryptsetup-bin
    proxmox_9
}

with_ifupdown() { printf 'source /etc/network/interfaces.d/*\n\nauto lo\niface lo inet loopback\n' | write etc/network/interfaces; }

# The firmware boots a copy of GRUB on the first disk, while the package maintains the copy on the second.
two_efi_partitions() {
    echo 'LABEL=EFI2 /boot/efi vfat umask=0077 0 0' >>"$system/etc/fstab"
    write root/install-grub 755 <<'END'
#!/bin/sh -e
grub-install
mount LABEL=EFI1 /mnt
install -D /boot/efi/EFI/debian/grubx64.efi /mnt/EFI/BOOT/BOOTX64.EFI
umount /mnt
END
}

# A server like Debian's cloud images: BIOS boot, and a bond that cloud-init configures through ifupdown.
cloud() {
    rented $preinstalled grub-cloud-amd64 cloud-init ifenslave netplan-generator-
    with_ifupdown
    echo 'LABEL=EFI1 /boot/efi vfat umask=0077 0 0' >>"$system/etc/fstab"
    printf '#!/bin/sh -e\ntouch /etc/grub.d/enable_cloud\ndpkg-reconfigure -f noninteractive grub-cloud-amd64\n' | write root/install-grub 755
    write etc/cloud/cloud.cfg.d/99-lab.cfg <<END
datasource_list: [NoCloud]
manage_etc_hosts: true
cloud_init_modules: [set_hostname, update_hostname, update_etc_hosts]
cloud_config_modules: []
cloud_final_modules: []
END
    printf 'instance-id: lab\nlocal-hostname: rented\n' | write var/lib/cloud/seed/nocloud/meta-data
    echo '#cloud-config' | write var/lib/cloud/seed/nocloud/user-data
    write var/lib/cloud/seed/nocloud/network-config <<END
version: 2
ethernets:
  ens3: {match: {macaddress: "${MAC}3"}, set-name: ens3}
  ens4: {match: {macaddress: "${MAC}4"}, set-name: ens4}
bonds:
  bond0:
    interfaces: [ens3, ens4]
    parameters: {mode: active-backup, mii-monitor-interval: 100}
    addresses: [$ADDRESS/24]
    gateway4: $GATEWAY
END
}

netplan() {
    rented $preinstalled grub-efi-amd64 efibootmgr ifupdown- dhcpcd-base-
    in_chroot dpkg --purge ifupdown
    rm -rf "$system"/etc/network/interfaces*
    two_efi_partitions
    in_chroot systemctl enable systemd-networkd
    write etc/netplan/50-hoster.yaml 600 <<END
network:
  version: 2
  ethernets:
    ens3:
      mtu: 1450
      addresses: [$ADDRESS/24]
      routes: [{to: default, via: $GATEWAY}, {to: 198.51.100.0/24, via: $GATEWAY}]
END
}

network-manager() {
    rented grub-pc network-manager netplan-generator-
    with_ifupdown
    echo 'grub-pc grub-pc/install_devices multiselect /dev/vda' | in_chroot debconf-set-selections
    printf '#!/bin/sh -e\ngrub-install /dev/vda\n' | write root/install-grub 755
}

# A Proxmox VE 8 node on Debian 12, whose mirrors offer the next release of both.
bookworm() {
    local trixie_tree=$PWD/trixie kernel
    mv "$system" "$trixie_tree"
    mmdebstrap --quiet --variant=apt --aptopt="$PWD/apt.conf" --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*' \
        --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' bookworm "$system" "$DEBIAN"
    rm "$system"/etc/apt/{sources.list,apt.conf.d/99mmdebstrap}
    (cd "$trixie_tree" && cp -a --parents etc/chrony/chrony.conf etc/default/chrony etc/fstab usr/lib/systemd/system/pve-lab-boot.service "$system")
    small_initramfs
    online bookworm
    kernel=$(in_chroot apt-cache depends linux-image-cloud-amd64 | sed -n 's/ *Depends: //p')
    apt install $base_packages corosync chrony ifupdown2 udev kmod busybox zstd e2fsprogs initramfs-tools grub-efi-amd64 efibootmgr "$kernel"
    rm "$system/etc/corosync/corosync.conf"
    two_efi_partitions
    write etc/network/interfaces <<END
auto lo
iface lo inet loopback

iface ens3 inet manual

auto vmbr0
iface vmbr0 inet static
	address $ADDRESS/24
	gateway $GATEWAY
	bridge-ports ens3
	bridge-stp off
	bridge-fd 0
END
    proxmox_8_and_9 "$trixie_tree" "$kernel"
    rm -r "$trixie_tree"
    echo 'deb [trusted=yes] file:/srv/mirror/pve bookworm pve-no-subscription' | write etc/apt/sources.list.d/pve.list
    online bookworm
    apt install proxmox-ve
    apt clean
    online trixie
    apt dist-upgrade --download-only
    mkdir -p "$mirror/debian/pool"
    # apt would interpret the percent sign in an epoch as an escape character.
    for file in "$system"/var/cache/apt/archives/*.deb; do mv "$file" "$mirror/debian/pool/$(basename "${file//%/-}")"; done
    add_to_index debian trixie main $(ls "$mirror/debian/pool")
    # apt reports no origin for a source that has no packages.
    build debian bookworm main lab-base 1
    echo 'deb [trusted=yes] file:/srv/mirror/debian bookworm main' | write etc/apt/sources.list
    mkdir -p "$system/etc/iproute2/rt_tables.d" "$system/var/lib/pve-lab/shared"
    in_chroot systemctl enable pve-lab-boot
    in_chroot systemctl mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer fstrim.timer e2scrub_all.timer
}

# disk FILE SIZE LABEL: creates an image with a BIOS boot partition, an EFI partition, and a Linux partition starting at 66 MiB.
disk() {
    truncate --size="$2" "$1"
    printf 'label: gpt\nstart=1MiB,size=1MiB,type=21686148-6449-6E6F-744E-656564454649\nsize=64MiB,type=uefi\ntype=linux\n' | sfdisk --quiet "$1"
    mkfs.vfat -C -n "$3" efi.img 65536
    dd status=none conv=notrunc,sparse bs=1M seek=2 if=efi.img of="$1"
    rm efi.img
}

echo 'LABEL=system / ext4 defaults 0 0' | write etc/fstab
mkdir -p "$system/boot/efi"
"$kind"

rm -rf "$system"/{etc/apt/apt.conf.d/99online,etc/apt/sources.list.d/online.list,usr/sbin/policy-rc.d,var/lib/apt/lists/*} \
    "$system/usr/lib/systemd/system/systemd-reboot.service.d"
apt clean
name=rented
[ "$kind" != bookworm ] || name=$NAME
echo $name | write etc/hostname
printf '127.0.0.1 localhost\n%s %s\n' "$([ $name = rented ] && echo 127.0.1.1 || echo "$ADDRESS $name.sddc.test")" $name | write etc/hosts
printf 'nameserver %s\noptions timeout:1 attempts:1\n' "$GATEWAY" | write etc/resolv.conf
write root/.ssh/authorized_keys 600 <"$KEY"
in_chroot ssh-keygen -A
in_chroot systemd-machine-id-setup
mkdir -p "$system/boot/efi" "$system/var/log/journal"
# Each of these would add seconds to a boot or a login.
in_chroot systemctl mask e2scrub_reap.service getty.target
mkdir -p "$system/etc/systemd/system-generators"
for generator in debug getty gpt-auto hibernate-resume rc-local run ssh system-update sysv tpm2; do
    ln -s /dev/null "$system/etc/systemd/system-generators/systemd-$generator-generator"
done
write var/lib/systemd/linger/root </dev/null
printf '[Manager]\nDefaultTimeoutStartSec=900\nDefaultDeviceTimeoutSec=900\n' | write etc/systemd/system.conf.d/lab.conf
# Prioritise the operation. Otherwise, processes that only wait for it would take half of the emulated CPU.
printf '[Service]\nCPUWeight=1000\n' | write etc/systemd/system/sddc-pve-operation.service.d/lab.conf
printf '[Slice]\nCPUWeight=20\n' | write etc/systemd/system/user.slice.d/lab.conf
echo off | write var/lib/pve-lab/delays
# Proxmox's ifupdown2 starts after the file systems and its ifupdown2-pre.service. Debian's, which stands in for it, waits for nothing.
printf '[Unit]\nAfter=local-fs.target network-pre.target systemd-udev-trigger.service\n[Service]\nExecStartPre=udevadm settle\n' |
    write usr/lib/systemd/system/networking.service.d/proxmox.conf
# Emulate pvenetcommit.service.
printf '#!/bin/sh\n[ ! -e /etc/network/interfaces.new ] || mv /etc/network/interfaces.new /etc/network/interfaces\n' | write usr/lib/pve-lab/boot 755
printf 'GRUB_TIMEOUT=0\nGRUB_TERMINAL=console\nGRUB_CMDLINE_LINUX="%s"\n' "$OPTIONS" | write etc/default/grub.d/lab.cfg
in_chroot update-initramfs -u -k all
cp "$system"/boot/vmlinuz-* kernel
cp "$system"/boot/initrd.img-* initrd

disk first.img 10G EFI1
disk second.img 80M EFI2
mke2fs -q -F -t ext4 -L system -E offset=$((66 << 20)) -d "$system" first.img 10000M
rm -r "$system"
