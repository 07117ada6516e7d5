# Ceph commands. Runs on a node with one OSD and an empty second disk, in a cluster that is discarded afterwards.
node=$(hostname)
osd_id=$(ls /var/lib/ceph/osd | sed s/ceph-//)
spare=$(readlink -f "/dev/disk/by-id/virtio-$node-disk2")

typed 'ceph -s'; says 'osd: 3 osds'
typed 'ceph fsid'; says '^[0-9a-f-]{36}$'
typed 'ceph versions'; says '"mon"'
typed 'ceph osd tree'; says "host $node"
typed 'grep network /etc/pve/ceph.conf'; says public_network
typed 'journalctl -u ceph-mon@NODE' NODE="$node"; says "ceph-mon@$node.service"
typed 'journalctl -u ceph-osd@NUMBER' NUMBER="$osd_id"; says "ceph-osd@$osd_id.service"
typed 'journalctl -u ceph-mgr@{}' {}="$node"
typed 'ceph pg dump_stuck inactive'
typed 'ceph pg dump_stuck unclean'
typed 'ceph osd df tree'; says "host $node"
typed 'ceph balancer status'; says '"mode"'
typed 'ceph daemon {} ops' {}="osd.$osd_id"; says num_ops
typed 'ceph df'; says 'RAW STORAGE'
typed 'ceph crash ls'
typed 'ceph crash archive-all'
typed 'ceph osd metadata'; says osd_objectstore
typed 'pvesm status'; says 'ceph-vm +rbd +active'
ceph config-key set pve/ceph-bulk-restart/lock/typed '{}'
typed 'ceph config-key rm {}' {}=pve/ceph-bulk-restart/lock/typed; [ "$(ceph config-key dump pve/)" = '{}' ]
ceph auth get-or-create client.osd-lockbox.typed >/dev/null
typed 'ceph auth rm {}' {}=client.osd-lockbox.typed; [ "$(ceph auth ls 2>&1 | grep -c lockbox.typed)" = 0 ]

ceph osd pool create typed 1
typed 'pveceph pool set POOL --size {} --min_size 2' POOL=typed {}=2; [ "$(ceph osd pool get typed size)" = 'size: 2' ]
typed 'ceph config set mon mon_allow_pool_size_one true'
typed 'ceph osd pool set {} size 1 {}' {}=typed {}=--yes-i-really-mean-it; [ "$(ceph osd pool get typed size)" = 'size: 1' ]

ceph osd set noout
await 'ceph health detail | grep -q OSDMAP_FLAGS'
typed 'ceph health detail'; says noout
typed 'ceph health mute {}' {}=OSDMAP_FLAGS
typed 'ceph osd unset {}' {}=noout; says 'noout is unset'
ceph osd out "$osd_id"
typed 'ceph osd in ID' ID="$osd_id"; says "marked in osd.$osd_id"
ceph osd crush move "osd.$osd_id" root=default
typed 'ceph osd crush move osd.{} host={}' {}="$osd_id" {}="$node"; [ "$(ceph osd ls-tree "$node")" = "$osd_id" ]

typed 'systemctl stop ceph-osd@{}' {}="$osd_id"
ceph osd down "$osd_id"
refusal=$(! ceph osd purge-new "$osd_id" --yes-i-really-mean-it 2>&1); echo "$refusal" | grep 'is not new'
new_osd() { ceph osd new "$(cat /proc/sys/kernel/random/uuid)"; }
typed 'ceph osd purge-new ID --yes-i-really-mean-it' ID="$(new_osd)"; says purged
typed 'ceph osd purge-new {} --yes-i-really-mean-it' {}="$(new_osd)"; says purged
typed 'systemctl reset-failed ceph-osd@ID; systemctl start ceph-osd@ID' ID="$osd_id" ID="$osd_id"; systemctl is-active --quiet "ceph-osd@$osd_id"

# A wiped disk has no signature and is zeroed at both ends.
is_wiped() { [ -z "$(wipefs "$spare")" ] && cmp --bytes 1M "$spare" /dev/zero && tail --bytes 512 "$spare" | cmp --bytes 512 - /dev/zero; }
vgcreate --quiet typed "$spare"
typed 'vgremove --yes $(pvs --noheadings --options vg_name --select pv_count=1 {})' {}="$spare"
typed 'wipefs --all {}' {}="$spare"
echo left | dd of="$spare" seek=$(($(blockdev --getsz "$spare") - 1)) status=none
typed '{} && dd if=/dev/zero of={} bs=1M count={} && dd if=/dev/zero of={} count={} seek=$(($(blockdev --getsz {})-{}))' \
    {}=true {}="$spare" {}=1 {}="$spare" {}=8 {}="$spare" {}=8
is_wiped
