# Commands that need ZFS. Runs on a node with the healthy pool `tank`, and restores that state.
typed 'zpool status'; says 'state: ONLINE'
typed 'zpool status -v'; says 'No known data errors'
typed 'zpool clear POOL' POOL=tank
typed 'zpool clear {}' {}=tank
zfs create tank/subvol-900-disk-0
typed 'zfs rename {} {}' {}=tank/subvol-900-disk-0 {}=tank/old-subvol-900-disk-0; zfs destroy tank/old-subvol-900-disk-0
echo passphrase >/root/typed.key
zfs create -u -o encryption=on -o keyformat=passphrase -o keylocation=file:///root/typed.key tank/typed; zfs unload-key tank/typed
typed 'zfs load-key -a'; [ "$(zfs get -H -o value keystatus tank/typed)" = available ]; zfs destroy tank/typed
sleep 60 | zfs recv tank/stalled & receiver=$!
typed 'kill {}' {}=$receiver; await "! grep -qa recv /proc/$receiver/cmdline"
sleep 60 | zfs recv tank/stalled & receiver=$!
typed 'kill -9 {}' {}=$receiver; await "! grep -qa recv /proc/$receiver/cmdline"
zfs create tank/rolled; zfs snapshot tank/rolled@first; zfs snapshot tank/rolled@second
typed 'zfs rollback -r {}@{}' {}=tank/rolled {}=first; [ "$(zfs list -H -r -t snapshot tank/rolled | wc -l)" = 1 ]; zfs destroy -r tank/rolled
zpool export tank
typed 'zpool import'; says 'pool: tank'
typed 'zpool import -f -N -R {} {}' {}=/mnt/sddc-pve {}=tank; [ "$(zfs get -H -o value mounted tank)" = no ]
typed 'zpool export {}' {}=tank
typed 'zpool import -f -m -N -R {} {}' {}=/mnt/sddc-pve {}=tank; zpool export tank; zpool import tank
typed 'zpool scrub -w {} && zpool clear {}' {}=tank {}=tank

# The other commands get a pool of their own, in files.
truncate -s 128M /root/vdev{1,2,3,4}
encryption() { zfs get -H -o value encryption "$1"; }
answer=passphrase typed 'zpool create -o ashift={} -O encryption=on -O keyformat=passphrase {} {}' {}=12 {}=files {}=/root/vdev1
[ "$(encryption files)" != off ]; zpool destroy files
typed 'zpool create -o ashift={} {} {}' {}=12 {}=files '{}=mirror /root/vdev1 /root/vdev2'
typed 'zfs create -p {}' {}=files/a/b
typed 'zfs rename {} {}-plain' {}=files/a/b {}=files/a/b
answer=passphrase typed 'zfs create -o encryption=on -o keyformat=passphrase {}' {}=files/a/b; [ "$(encryption files/a/b)" != off ]
typed 'zfs set canmount=noauto {}' {}=files/a/b-plain
zpool export files; zpool import -d /root files
answer=passphrase typed 'zfs load-key -r {} && zfs mount -a' {}=files; mountpoint -q /files/a/b
[ "$(zfs get -H -o value mounted files/a/b-plain)" = no ]
zpool add files log /root/vdev3 spare /root/vdev4
typed 'zpool remove {} {}' {}=files {}=/root/vdev3
zpool offline -f files /root/vdev2
# The event daemon may be the first to bring in the spare.
zpool replace files /root/vdev2 /root/vdev4 || true
await 'zpool status files | grep -q INUSE'; zpool wait -t resilver files
typed 'zpool detach {} {}' {}=files {}=/root/vdev2; [ "$(zpool list -H -o health files)" = ONLINE ]
zpool destroy files
