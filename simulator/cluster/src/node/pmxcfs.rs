//! pmxcfs: a database on each node, replicated among the nodes of a ring (pve-cluster `src/pmxcfs`).

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use host::FileKind;
use nix::errno::Errno;
use pve_lab::listings;

use super::corosync::{Config, LOCAL_CONF};
use super::tree::{Entry, Tree, descendants, error};
use crate::world::{Event, World};

pub const MOUNT_POINT: &str = "/etc/pve";
pub const SHARED_CONF: &str = "/etc/pve/corosync.conf";
pub const DATABASE: &str = "/var/lib/pve-cluster/config.db";
/// The names of the entries that pmxcfs generates.
pub const GENERATED: [&str; 6] = [".members", ".vmlist", "local", "lxc", "openvz", "qemu-server"];
/// The owner of every entry: root and the group www-data.
pub const OWNER: (u32, u32) = (0, 33);
const MAX_FILE_SIZE: usize = 1 << 20;
/// How often pmxcfs tries to connect to corosync (loop.c).
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long after writing a new corosync.conf pmxcfs requests a reload (dcdb.c, `dcdb_sync_corosync_conf`).
const RELOAD_DELAY: Duration = Duration::from_secs(1);
/// The version of a database that pmxcfs has created and imported corosync.conf into (pmxcfs.c, `main`).
const NEW_VERSION: u64 = 3;
/// How often pve-ha-lrm writes its status, and how many changes that takes (PVE/HA/LRM.pm, `update_lrm_status`).
const HA_STATUS_INTERVAL: Duration = Duration::from_secs(5);
const HA_STATUS_CHANGES: usize = 3;
/// The lines in the trace for a new database that gets quorum without the cluster's, and for its first change.
pub const NEW_DATABASE_QUORATE: &str = "pmxcfs has quorum on a new database";
pub const NEW_DATABASE_CHANGED: &str = "a new database is changed";
const HANDLE_PREFIX: &str = "simulated pmxcfs database ";

/// One version of a database.
#[derive(Clone, Default)]
pub struct Database {
    pub tree: Tree,
    /// The number of changes, and the time of the last one in seconds. The database with the highest pair replaces the
    /// others in its group. In a tie, that of the lowest node ID wins (dcdb.c, `dcdb_select_leader`).
    version: (u64, u64),
}

/// A running pmxcfs.
#[derive(Clone, Default)]
pub struct Pmxcfs {
    pub database: Arc<Database>,
    /// The host name when it started, and the address that the name resolved to then.
    pub name: String,
    pub address: String,
    /// Whether it uses corosync. That is decided when it starts.
    pub is_clustered: bool,
    pub is_connected: bool,
    /// Whether a write to the database has failed. On a standalone node, every later change fails too (memdb.c,
    /// `memdb->errors`). For a member, see [`World::has_pmxcfs_stopped`].
    pub is_broken: bool,
    /// Whether it has left the group that replicates the database for a while. See [`World::drop_out`].
    has_dropped_out: bool,
    /// What corosync last reported. pmxcfs keeps it when corosync stops (status.c, `cfs_status.clinfo`).
    config: Option<Arc<Config>>,
    members: BTreeMap<String, listings::Member>,
}

pub fn is_below_mount_point(path: &str) -> bool {
    path.starts_with("/etc/pve/")
}

impl World {
    pub fn pmxcfs(&self, node: usize) -> Option<&Pmxcfs> {
        self.nodes[node].pmxcfs.as_ref()
    }

    /// Returns the database that the content of a config.db file or of its dump stands for.
    pub fn database_in(&self, text: &str) -> Option<Arc<Database>> {
        let index: usize = text.split_once(HANDLE_PREFIX)?.1.lines().next()?.parse().ok()?;
        self.databases.get(index).cloned()
    }

    /// Starts pmxcfs (pmxcfs.c, `main`). Returns false if it fails.
    pub fn start_pmxcfs(&mut self, node: usize, is_local: bool) -> bool {
        let machine = &self.nodes[node];
        if machine.pmxcfs.is_some() || descendants(&machine.disk.tree, MOUNT_POINT).next().is_some() {
            return false;
        }
        let name = machine.name.clone();
        let Some(address) = self.address_of(node, &name) else { return false };
        let stored = self.text(node, DATABASE);
        let mut database = stored.as_ref().and_then(|text| self.database_in(text)).unwrap_or_default();
        if let (None, false, Some(conf)) = (&stored, is_local, self.text(node, LOCAL_CONF)) {
            let entry = Entry::new(FileKind::File, conf.as_bytes(), 0o640, self.wall_clock());
            database = Arc::new(Database {
                tree: Tree::from([(SHARED_CONF.into(), Entry { owner: OWNER, ..entry })]),
                version: (NEW_VERSION, self.now.as_secs()),
            });
        }
        let is_clustered = !is_local && database.tree.contains_key(SHARED_CONF);
        self.nodes[node].pmxcfs =
            Some(Pmxcfs { database: database.clone(), name, address, is_clustered, ..Pmxcfs::default() });
        // Opening the database writes to it, so pmxcfs does not start on a full disk.
        if !self.store(node, database) {
            self.nodes[node].pmxcfs = None;
            return false;
        }
        self.nodes[node].disk.sync(DATABASE);
        if is_clustered {
            self.copy_corosync_conf(node, true);
            self.connect_pmxcfs(node);
        }
        true
    }

    /// Stops pmxcfs. Closing the database syncs it.
    pub fn stop_pmxcfs(&mut self, node: usize) {
        if self.nodes[node].pmxcfs.take().is_some() {
            self.nodes[node].disk.sync(DATABASE);
            self.pmxcfs_group(node).into_iter().for_each(|member| self.update_member_list(member));
        }
    }

    pub fn connect_pmxcfs(&mut self, node: usize) {
        self.events.retain(|(_, event)| *event != Event::ConnectPmxcfs(node));
        let is_corosync_running = self.corosync(node).is_some();
        match &mut self.nodes[node].pmxcfs {
            Some(pmxcfs) if pmxcfs.is_clustered && is_corosync_running => {
                pmxcfs.is_connected = true;
                self.synchronise_pmxcfs(node);
            }
            Some(pmxcfs) if pmxcfs.is_clustered => self.schedule(RETRY_INTERVAL, Event::ConnectPmxcfs(node)),
            _ => {}
        }
    }

    pub fn disconnect_pmxcfs(&mut self, node: usize) {
        if let Some(pmxcfs) = self.nodes[node].pmxcfs.as_mut().filter(|pmxcfs| pmxcfs.is_connected) {
            pmxcfs.is_connected = false;
            self.schedule(RETRY_INTERVAL, Event::ConnectPmxcfs(node));
        }
    }

    /// Returns the nodes whose pmxcfs exchanges messages with this node's, including itself.
    pub fn pmxcfs_group(&self, node: usize) -> Vec<usize> {
        let is_connected = |member: &usize| self.pmxcfs(*member).is_some_and(|pmxcfs| pmxcfs.is_connected);
        self.ring(node).into_iter().filter(is_connected).collect::<Vec<_>>()
    }

    /// Whether pmxcfs has left the group that replicates the database. It still reports itself as online and quorate, but
    /// changes block until it is restarted (dfsm.c, `dfsm_send_message_sync`).
    pub fn has_pmxcfs_stopped(&self, node: usize) -> bool {
        self.pmxcfs(node).is_some_and(|pmxcfs| pmxcfs.is_broken && pmxcfs.is_connected)
    }

    /// Makes pmxcfs leave the group that replicates the database. It does so if a write is still in flight when the node
    /// loses quorum (dcdb.c, `dcdb_deliver`). The node keeps its vote, and is still reported as online.
    pub fn drop_out(&mut self, node: usize, duration: Duration) {
        let Some(pmxcfs) = &mut self.nodes[node].pmxcfs else { return };
        pmxcfs.has_dropped_out = true;
        self.log(node, "pmxcfs leaves its group");
        self.schedule(duration, Event::EndDropout(node));
        self.schedule(HA_STATUS_INTERVAL, Event::WriteHaStatus);
    }

    pub fn end_dropout(&mut self, node: usize) {
        let Some(pmxcfs) = &mut self.nodes[node].pmxcfs else { return };
        pmxcfs.has_dropped_out = false;
        self.log(node, "pmxcfs returns to its group");
        self.synchronise_pmxcfs(node);
    }

    pub fn has_dropped_out(&self, node: usize) -> bool {
        self.pmxcfs(node).is_some_and(|pmxcfs| pmxcfs.has_dropped_out)
    }

    pub fn is_outside_database_group(&self, node: usize) -> bool {
        self.has_pmxcfs_stopped(node) || self.has_dropped_out(node)
    }

    /// Lets pve-ha-lrm write its status on every node whose directory exists. These writes decide which of two databases
    /// is newer, so they are modelled only while a node has dropped out.
    pub fn write_ha_status(&mut self) {
        if !(0..self.nodes.len()).any(|node| self.has_dropped_out(node)) {
            return;
        }
        for node in 0..self.nodes.len() {
            if self.lookup(node, "/etc/pve/local", true).is_ok() {
                // The daemon ignores errors.
                let _ = (0..HA_STATUS_CHANGES).try_for_each(|_| self.change_pmxcfs(node, |_| ()));
            }
        }
        self.schedule(HA_STATUS_INTERVAL, Event::WriteHaStatus);
    }

    pub fn is_pmxcfs_quorate(&self, node: usize) -> bool {
        self.pmxcfs(node)
            .is_some_and(|pmxcfs| !pmxcfs.is_clustered || pmxcfs.is_connected && self.is_quorate(node))
    }

    /// Gives every member of the node's group the newest of their databases.
    pub fn synchronise_pmxcfs(&mut self, node: usize) {
        let group = self.pmxcfs_group(node);
        let replicating = group.iter().filter(|member| !self.is_outside_database_group(**member));
        let candidates = replicating.filter_map(|member| {
            Some((self.pmxcfs(*member)?.database.clone(), self.corosync(*member)?.own.id))
        });
        let leader = candidates.min_by_key(|(database, id)| (Reverse(database.version), *id));
        let newest = leader.map(|(database, _)| database);
        if self.is_quorate(node) && newest.as_ref().is_some_and(|database| database.version.0 == NEW_VERSION)
        {
            self.log(node, NEW_DATABASE_QUORATE);
        }
        for member in group {
            self.update_member_list(member);
            let Some(newest) = newest.as_ref().filter(|_| !self.is_outside_database_group(member)) else {
                continue;
            };
            if self.pmxcfs(member).is_some_and(|pmxcfs| !Arc::ptr_eq(&pmxcfs.database, newest)) {
                self.log(member, &format!("pmxcfs receives version {} of the database", newest.version.0));
                if self.store(member, newest.clone()) {
                    self.copy_corosync_conf(member, false);
                }
            }
        }
    }

    /// Tells a node's pmxcfs the node list that corosync has loaded, and who is online. A node that has gone offline
    /// keeps its address.
    pub fn update_member_list(&mut self, node: usize) {
        let (Some(pmxcfs), Some(corosync)) = (self.pmxcfs(node), self.corosync(node)) else { return };
        let (group, config) = (self.pmxcfs_group(node), corosync.config.clone());
        let members: BTreeMap<_, _> = config
            .members
            .iter()
            .map(|member| {
                // Nodes are online by their ID, but announce their address under their name (status.c).
                let online = group
                    .iter()
                    .find(|other| self.corosync(**other).is_some_and(|it| it.own.id == member.id));
                let sender =
                    online.and_then(|other| self.pmxcfs(*other)).filter(|other| other.name == member.name);
                let address = sender.map(|other| other.address.clone());
                let address = address.or_else(|| pmxcfs.members.get(&member.name)?.address.clone());
                (
                    member.name.clone(),
                    listings::Member { id: member.id, is_online: online.is_some(), address },
                )
            })
            .collect();
        if let Some(pmxcfs) = self.nodes[node].pmxcfs.as_mut().filter(|pmxcfs| pmxcfs.is_connected) {
            (pmxcfs.config, pmxcfs.members) = (Some(config), members);
        }
    }

    /// Writes a node's database. SQLite does not sync a commit (database.c: WAL with `synchronous=NORMAL`).
    fn store(&mut self, node: usize, database: Arc<Database>) -> bool {
        let (now, modified, machine) = (self.now, self.wall_clock(), &mut self.nodes[node]);
        let Some(pmxcfs) = &mut machine.pmxcfs else { return false };
        pmxcfs.is_broken |= machine.disk.is_full;
        if pmxcfs.is_broken {
            return false;
        }
        pmxcfs.database = database.clone();
        if !machine.disk.tree.contains_key(DATABASE) {
            machine.disk.set(now, DATABASE, Some(Entry::new(FileKind::File, b"", 0o600, modified)));
        }
        machine.disk.write(
            now,
            DATABASE,
            format!("{HANDLE_PREFIX}{}\n", self.databases.len()).as_bytes().into(),
        );
        self.databases.push(database);
        true
    }

    /// Applies a change on every node of the group.
    pub fn change_pmxcfs(&mut self, node: usize, change: impl FnOnce(&mut Tree)) -> io::Result<()> {
        let Some(pmxcfs) = self.pmxcfs(node).filter(|_| self.is_pmxcfs_quorate(node)) else {
            return error(Errno::EACCES);
        };
        if pmxcfs.is_broken {
            return error(Errno::EIO);
        }
        if pmxcfs.has_dropped_out {
            return error(Errno::EBUSY);
        }
        let is_new = pmxcfs.is_clustered && pmxcfs.database.version.0 == NEW_VERSION;
        let mut database = Database {
            tree: pmxcfs.database.tree.clone(),
            version: (pmxcfs.database.version.0 + 1, self.now.as_secs()),
        };
        change(&mut database.tree);
        let conf = |database: &Database| database.tree.get(SHARED_CONF).map(|entry| entry.data.clone());
        let has_new_conf = pmxcfs.is_clustered && conf(&database) != conf(&pmxcfs.database);
        let database = Arc::new(database);
        let mut group = if pmxcfs.is_clustered { self.pmxcfs_group(node) } else { vec![node] };
        group.retain(|member| !self.has_dropped_out(*member));
        if is_new {
            self.log(node, NEW_DATABASE_CHANGED);
        }
        for member in group {
            if self.store(member, database.clone()) && has_new_conf {
                self.copy_corosync_conf(member, member == node);
            }
        }
        if self.pmxcfs(node).is_some_and(|pmxcfs| pmxcfs.is_broken) { error(Errno::EIO) } else { Ok(()) }
    }

    /// Copies the shared corosync.conf to the local one, unless that is newer (dcdb.c, `dcdb_sync_corosync_conf`).
    fn copy_corosync_conf(&mut self, node: usize, requests_reload: bool) {
        let version = |text: &Option<String>| {
            pve_lab::corosync_conf::version_of(text.as_deref().unwrap_or_default().as_bytes())
        };
        let (shared, local) = (self.text(node, SHARED_CONF), self.text(node, LOCAL_CONF));
        if shared == local || version(&shared) < version(&local).max(1) || self.nodes[node].disk.is_full {
            return;
        }
        // `atomic_write_file` (cfs-utils.c) renames a new file, but syncs neither the file nor its directory.
        let mut entry =
            Entry::new(FileKind::File, shared.unwrap_or_default().as_bytes(), 0o644, self.wall_clock());
        entry.unsynced = local.is_none().then(|| (self.now, Arc::default()));
        self.nodes[node].disk.set(self.now, LOCAL_CONF, Some(entry));
        if requests_reload && version(&local) > 0 {
            self.schedule(RELOAD_DELAY, Event::ReloadCorosync(node));
        }
    }

    /// Returns one of the [`GENERATED`] entries. Nothing depends on the change counters in them, so they are constant.
    pub fn generated_entry(&self, node: usize, name: &str) -> Option<Entry> {
        let pmxcfs = self.pmxcfs(node)?;
        let own_name = &pmxcfs.name;
        let (kind, text) = match name {
            ".members" => {
                let cluster =
                    pmxcfs.config.as_ref().map(|config| (config.cluster_name.as_str(), config.version));
                let is_quorate = self.is_pmxcfs_quorate(node);
                (FileKind::File, listings::members(own_name, 1, cluster, is_quorate, &pmxcfs.members))
            }
            ".vmlist" => {
                let paths = descendants(&pmxcfs.database.tree, "/etc/pve/nodes");
                (
                    FileKind::File,
                    listings::guests(1, paths.filter_map(|(path, _)| Some((guest_of(path)?, 1)))),
                )
            }
            "local" => (FileKind::Symlink, format!("nodes/{own_name}")),
            _ => (FileKind::Symlink, format!("nodes/{own_name}/{name}")),
        };
        let mode = if kind == FileKind::File { 0o440 } else { 0o755 };
        Some(Entry { owner: OWNER, ..Entry::new(kind, text.as_bytes(), mode, SystemTime::UNIX_EPOCH) })
    }

    /// Returns the error with which pmxcfs refuses a set of changes, if any (memdb.c).
    pub fn pmxcfs_refusal(&self, node: usize, changes: &[(String, Option<Entry>)]) -> Option<Errno> {
        let tree = &self.pmxcfs(node).filter(|_| self.is_pmxcfs_quorate(node))?.database.tree;
        let is_duplicate = |path: &str| {
            let Some((_, _, id)) = guest_of(path) else { return false };
            let mut others = descendants(tree, "/etc/pve/nodes").map(|(other, _)| &**other);
            others.any(|other| {
                guest_of(other).is_some_and(|guest| guest.2 == id)
                    && changes.iter().all(|(changed, _)| changed != other)
            })
        };
        changes.iter().find_map(|(path, entry)| match entry {
            _ if GENERATED.contains(&path.strip_prefix("/etc/pve/")?) => {
                Some(if entry.is_some() { Errno::EIO } else { Errno::EACCES })
            }
            // This also prevents renaming a directory that is not empty.
            None => descendants(tree, path).next().map(|_| Errno::ENOTEMPTY),
            Some(entry) if entry.data.len() > MAX_FILE_SIZE => Some(Errno::EFBIG),
            Some(_) => is_duplicate(path).then_some(Errno::EEXIST),
        })
    }
}

/// Returns the mode that pmxcfs assigns to an entry (cfs-utils.c, `path_is_private`).
pub fn assigned_mode(path: &str, kind: FileKind) -> u32 {
    let mut names = path.split('/').skip(3);
    let first = names.next();
    let is_private = first == Some("priv") || first == Some("nodes") && names.nth(1) == Some("priv");
    let mode = if kind == FileKind::Directory { 0o755 } else { 0o640 };
    if is_private { mode & 0o700 } else { mode }
}

/// Returns the node, type and ID of the guest whose configuration file has this path.
pub fn guest_of(path: &str) -> Option<(&str, &str, u32)> {
    listings::guest_at(path.strip_prefix("/etc/pve/")?)
}
