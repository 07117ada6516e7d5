//! pmxcfs: a database on each node, replicated among the nodes of a ring (pve-cluster `src/pmxcfs`).

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use host::FileKind;
use nix::errno::Errno;

use super::corosync::{Config, LOCAL_CONF};
use super::tree::{Entry, Tree, descendants, error};
use crate::world::{Event, World};

pub const MOUNT_POINT: &str = "/etc/pve";
pub const SHARED_CONF: &str = "/etc/pve/corosync.conf";
pub const DATABASE: &str = "/var/lib/pve-cluster/config.db";
/// The names of the entries that pmxcfs generates.
pub const GENERATED: [&str; 6] = [".members", ".vmlist", "local", "lxc", "openvz", "qemu-server"];
/// How often pmxcfs tries to connect to corosync (loop.c).
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long after writing a new corosync.conf pmxcfs requests a reload (dcdb.c, `dcdb_sync_corosync_conf`).
const RELOAD_DELAY: Duration = Duration::from_secs(1);
const HANDLE_PREFIX: &str = "simulated pmxcfs database ";

/// One version of a database.
#[derive(Clone, Default)]
pub struct Database {
    pub tree: Tree,
    /// The number of changes, and the time of the last one. The database with the highest pair replaces the others in
    /// its ring (dcdb.c, `dcdb_select_leader`).
    version: (u64, Duration),
}

/// A running pmxcfs.
#[derive(Clone)]
pub struct Pmxcfs {
    pub database: Arc<Database>,
    /// Whether it uses corosync. That is decided when it starts.
    pub is_clustered: bool,
    pub is_connected: bool,
    /// Whether a write to the database has failed. Every later change fails too (memdb.c, `memdb->errors`).
    pub is_broken: bool,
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
        let stored = self.text(node, DATABASE);
        let mut database = stored.as_ref().and_then(|text| self.database_in(text)).unwrap_or_default();
        if let (None, false, Some(conf)) = (&stored, is_local, self.text(node, LOCAL_CONF)) {
            let entry = Entry::new(FileKind::File, conf.as_bytes(), 0o640, self.wall_clock());
            database = Arc::new(Database {
                tree: Tree::from([(SHARED_CONF.into(), entry)]),
                version: (2, self.now),
            });
        }
        let is_clustered = !is_local && database.tree.contains_key(SHARED_CONF);
        self.nodes[node].pmxcfs =
            Some(Pmxcfs { database: database.clone(), is_clustered, is_connected: false, is_broken: false });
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
        Vec::from_iter(self.ring(node).into_iter().filter(is_connected))
    }

    pub fn is_pmxcfs_quorate(&self, node: usize) -> bool {
        self.pmxcfs(node)
            .is_some_and(|pmxcfs| !pmxcfs.is_clustered || pmxcfs.is_connected && self.is_quorate(node))
    }

    /// Gives every member of the node's group the newest of their databases.
    pub fn synchronise_pmxcfs(&mut self, node: usize) {
        let group = self.pmxcfs_group(node);
        let databases = group.iter().rev().filter_map(|member| Some(self.pmxcfs(*member)?.database.clone()));
        let Some(newest) = databases.max_by_key(|database| database.version) else { return };
        for member in group {
            if self.pmxcfs(member).is_some_and(|pmxcfs| !Arc::ptr_eq(&pmxcfs.database, &newest)) {
                self.log(member, &format!("pmxcfs receives version {} of the database", newest.version.0));
                if self.store(member, newest.clone()) {
                    self.copy_corosync_conf(member, false);
                }
            }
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
        let Some(pmxcfs) = self.pmxcfs(node).filter(|_| self.is_pmxcfs_quorate(node)).cloned() else {
            return error(Errno::EACCES);
        };
        let mut database = Database {
            tree: pmxcfs.database.tree.clone(),
            version: (pmxcfs.database.version.0 + 1, self.now),
        };
        change(&mut database.tree);
        let conf = |database: &Database| database.tree.get(SHARED_CONF).map(|entry| entry.data.clone());
        let has_new_conf = pmxcfs.is_clustered && conf(&database) != conf(&pmxcfs.database);
        let database = Arc::new(database);
        for member in if pmxcfs.is_clustered { self.pmxcfs_group(node) } else { vec![node] } {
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

    /// Returns one of the [`GENERATED`] entries.
    pub fn generated_entry(&self, node: usize, name: &str) -> Entry {
        let own_directory = format!("nodes/{}", self.nodes[node].name);
        let (kind, text) = match name {
            ".members" => (FileKind::File, self.members_file(node)),
            ".vmlist" => (FileKind::File, self.guest_list(node)),
            "local" => (FileKind::Symlink, own_directory),
            _ => (FileKind::Symlink, format!("{own_directory}/{name}")),
        };
        Entry::new(kind, text.as_bytes(), 0o440, SystemTime::UNIX_EPOCH)
    }

    /// Returns `.members` (status.c, `cfs_create_memberlist_msg`). The node list is the one that corosync has loaded.
    fn members_file(&self, node: usize) -> String {
        let name = &self.nodes[node].name;
        let is_connected = self.pmxcfs(node).is_some_and(|pmxcfs| pmxcfs.is_connected);
        let Some(Config { cluster_name, version, members }) =
            self.corosync(node).filter(|_| is_connected).map(|corosync| &*corosync.config)
        else {
            return format!("{{\n\"nodename\": {name:?},\n\"version\": 0\n}}\n");
        };
        let group = self.pmxcfs_group(node);
        let lines = Vec::from_iter(members.iter().map(|member| {
            let online =
                group.iter().map(|other| &self.nodes[*other]).find(|other| other.name == member.name);
            let address =
                online.map(|other| format!(", \"ip\": \"{}\"", other.addresses[0])).unwrap_or_default();
            format!(
                "  {:?}: {{ \"id\": {}, \"online\": {}{address}}}",
                member.name,
                member.id,
                u8::from(online.is_some())
            )
        }));
        format!(
            "{{\n\"nodename\": {name:?},\n\"version\": 9,\n\"cluster\": {{ \"name\": {cluster_name:?}, \"version\": {version}, \
             \"nodes\": {}, \"quorate\": {} }},\n\"nodelist\": {{\n{}\n  }}\n}}\n",
            members.len(),
            u8::from(self.is_quorate(node)),
            lines.join(",\n")
        )
    }

    /// Returns `.vmlist` (status.c, `cfs_create_vmlist_msg`).
    fn guest_list(&self, node: usize) -> String {
        let paths = self
            .pmxcfs(node)
            .into_iter()
            .flat_map(|pmxcfs| descendants(&pmxcfs.database.tree, "/etc/pve/nodes"));
        let lines = Vec::from_iter(paths.filter_map(|(path, _)| guest_of(path)).map(|(owner, kind, id)| {
            format!("\"{id}\": {{ \"node\": {owner:?}, \"type\": {kind:?}, \"version\": 1 }}")
        }));
        match lines.is_empty() {
            true => "{\n\"version\": 0\n\n}\n".to_owned(),
            false => format!("{{\n\"version\": 1,\n\"ids\": {{\n{}}}\n\n}}\n", lines.join(",\n")),
        }
    }
}

/// Returns the node, type and ID of the guest whose configuration file has this path.
pub fn guest_of(path: &str) -> Option<(&str, &str, u32)> {
    let (owner, rest) = path.strip_prefix("/etc/pve/nodes/")?.split_once('/')?;
    let (directory, file) = rest.split_once('/')?;
    let kind = [("qemu-server", "qemu"), ("lxc", "lxc")].into_iter().find(|(name, _)| *name == directory)?.1;
    Some((owner, kind, file.strip_suffix(".conf")?.parse().ok()?))
}
