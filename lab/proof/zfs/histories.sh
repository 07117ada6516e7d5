# Functions with which the scenario `zfs-histories` replays generated histories. A write is a file, or a sector of a volume, with its number.
set -uo pipefail
errors=/root/history.errors

create_pool() {
    truncate -s 1G /dev/shm/histories
    zpool create -O atime=off -O volmode=dev histories /dev/shm/histories
}

destroy_pool() {
    udevadm settle
    zpool destroy histories && rm /dev/shm/histories
}

# begin SEED NODE...
begin() {
    local node
    root=histories/$1
    shift
    : >$errors
    for node; do zfs create -p "$root/$node"; done
}

try() {
    if "$@" </dev/null >>$errors 2>&1; then echo succeeded; else echo failed; fi
}

is_volume() { [[ $1 == */vm-* ]]; }

# The link in /dev/zvol may still point to a volume that had this name before.
device_of() {
    local device
    for _ in {1..600}; do
        device=/dev/zvol/$1
        [ -e "$device" ] && [ "$(/usr/lib/udev/zvol_id "$(readlink -f "$device")" 2>/dev/null)" = "$1" ] && break
        sleep 0.2
    done
    echo "$device"
}

write() {
    if is_volume "$1"; then
        echo "$2" | dd status=none of="$(device_of "$1")" bs=512 seek="$2" conv=fsync,nocreat
    else
        echo "$2" >"/$1/$2"
    fi
}

# udev opens a volume after each write, which makes it busy.
destroy() {
    udevadm settle
    zfs destroy -r "$1"
}

# Proxmox VE unmounts a file system after a rollback, to drop stale caches.
roll_back() {
    zfs rollback -r "$1@$2" && { is_volume "$1" || { zfs unmount "$1" && zfs mount "$1"; }; }
}

# transfer SEND-OPTIONS SNAPSHOT RECV-OPTIONS DATASET. Proxmox VE also passes -U to `zfs send`, which only its own ZFS has.
transfer() {
    zfs send -Rpv $1 -- "$2" | zfs recv $3 -x encryption -- "$4"
}

# Prints the snapshots with their GUIDs, and the writes.
show() {
    local dataset=$root/$1
    zfs list -H -p -t snapshot -o name,guid -s createtxg "$dataset" | cut -d @ -f 2
    if is_volume "$dataset"; then
        dd status=none if="$(device_of "$dataset")" bs=64k count=1 iflag=direct | tr -d '\0'
    else
        ls -v "/$dataset"
    fi
}

# Prints for each snapshot or dataset whether ZFS counts writes since the previous snapshot.
show_written() {
    local path
    zpool sync histories
    for path; do zfs list -H -p -o written "$root/$path"; done | sed 's/^[1-9].*/written/; s/^0$/unchanged/'
}
