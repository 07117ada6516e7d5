# Functions that bring the pool `tank` into the states that the scenarios `zfs` and `zfs-replace` test.
set -eu
disk=/dev/disk/by-id/virtio-pve1-disk
list_mounts='zfs list -H -t filesystem,volume -o name,mountpoint,canmount,mounted -r'

# record NAME [COMMAND...]: saves what the commands print, for the unit tests. By default, those that show a pool's health.
record() {
    local name=$1 command
    shift
    [ $# -gt 0 ] || set -- 'cat /proc/spl/kstat/zfs/tank/state' 'zpool status -P' 'zfs list -H -p -d 0 -o name,used,available'
    mkdir -p /root/recorded
    for command; do echo "\$ $command"; $command; done >>"/root/recorded/$name.txt"
}

record_datasets() {
    sync
    zpool sync
    record "$1" 'zfs list -H -p -t filesystem,volume,snapshot -o name,written,guid,refreservation,used,available -s createtxg -d 2 tank'
}

write_to_guests() {
    dd status=none if=/dev/urandom of=/dev/zvol/tank/vm-100-disk-0 bs=1M count="$1" conv=fsync
    dd status=none if=/dev/urandom of="/tank/subvol-101-disk-0/file$1" bs=1M count="$1"
}

# Runs a zpool command that partitions whole disks. On a busy host, it can lose a race with udev.
partitioning() {
    local command=$1 _
    shift
    for _ in 1 2 3; do
        ! zpool "$command" -f "$@" || return 0
        udevadm settle
    done
    return 1
}

await_volume() { udevadm wait --timeout=120 /dev/zvol/tank/vm-100-disk-0; }

# Makes the next `zpool create` fail after it has partitioned the disks, as it sometimes does on a busy node.
lose_race_with_udev() {
    mv /usr/sbin/zpool /usr/sbin/zpool.real
    cat >/usr/sbin/zpool <<'SCRIPT'
#!/bin/sh -e
[ "$1" = create ] || exec /usr/sbin/zpool.real "$@"
mv /usr/sbin/zpool.real /usr/sbin/zpool
zpool "$@"
zpool destroy tank
touch /root/lost-race
echo "cannot create 'tank': one or more devices is currently unavailable" >&2
exit 1
SCRIPT
    chmod +x /usr/sbin/zpool
}

# A thick VM disk and a container's volume are sent and received as in a replication job.
replicate() {
    local guests='tank/vm-100-disk-0 tank/subvol-101-disk-0' snapshot=__replicate_100-0_1700000000__ name
    record healthy
    record_datasets healthy
    zfs create -V 64M tank/vm-100-disk-0
    zfs create -o acltype=posixacl -o xattr=sa -o refquota=1G tank/subvol-101-disk-0
    await_volume
    write_to_guests 8
    record_datasets unreplicated
    for name in $guests; do
        zfs snapshot "$name@$snapshot"
        zfs send -Rpv -- "$name@$snapshot" >"/root/${name#*/}" 2>/dev/null
    done
    record_datasets replicated
    write_to_guests 1
    record_datasets written
    for name in $guests; do
        zfs destroy -r "$name"
        zfs recv -F -- "$name" <"/root/${name#*/}"
    done
    await_volume
    record_datasets replica
    for name in $guests; do zfs snapshot "$name@other-tool"; done
    record_datasets replica-with-snapshot
    ls -lR /tank/subvol-101-disk-0 >/dev/null
    record_datasets replica-read
    # Access times count as written, but only a real change appears in the diff.
    [ -z "$(zfs diff -H "tank/subvol-101-disk-0@$snapshot" tank/subvol-101-disk-0)" ]
    write_to_guests 2
    [ -n "$(zfs diff -H "tank/subvol-101-disk-0@$snapshot" tank/subvol-101-disk-0)" ]
    record_datasets replica-written
}

degrade() {
    zpool offline -f tank "${disk}2"
    record degraded
}

resilver() {
    dd status=none if=/dev/urandom of=/tank/file bs=1M count=4
    zpool sync
    pause_resilver
    zpool clear tank
    until zpool status tank | grep -q 'resilver in progress'; do sleep 0.2; done
    record resilvering
    finish_resilver
}

# corrupt DISK...: overwrites the first block of /tank/file on these disks, and lets ZFS notice. The data starts 4 MiB into a partition.
corrupt() {
    local offset number
    offset=$(zdb -ddddd tank/ "$(stat -c %i /tank/file)" | sed -n 's/^ *0 *L0 0:\([0-9a-f]*\):.*/\1/p')
    for number; do
        dd status=none if=/dev/zero of="$disk$number-part1" bs=4096 count=1 seek=$((0x$offset / 4096 + 1024)) oflag=direct
    done
    zpool scrub -w tank
}

damage() {
    corrupt 1
    record repaired
    corrupt 1 2
    record damaged
    rm /tank/file
    zpool clear tank
    zpool status tank | grep -q '1 data errors'
}

# A reservation takes most of the pool, and data takes the rest.
fill() {
    local free
    zfs destroy -r tank/vm-100-disk-0
    zpool wait -t free tank
    free=$(zfs list -H -p -o available tank)
    zfs create -o refreservation=$((free / 100 * 91)) tank/reserved
    record nearly-full
    zfs set refreservation=$((free - 20000000)) tank/reserved
    dd if=/dev/urandom of=/tank/file bs=1M 2>&1 | grep -q 'No space left'
    record_datasets full
    record full
}

add_special_disks() {
    rm /tank/file
    zfs destroy tank/reserved
    partitioning add tank log "${disk}3" cache "${disk}4" spare "${disk}5"
    record special-disks
    zpool remove tank "${disk}3" "${disk}4" "${disk}5"
}

unplug() {
    basename "$(readlink -f "/sys/block/$(basename "$(readlink -f "$disk$1")")/device")" >"/root/device$1"
    cat "/root/device$1" >/sys/bus/virtio/drivers/virtio_blk/unbind
}

plug() {
    cat "/root/device$1" >/sys/bus/virtio/drivers/virtio_blk/bind
    udevadm wait --timeout=120 "$disk$1-part1"
}

# without_disk NUMBER: exports the pool, and removes one of its disks.
without_disk() {
    zpool export tank
    unplug "$1"
    udevadm settle
}

pause_resilver() { echo 1 >/sys/module/zfs/parameters/zfs_scan_suspend_progress; }

finish_resilver() {
    echo 0 >/sys/module/zfs/parameters/zfs_scan_suspend_progress
    zpool wait -t resilver,replace tank
}

# abandon POOL HOST_ID: leaves a pool as a reinstallation does: still marked as active, and by a host with another ID.
abandon() {
    zpool export -F "$1"
    zgenhostid -f "$2"
}

lose_log() {
    partitioning add tank log "${disk}4"
    without_disk 4
    record missing-log 'zpool import' 'zdb -l /dev/vdb1'
}

record_import_without_log() {
    record without-log
    record without-log 'zpool list -H -o altroot,guid tank' "$list_mounts tank"
}

# The second disk goes missing, and the spare takes over.
use_spare() {
    partitioning add tank spare "${disk}5"
    without_disk 2
    record exported-with-spare 'zpool import' 'zdb -l /dev/vdb1'
    zpool import tank
    record missing-disk
    zpool replace tank "${disk}2-part1" "${disk}5"
    zpool wait -t resilver tank
    record spare-in-use
}

# The second disk is replaced by the third, and the node is lost before that has finished.
abandon_replacement() {
    pause_resilver
    partitioning replace tank "${disk}2-part1" "${disk}3"
    until zpool status tank | grep -q 'resilver in progress'; do sleep 0.2; done
    record replacing
    abandon tank 0x0000000c
    record foreign-resilvering 'zpool import' 'zdb -l /dev/vdb1'
}

# Returns to the mirror on the first two disks.
restore_mirror() {
    finish_resilver
    # The event daemon may have released the spare already.
    zpool detach tank "${disk}5" 2>/dev/null || true
    zpool remove tank "${disk}5"
    plug 2
    zpool labelclear -f "${disk}2-part1"
    partitioning replace -w tank "${disk}3" "${disk}2"
}

forget_pool() {
    zpool export tank
    record exported 'zpool import' 'zdb -l /dev/vdb1'
    zgenhostid -f 0x0000000a
    zpool import tank
    abandon tank 0x0000000b
    record foreign 'zpool import' 'zdb -l /dev/vdb1'
}

# The third disk gets the pool of an earlier installation, with an encrypted dataset.
abandon_root_pool() {
    local preview=sddc-pve-preview
    # Proxmox VE creates this directory when it activates the storage `local`.
    mkdir -p /var/lib/vz/dump
    # The installer uses a partition too. Making a new one would race with udev.
    udevadm settle
    zpool create -f -R /mnt/old rpool "${disk}3-part1"
    zfs create rpool/ROOT
    zfs create -u -o mountpoint=/ rpool/ROOT/pve-1
    zfs create -u -o mountpoint=/var/lib/vz rpool/var-lib-vz
    zfs create rpool/data
    zfs create -V 8M rpool/data/vm-100-disk-0
    echo passphrase >/root/secret.key
    zfs create -o encryption=on -o keyformat=passphrase -o keylocation=file:///root/secret.key rpool/secret
    touch /mnt/old/rpool/data/kept
    udevadm settle
    abandon rpool 0x0000000d
    record old-root 'zpool import' 'zdb -l /dev/vdd1'
    zpool import -f -N -R /mnt/sddc-pve -o readonly=on -t rpool "$preview"
    record old-root "$list_mounts $preview" \
        "zfs get -H -o name,property,value origin,encryption,keystatus $(zfs list -H -o name -r "$preview" | sort | xargs)"
    udevadm settle
    zpool export "$preview"
}

# Pulls both disks, as a failed controller would.
suspend() {
    unplug 1
    unplug 2
    systemd-run --quiet dd if=/dev/urandom of=/tank/file bs=1M count=1 conv=fsync
    until grep -q SUSPENDED /proc/spl/kstat/zfs/tank/state; do sleep 0.2; done
    record suspended 'cat /proc/spl/kstat/zfs/tank/state'
}

# Writes files to the pool until /root/stop exists, and keeps their checksums on the system disk.
start_writing() {
    dd status=none if=/dev/urandom of=/tank/first bs=1M count=64
    sha256sum /tank/first >/root/sums
    systemd-run --quiet --unit=writer bash -ec 'for ((number = 0; ; number++)); do
        [ ! -e /root/stop ] || exit 0
        head -c 200000 /dev/urandom | tee /tank/file$number | sha256sum | sed "s|-|/tank/file$number|" >>/root/sums
        sync /tank/file$number
        sleep 1
    done'
}

# lose_disk_to_spare DISK SPARE
lose_disk_to_spare() {
    partitioning add tank spare "$disk$2"
    unplug "$1"
    until zpool status tank | grep -q "disk$1 *\(REMOVED\|FAULTED\|UNAVAIL\)"; do zpool sync tank; done
    # The event daemon may be the first to bring in the spare.
    zpool replace tank "$disk$1-part1" "$disk$2" || zpool status tank | grep -q INUSE
    until zpool status tank | grep -q 'resilvered .* with 0 errors'; do sleep 0.2; done
}

# compare_without_disk DISK: reads all files from the other disks, and not from the cache.
compare_without_disk() {
    systemctl is-active --quiet writer
    touch /root/stop
    while systemctl is-active --quiet writer; do sleep 0.2; done
    zpool remove tank "${disk}6"
    without_disk "$1"
    zpool import tank
    sha256sum --quiet --check /root/sums
    [ "$(wc -l </root/sums)" -gt 10 ]
}
