# Makes a lab node look like Proxmox VE 8.4 with Ceph Reef to apt, dpkg and the upgrade, and gives it a mirror with both releases.
# The packages are stubs: dpkg and ucf treat them as real packages, but they contain none of Proxmox's programs.
set -euo pipefail
here=$(dirname "$0") mirror=/srv/mirror root=/root/package
export DEBIAN_FRONTEND=noninteractive

. "$here/packages.sh"

# proxmox SUITE MANAGER CLUSTER KERNEL: builds the packages of one release. The last three arguments are versions.
proxmox() {
    local repository=(pve "$1" pve-no-subscription)
    put usr/bin/pve8to9 755 <"$here/pve8to9"
    echo "# of $1" | put etc/lab-edited.conf
    { echo "# of $1"; cat /root/lvm.conf; } | put etc/lvm/lvm.conf
    if [ "$1" = trixie ]; then
        put etc/apt/sources.list.d/pve-enterprise.sources </root/pve-enterprise.sources
        { echo "# of $1"; cat /usr/share/openssh/sshd_config; } | put usr/share/pve-manager/sshd_config
        put DEBIAN/postinst 755 <<'END'
#!/bin/sh -e
[ ! -e /root/postinst-fails ] || { echo 'a storage plugin does not load' >&2; exit 1; }
ucf /usr/share/pve-manager/sshd_config /etc/ssh/sshd_config
systemctl try-restart pvedaemon pveproxy
END
        # A scenario interrupts the upgrade here, which leaves pve-manager half-installed.
        printf '#!/bin/sh\n[ ! -p /root/unpacking ] || cat /root/unpacking\n' | put DEBIAN/preinst 755
    fi
    build "${repository[@]}" pve-manager "$2" "Depends: pve-cluster (= $3)" 'Replaces: lvm2'
    [ "$1" != trixie ] || printf '#!/bin/sh\nsystemctl restart corosync pve-cluster\n' | put DEBIAN/postinst 755
    build "${repository[@]}" pve-cluster "$3"
    echo kernel | put "boot/vmlinuz-$4-pve"
    echo initramfs | put "boot/initrd.img-$4-pve"
    build "${repository[@]}" proxmox-default-kernel "$4"
    build "${repository[@]}" proxmox-ve "${2%.*}.0" "Depends: pve-manager (>= $2), proxmox-default-kernel (>= $4)"
    build debian "$1" main lab-base "$2"
}

rm -rf $mirror $root
cp /etc/lvm/lvm.conf /root/
mv /etc/apt/sources.list.d/pve-enterprise.sources /root/
rm -f /etc/apt/sources.list.d/*
proxmox bookworm 8.4.14 8.1.2 6.8.12-15
proxmox trixie 9.1.10 9.1.6 6.17.2-1
build debian bookworm-backports main lab-backport 1
build vendor bookworm main lab-agent 1

# Debian's Ceph stays installed, but a stub package takes over its name. The `ceph` wrapper in this directory reports the stub's release.
real_version=$(dpkg-query --showformat='${Version}' --show ceph-common)
for version in reef:bookworm:18.2.8-pve1 squid:bookworm:19.2.3-pve1~bpo12 squid:trixie:19.2.3-pve1; do
    IFS=: read -r name suite version <<<"$version"
    echo "${version%%-*}" | put usr/share/ceph/release
    build "ceph-$name" "$suite" no-subscription ceph-common "$version" "Provides: ceph-common (= $real_version)"
done
rm /var/lib/dpkg/info/ceph-common.*
: >/var/lib/dpkg/info/ceph-common.list
install -m 755 "$here/ceph" /usr/local/bin/ceph

echo "deb [trusted=yes] file:$mirror/debian bookworm main # our mirror of bookworm
deb [trusted=yes] file:$mirror/debian bookworm-backports main" >/etc/apt/sources.list
echo "deb [trusted=yes] file:$mirror/ceph-reef bookworm no-subscription" >/etc/apt/sources.list.d/ceph.list
printf 'Types: deb\nURIs: file:%s/pve\nSuites: bookworm\nComponents: pve-no-subscription\nTrusted: yes\n' $mirror \
    >/etc/apt/sources.list.d/pve.sources
dpkg --force-confnew --install $mirror/pve/pool/*_[68].*.deb $mirror/debian/pool/lab-base_8*.deb $mirror/ceph-reef/pool/*.deb >/dev/null 2>&1
apt-get -qq update
echo 'mine = 1' >>/etc/lab-edited.conf
printf 'devices {\n     # added by pve-manager to avoid scanning ZFS zvols and Ceph rbds\n     global_filter=["r|/dev/zd.*|","r|/dev/rbd.*|"]\n}\n' \
    >>/etc/lvm/lvm.conf

# Each daemon records the release that is installed when it starts.
mkdir -p /var/lib/pve-lab/shared/ceph
for kind in mon mgr osd mds; do
    mkdir -p /etc/systemd/system/ceph-$kind@.service.d
    printf '[Service]\nExecStartPre=+/usr/local/bin/ceph started %s %%i\n' $kind >/etc/systemd/system/ceph-$kind@.service.d/release.conf
    for data in "/var/lib/ceph/$kind"/ceph-*; do [ ! -d "$data" ] || ceph started $kind "${data##*/ceph-}"; done
done
systemctl daemon-reload
