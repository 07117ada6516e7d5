#!/bin/sh
# Runs once during the image build, without network access. Combines Debian, the units and the emulator into a node.
set -eu
here=/usr/lib/pve-lab/image

# Remove the identity from the image. Each node generates its own on first boot.
rm -f /etc/ssh/ssh_host_* /etc/hostname /etc/hosts /etc/resolv.conf 2>/dev/null || true
: >/etc/machine-id
rm -f /var/lib/dbus/machine-id
mkdir -p /var/log/journal

# Set up root as Proxmox VE does, with password login over SSH permitted.
echo 'root:Secret123!' | chpasswd
install -d -m 0700 /root/.ssh
sed -i 's/^#\?PermitRootLogin .*/PermitRootLogin yes/' /etc/ssh/sshd_config
# Older clients prefer this key exchange, which takes more CPU time than the rest of a login.
echo 'KexAlgorithms -sntrup*' >/etc/ssh/sshd_config.d/lab.conf

# Debian's ifupdown2 fails without this directory.
mkdir -p /etc/iproute2/rt_tables.d

[ ! -d /srv/debian ] || exec sh "$here/debian/setup.sh"

# Debian ships an example file. On Proxmox VE, the file exists only on cluster members.
rm -f /etc/corosync/corosync.conf

# Configure the Proxmox repositories as the Proxmox VE installer does. None of them is reachable from the lab.
rm -f /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/99mmdebstrap
install -d /etc/apt/sources.list.d /var/lib/apt/lists/partial
# Syncing is unnecessary, because killing a container loses no written data.
echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/lab
echo 'Acquire::Retries "0";' >/etc/apt/apt.conf.d/80lab
print_apt_source() {
    printf 'Types: deb\nURIs: %s\nSuites: trixie\nComponents: %s\nSigned-By: /usr/share/keyrings/proxmox-archive-keyring.gpg\n' "$@"
}
print_apt_source https://enterprise.proxmox.com/debian/pve pve-enterprise >/etc/apt/sources.list.d/pve-enterprise.sources
print_apt_source https://enterprise.proxmox.com/debian/ceph-squid enterprise >/etc/apt/sources.list.d/ceph.sources
# The packages that `pveceph install` needs are in a local repository on the node.
if [ -d /srv/repository ]; then
    cd /srv/repository
    for file in *.deb; do
        dpkg-deb --field "$file"
        printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$file")" "$(sha256sum "$file" | cut -d' ' -f1)"
    done >Packages
    echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list.d/lab.list
    cd /
fi

# Link the emulator under the names of the Proxmox VE commands.
chmod 0755 /usr/lib/pve-lab/pve-lab /usr/lib/pve-lab/boot
grep -v '^#' "$here/links.txt" | while read -r link; do ln -sf /usr/lib/pve-lab/pve-lab "$link"; done
install -d /var/lib/pve-lab/shared /var/lib/pve-cluster /var/lib/vz /var/log/pve/tasks
# Calls that the emulator does not model are logged here, so every user needs write access.
install -m 0666 /dev/null /var/lib/pve-lab/not-modelled

# Make dpkg report the Proxmox VE packages as installed.
grep -v '^#' "$here/pve-packages.txt" | while read -r name version; do
    cat >>/var/lib/dpkg/status <<EOF
Package: $name
Status: install ok installed
Priority: optional
Section: admin
Maintainer: lab of the sddc.pve collection
Architecture: all
Version: $version
Description: stands in for the Proxmox VE package of this name

EOF
    : >"/var/lib/dpkg/info/$name.list"
done

# Tune Ceph for a small host without touching the configuration that Proxmox VE manages: every daemon reads these settings from its
# environment. The manager module "restful", which is enabled by default, does not load with Debian's Python.
if [ -e /usr/bin/ceph-mon ]; then
    cat >/etc/default/ceph <<'EOF'
TCMALLOC_MAX_TOTAL_THREAD_CACHE_BYTES=16777216
CEPH_ARGS="--osd-memory-target=939524096 --osd-mclock-skip-benchmark=true --mon-data-avail-warn=1 --mon-data-avail-crit=0 --mon-election-timeout=2 --mgr-initial-modules=iostat"
EOF
    # Debian's python3-bcrypt does not load in the manager's interpreters, yet every manager module imports it. A stub is enough, because
    # only modules with their own user accounts call it, and none of those runs here.
    cat >/usr/share/ceph/mgr/bcrypt.py <<'EOF'
def gensalt(*_):
    raise NotImplementedError("the lab's managers have no bcrypt")


hashpw = checkpw = gensalt
EOF
    # A manager imports all modules at every start, and cannot write their bytecode.
    (cd /usr/share/ceph/mgr && rm -rf influx insights localpool mirroring osd_perf_query osd_support selftest telegraf test_orchestrator)
    # The `ceph` command spends most of its time preparing the arguments of commands that cannot match. These edits do not change its results.
    parser=/usr/lib/python3/dist-packages/ceph_argparse.py
    sed -i -e '/^def matchnum/,/^ *for desc/s/copy.deepcopy(signature)/map(copy.deepcopy, signature)/' \
        -e 's/if re.match(goodchars, c)/if not goodchars or re.match(goodchars, c)/' "$parser"
    python3 -m compileall -q /usr/share/ceph/mgr "$parser"
    # Without udevd, the udev database is empty and lsblk would report that no disk has a file system.
    mv /usr/bin/lsblk /usr/lib/pve-lab/lsblk
    cat >/usr/bin/lsblk <<'EOF'
#!/bin/sh
exec /usr/lib/pve-lab/lsblk --properties-by=blkid "$@"
EOF
    chmod 0755 /usr/bin/lsblk
fi

systemctl enable --quiet pve-lab-boot ssh chrony corosync pve-cluster pvedaemon pveproxy \
    pvestatd pvescheduler pve-ha-lrm pve-ha-crm spiceproxy pve-firewall pve-guests
# These are installed on every node but enabled only where they are set up. corosync-qdevice cannot start without a device in corosync.conf.
systemctl disable --quiet corosync-qdevice corosync-qnetd
# Mask units that make no sense in a container or that would contact a mirror in the middle of a test.
systemctl mask --quiet getty.target console-getty.service systemd-udevd.service \
    apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer fstrim.timer e2scrub_all.timer \
    nvmf-autoconnect.service networking.service
systemctl set-default --quiet multi-user.target
rm -rf /var/cache/apt/*.bin
# Mark the caches as up to date, so that nodes do not rebuild them on first boot.
touch /etc/.updated /var/.updated
