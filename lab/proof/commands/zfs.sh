# Commands that need ZFS. Runs on a node with the healthy pool `tank`, and restores that state.
typed 'zpool status'; says 'state: ONLINE'
typed 'zpool status -v'; says 'No known data errors'
typed 'zpool clear POOL' POOL=tank
typed 'zpool clear {}' {}=tank
zpool export tank
typed 'zpool import'; says 'pool: tank'
typed 'zpool import -f {}' {}=tank; zfs list tank
