# Functions that bring the mirror `tank`, on the disks 1 and 2, into the states that the scenario `zfs` tests.
set -eu
disk=/dev/disk/by-id/virtio-pve1-disk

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
    record "$1" 'zfs list -H -p -t filesystem,volume,snapshot -o name,written,guid,refreservation,used,available -s createtxg'
}

write_to_guests() {
    dd status=none if=/dev/urandom of=/dev/zvol/tank/vm-100-disk-0 bs=1M count="$1" conv=fsync
    dd status=none if=/dev/urandom of="/tank/subvol-101-disk-0/file$1" bs=1M count="$1"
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
    echo 1 >/sys/module/zfs/parameters/zfs_scan_suspend_progress
    zpool clear tank
    until zpool status tank | grep -q 'resilver in progress'; do sleep 0.2; done
    record resilvering
    echo 0 >/sys/module/zfs/parameters/zfs_scan_suspend_progress
    zpool wait -t resilver tank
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
    zpool scrub -w tank
    zpool scrub -w tank
    zpool clear tank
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
    zpool add tank log "${disk}3" cache "${disk}4" spare "${disk}5"
    record special-disks
    zpool remove tank "${disk}3" "${disk}4" "${disk}5"
}

# Leaves the pool as a reinstallation does: still marked as active, and by a host with another ID.
forget_pool() {
    zpool export tank
    record exported 'zpool import'
    zgenhostid -f 0x0000000a
    zpool import tank
    zpool export -F tank
    zgenhostid -f 0x0000000b
    record foreign 'zpool import' 'zdb -l /dev/vdb1'
}

# Pulls both disks, as a failed controller would.
suspend() {
    local number device
    for number in 1 2; do
        device=$(basename "$(readlink -f "/sys/block/$(basename "$(readlink -f "$disk$number")")/device")")
        echo "$device" >/sys/bus/virtio/drivers/virtio_blk/unbind
    done
    systemd-run --quiet dd if=/dev/urandom of=/tank/file bs=1M count=1 conv=fsync
    until grep -q SUSPENDED /proc/spl/kstat/zfs/tank/state; do sleep 0.2; done
    record suspended 'cat /proc/spl/kstat/zfs/tank/state'
}
