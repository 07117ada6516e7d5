#!/bin/sh
# Turns the image into a rented Debian server. Its Proxmox VE parts are moved into packages in a signed repository, /srv/proxmox.
# The packages have the same names as Proxmox's, and reproduce the behaviour of the originals that can lock an administrator out.
set -eu
here=/usr/lib/pve-lab/image
pool=/srv/proxmox/pve
kernel=6.17.2-1-pve
mkdir -p "$pool/dists/trixie/pve-no-subscription/binary-amd64" /tmp/packages
cd /tmp/packages

# package NAME VERSION [DEPENDS [RECOMMENDS]]: builds a package from the directory NAME. Reads the postinst script from stdin.
package() {
    mkdir -p "$1/DEBIAN"
    printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: lab\nDepends: %s\nDescription: stands in for Proxmox\n' \
        "$1" "$2" "${3:-base-files}" >"$1/DEBIAN/control"
    [ -z "${4:-}" ] || echo "Recommends: $4" >>"$1/DEBIAN/control"
    { printf '#!/bin/sh\nset -e\n'; cat; } >"$1/DEBIAN/postinst"
    chmod 0755 "$1/DEBIAN/postinst"
    dpkg-deb --build -Znone "$1" "$pool/$1.deb" >/dev/null
}
index() {
    for file in *.deb; do
        dpkg-deb --field "$file"
        printf 'Filename: %s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$file")" "$(sha256sum "$file" | cut -d' ' -f1)"
    done
}
version() { sed -n "s/^$1 //p" "$here/pve-packages.txt"; }

# A container has no kernel, and no disk for GRUB to probe.
if ! ls /boot/vmlinuz-* >/dev/null 2>&1; then
    mkdir -p linux-image-amd64/boot
    echo none >linux-image-amd64/boot/vmlinuz-6.12.48+deb13-amd64
    package linux-image-amd64 6.12.48-1 </dev/null
    package linux-headers-amd64 6.12.48-1 linux-image-amd64 </dev/null
    dpkg --install "$pool"/linux-*.deb >/dev/null
    rm "$pool"/linux-*.deb
    # grub-pc fails to configure, as it does on a cloud image where no install disk is selected.
    echo 'exit 1' | package grub-pc 2.12-9
    install "$here/debian/grub-probe" /usr/sbin/grub-probe
    mkdir -p /boot/grub
    update-grub 2>/dev/null
    systemctl mask --quiet getty.target console-getty.service systemd-udevd.service
fi

mkdir -p proxmox-default-kernel/boot
echo none >"proxmox-default-kernel/boot/vmlinuz-$kernel"
loaders='grub-pc | grub-efi-amd64 | grub-efi-ia32 | grub-efi-arm64'
echo update-grub | package proxmox-default-kernel 2.0.2 base-files "$loaders"
# The kernel that a later update installs.
package proxmox-kernel-6.17.4-1-pve-signed 6.17.4-1 base-files "$loaders" </dev/null

units=/usr/lib/systemd/system
for path in /usr/lib/pve-lab/pve-lab /usr/share/perl5/PVE $units/corosync.service.d \
    $(ls $units/pve*.service $units/spiceproxy.service $units/watchdog-mux.service | grep -v pve-lab-boot); do
    mkdir -p "pve-manager${path%/*}"
    mv "$path" "pve-manager$path"
done
chmod 0755 pve-manager/usr/lib/pve-lab/pve-lab
grep -v '^#' "$here/links.txt" | while read -r link; do
    mkdir -p "pve-manager${link%/*}"
    ln -s /usr/lib/pve-lab/pve-lab "pve-manager$link"
done
install -d pve-manager/var/lib/pve-cluster pve-manager/var/lib/vz pve-manager/var/log/pve/tasks pve-manager/etc/apt/sources.list.d
printf 'Types: deb\nURIs: https://enterprise.proxmox.com/debian/pve\nSuites: trixie\nComponents: pve-enterprise\n' \
    >pve-manager/etc/apt/sources.list.d/pve-enterprise.sources
package pve-manager "$(version pve-manager)" \
    "$(grep -v '^#\|^$\|qnetd\|chrony' "$here/packages.txt" | paste -sd,),postfix | mail-transport-agent" <<'END'
# Like Proxmox's ifupdown2, stage a file for the next boot and then reload, which fails without /run/network.
printf 'auto lo\niface lo inet loopback\n' >/etc/network/interfaces.new
[ -d /run/network ] || { echo "error: Another instance of this program is already running." >&2; exit 89; }
ifreload -a
systemctl stop corosync corosync-qdevice
systemctl disable --quiet corosync-qdevice
[ -e /etc/corosync/authkey ] || rm -f /etc/corosync/corosync.conf
systemctl enable --quiet pve-cluster pvedaemon pveproxy pvestatd pvescheduler pve-ha-lrm pve-ha-crm spiceproxy pve-firewall pve-guests
systemctl start pveproxy || true
END
parts="pve-cluster pve-container pve-firewall pve-ha-manager qemu-server"
for name in $parts; do package "$name" "$(version "$name")" </dev/null; done
package proxmox-ve "$(version proxmox-ve)" "$(echo $parts pve-manager proxmox-default-kernel | tr ' ' ,)" </dev/null

cd "$pool"
index >dists/trixie/pve-no-subscription/binary-amd64/Packages
cd dists/trixie
export GNUPGHOME=/tmp/packages
gpg --quiet --batch --passphrase '' --quick-generate-key lab ed25519 sign never 2>/dev/null
gpg --export >/srv/proxmox/proxmox-archive-keyring-trixie.gpg
list=pve-no-subscription/binary-amd64/Packages
printf 'Codename: trixie\nArchitectures: amd64\nComponents: pve-no-subscription\nDate: %s\nSHA256:\n %s %s %s\n' \
    "$(date -Ru -d yesterday)" "$(sha256sum <$list | cut -d' ' -f1)" "$(stat -c %s $list)" $list | gpg --clearsign >InRelease

cd /srv/debian
index >Packages
rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /tmp/packages /Dockerfile
echo 'deb [trusted=yes] file:/srv/debian ./' >/etc/apt/sources.list.d/debian.list
echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/lab
install -d /var/lib/pve-lab/shared
install "$here/debian/boot" /usr/lib/pve-lab/boot
# The boot script stands in for GRUB, so it must run before everything that a real boot would start.
install -d $units/pve-lab-boot.service.d
printf '[Unit]\nBefore=local-fs.target\n' >$units/pve-lab-boot.service.d/grub.conf
systemctl enable --quiet pve-lab-boot ssh
systemctl mask --quiet apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer fstrim.timer e2scrub_all.timer
systemctl set-default --quiet multi-user.target
