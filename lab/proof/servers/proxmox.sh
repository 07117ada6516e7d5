# Builds the stub Proxmox packages for a server, with the same dependencies as the originals (pve-kernel, debian/control.in).
# The emulator's packages come from /srv/proxmox in the lab's Debian tree.
repository=(pve trixie pve-no-subscription)
services='pve-cluster pvedaemon pveproxy pvestatd pvescheduler pve-ha-lrm pve-ha-crm spiceproxy pve-firewall pve-guests'

# kernel TREE VERSION: packages the Debian kernel in TREE as Proxmox's VERSION-pve, with the modules that a virtual machine needs.
kernel() {
    local original release=$2-pve file
    original=$(ls "$1/usr/lib/modules")
    mkdir -p "$CACHE"
    (flock 9; [ -e "$CACHE/$original-$release" ] || rename_kernel "$1/boot/vmlinuz-$original" "$original" "$release" "$CACHE/$original-$release") 9>"$CACHE/lock"
    put "boot/vmlinuz-$release" <"$CACHE/$original-$release"
    put "boot/config-$release" <"$1/boot/config-$original"
    local modules=$root/usr/lib/modules/$release
    mkdir -p "$modules"
    (cd "$1/usr/lib/modules/$original" && cp -r --parents modules.{order,builtin*} \
        kernel/{crypto,lib,net/{802,8021q,bridge,core,llc,tls,netfilter,ipv[46]/netfilter},fs/{autofs,binfmt_misc.*,efivarfs,fat,nls/nls_{ascii,cp437}.*}} \
        kernel/drivers/{block/virtio_blk.*,net/{bonding,net_failover.*,virtio_net.*}} "$modules")
    find "$modules" -name '*.xz' -exec xz --decompress {} +
    for file in postinst postrm; do
        put DEBIAN/$file 755 <<END
#!/bin/sh -e
case \$1 in configure) depmod $release ;; remove) ;; *) exit ;; esac
DEB_MAINT_PARAMS=\$1 run-parts --verbose --exit-on-error --arg=$release --arg=/boot/vmlinuz-$release /etc/kernel/$file.d
END
    done
    build "${repository[@]}" "proxmox-kernel-$release-signed" "$2" 'Depends: busybox, initramfs-tools | linux-initramfs-tool' \
        'Recommends: grub-pc | grub-efi-amd64 | grub-efi-ia32 | grub-efi-arm64'
    build "${repository[@]}" proxmox-kernel-6.17 "$2" "Depends: proxmox-kernel-$release-signed" 'Provides: linux-image-amd64, linux-image-generic'
}

# grub SUFFIX: repackages the files in ./grub, because Proxmox ships its own GRUB builds. Their scripts reinstall the boot loader.
grub() {
    local file
    for file in grub/*.deb; do
        dpkg-deb --raw-extract "$file" "$root"
        sed -i -E "/^Version:/s/\$/$1/; s/(grub[a-z0-9-]* \\(= [^)]*)/\\1$1/g" "$root/DEBIAN/control"
        pack "${repository[@]}" "$(dpkg-deb --field "$file" Package)$1.deb"
    done
}

sign() { gpg --homedir keys --batch --yes --clearsign --output "$mirror"/pve/dists/trixie/{InRelease,Release}; }

# copy_packages TREE NAME…: publishes the emulator's packages unchanged.
copy_packages() {
    local name
    for name in "${@:2}"; do
        cp "$1/srv/proxmox/pve/$name.deb" "$mirror/pve/pool/"
        add_to_index "${repository[@]}" "$name.deb"
    done
}

# Builds the mirror for a Debian 13 server. Replacing dists with dists-later makes it offer a newer kernel and a newer GRUB.
proxmox_9() {
    mkdir -p grub "$system/grub" && mkdir -m 700 keys
    in_chroot sh -ec 'cd /grub; apt-get download $(dpkg-query --show --showformat="\${db:Status-Status} \${Package}\n" "grub*" | sed -n "s/^installed //p")'
    mv "$system"/grub/* grub/
    rmdir "$system/grub"
    kernel "$system" 6.17.2-1
    grub +pmx1
    build "${repository[@]}" proxmox-default-kernel 2.0.2 'Depends: proxmox-kernel-6.17'
    copy_packages "$system" proxmox-ve pve-manager pve-cluster pve-container pve-firewall pve-ha-manager qemu-server
    gpg --homedir keys --batch --passphrase '' --quick-generate-key lab ed25519 sign never
    gpg --homedir keys --export >"$mirror/proxmox-archive-keyring-trixie.gpg"
    sign
    if [ "$kind" = cloud ]; then
        cp -r "$mirror/pve/dists" dists
        kernel "$system" 6.17.4-1
        grub +pmx2
        # The kernel recommends this package, which fails to install on this server.
        in_chroot sh -ec 'cd /srv/mirror/pve/pool; apt-get download grub-pc'
        rm grub/* && mv "$mirror"/pve/pool/grub-pc_*.deb grub/
        grub +pmx2
        sign
        mv "$mirror"/pve/dists{,-later}
        mv dists "$mirror/pve/"
    fi
    gpgconf --homedir keys --kill gpg-agent
    rm -r grub keys "$system/srv/proxmox"
}

# manager TREE VERSION: packages the emulator for a node on which Proxmox VE is already installed.
manager() {
    dpkg-deb --extract "$1/srv/proxmox/pve/pve-manager.deb" "$root"
    [ "${repository[1]}" = trixie ] || rm -r "$root/etc/apt"
    put usr/bin/pve8to9 755 <"$here/../releases/pve8to9"
    printf '#!/bin/sh -e\nsystemctl enable %s\n[ -z "$2" ] || { systemctl daemon-reload; systemctl try-restart pve-cluster pvedaemon pveproxy; }\n' \
        "$services" | put DEBIAN/postinst 755
    build "${repository[@]}" pve-manager "$2" 'Depends: corosync, ifupdown2, python3'
}

# proxmox_8_and_9 TREE KERNEL: Proxmox VE 8 runs the Debian 12 kernel KERNEL, and Proxmox VE 9 runs the Debian 13 kernel in TREE.
proxmox_8_and_9() {
    kernel "$1" 6.17.2-1
    build "${repository[@]}" proxmox-default-kernel 2.0.2 'Depends: proxmox-kernel-6.17'
    manager "$1" 9.1.10
    copy_packages "$1" pve-cluster
    build "${repository[@]}" proxmox-ve 9.1.0 'Depends: pve-manager (>= 9), pve-cluster, proxmox-default-kernel (>= 2)'
    repository[1]=bookworm
    build "${repository[@]}" proxmox-default-kernel 1.1.0 "Depends: $2"
    manager "$1" 8.4.14
    build "${repository[@]}" pve-cluster 8.1.2
    build "${repository[@]}" proxmox-ve 8.4.0 'Depends: pve-manager, pve-cluster, proxmox-default-kernel'
}
