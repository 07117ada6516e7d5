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
zfs create tank/rolled; zfs snapshot tank/rolled@first; zfs snapshot tank/rolled@second
typed 'zfs rollback -r {}@{}' {}=tank/rolled {}=first; [ "$(zfs list -H -r -t snapshot tank/rolled | wc -l)" = 1 ]; zfs destroy -r tank/rolled
zpool export tank
typed 'zpool import'; says 'pool: tank'
typed 'zpool import -f {}' {}=tank; zfs list tank
