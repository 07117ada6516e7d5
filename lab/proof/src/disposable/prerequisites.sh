# Describes a host, and prints a remedy for each prerequisite that it lacks. NUMBER is its position on the command line, and ADDRESS its
# address. NEEDS_POOL is 1 if the scenario with ZFS replication is to run.
missing() { echo "missing: $*"; }
needs_packages() {
    apt-get update -qq --error-on=any >/dev/null 2>&1 ||
        missing 'make "apt-get update" succeed; without a subscription, replace the enterprise repositories with pve-no-subscription'
    local package
    for package; do
        apt-cache show "$package" >/dev/null 2>&1 || missing "add a repository that has the package $package"
    done
}

echo "name: $(hostname)"
echo "system: $(pveversion 2>/dev/null || { . /etc/os-release; echo "$PRETTY_NAME"; })"
echo "system: virtualisation: $(systemd-detect-virt)"
echo "system: root file system: $(findmnt -no FSTYPE /)"
if [ -d /sys/firmware/efi ]; then echo 'system: UEFI'; else echo 'system: no UEFI'; fi

[ ! -e /etc/corosync/corosync.conf ] || missing 'it is a member of a cluster: use a freshly installed host'
! compgen -G '/etc/pve/nodes/*/*/[0-9]*.conf' >/dev/null || missing 'it has guests: use a freshly installed host'

if [ "$NUMBER" = 4 ]; then
    [ -z "$(corosync-qnetd-tool -l 2>/dev/null)" ] || missing 'its QNetd serves a cluster: use a freshly installed host'
    needs_packages corosync-qnetd
elif ! pveversion 2>/dev/null | grep -q '^pve-manager/9\.'; then
    missing 'install Proxmox VE 9'
else
    needs_packages prometheus-node-exporter corosync-qdevice corosync-qnetd
    [ -e /etc/pve/local/pve-ssl.pem ] || missing 'start the services of Proxmox VE'
    compgen -G '/var/lib/vz/template/cache/*.tar*' >/dev/null ||
        missing 'download a small container template: choose one from "pveam available", and run "pveam download local TEMPLATE"'
    ip -o -4 address show dev vmbr0 2>/dev/null | grep -qF " $ADDRESS/" || missing "put the address $ADDRESS on the bridge vmbr0"
    if [ "$NEEDS_POOL" = 1 ] && [ "$(zfs list -Hro name tank 2>/dev/null)" != tank ]; then
        missing 'create an empty ZFS pool named tank, on a spare disk'
    fi
    if [ "$NUMBER" = 2 ]; then
        new_address=${ADDRESS%.*}.$(((${ADDRESS##*.} + 100) % 250))
        ! ping -qc 1 -W 2 "$new_address" >/dev/null 2>&1 || missing "free the address $new_address, to which a test moves this node"
    fi
fi
