//! The core logic of the cluster file system: when the tree may be changed, where it is loaded from, and how a changed
//! corosync.conf is passed on to corosync. It is independent of FUSE and of how corosync is monitored.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::sync::{Mutex, MutexGuard};
use std::time::{SystemTime, UNIX_EPOCH};

use nix::errno::Errno;
use nix::fcntl::Flock;
use ring::digest;

use super::cluster_info::{ClusterInfo, QuorumView};
use super::listings::Member;
use super::store::{LocalDatabase, SharedStore};
use super::tree::{ROOT, Stamp, Tree};
use crate::corosync_conf::version_of;
use crate::delays::Step;
use crate::host::Host;

pub const DATABASE: &str = "/var/lib/pve-cluster/config.db";
/// Exists while this member's pmxcfs no longer replicates its database.
pub const STOPPED_MARKER: &str = "/run/pve-lab-pmxcfs-stopped";
const COROSYNC_CONF: &str = "/etc/corosync/corosync.conf";

/// The files that the installer leaves in the database.
const INITIAL_FILES: [(&str, &str); 3] = [
    ("storage.cfg", "dir: local\n\tpath /var/lib/vz\n\tcontent iso,vztmpl,backup,images,rootdir,import\n"),
    ("user.cfg", "user:root@pam:1:0:::root@oracle.test::\n"),
    ("datacenter.cfg", "keyboard: en-us\n"),
];

/// The mutable state of a running pmxcfs.
#[derive(Default)]
pub struct State {
    pub tree: Tree,
    pub is_quorate: bool,
    shared: Option<SharedStore>,
    registration: Option<Flock<File>>,
    pub info: Option<ClusterInfo>,
    corosync_members: std::collections::BTreeSet<u32>,
    pub members: BTreeMap<String, Member>,
    pub members_version: u64,
    pub debug: bool,
    pub log: Vec<String>,
    /// Whether a database write has failed. After that, every change is rejected until pmxcfs is restarted (pve-cluster
    /// `src/pmxcfs/memdb.c`, `memdb->errors`), and the changes of other members no longer arrive. On a real member, a
    /// change blocks instead of failing.
    is_broken: bool,
}

/// The running file system.
pub struct Cfs {
    pub host: Host,
    pub nodename: String,
    pub started: u32,
    address: String,
    database: LocalDatabase,
    /// False on a standalone node and in local mode, where no quorum is required.
    pub in_cluster: bool,
    state: Mutex<State>,
}

pub fn now() -> u32 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u32::try_from(since_epoch.as_secs()).unwrap_or(u32::MAX)
}

impl Cfs {
    /// Opens the database or creates it. A new database imports an existing corosync.conf, as happens on a joining
    /// node.
    pub fn start(host: Host, address: &str, force_local: bool) -> io::Result<Cfs> {
        let database = LocalDatabase::at(&host.path(DATABASE));
        let nodename = host.nodename();
        host.remove(STOPPED_MARKER)?;
        let tree = match database.load()? {
            Some(tree) => tree,
            None => {
                let mut tree = Tree::default();
                let mut put = |name: &str, content: &[u8]| {
                    let stamp = Stamp { writer: 0, time: now() };
                    let inode = tree.create(ROOT, name, stamp)?;
                    tree.write(inode, 0, content, stamp)
                };
                match host.read(COROSYNC_CONF) {
                    Ok(conf) => put("corosync.conf", &conf)?,
                    Err(_) => {
                        for (name, content) in INITIAL_FILES {
                            put(name, content.as_bytes())?;
                        }
                    }
                }
                database.save(&tree)?;
                tree
            }
        };
        let in_cluster = !force_local && tree.content("corosync.conf").is_some_and(|conf| !conf.is_empty());
        let cfs = Cfs {
            in_cluster,
            started: now(),
            address: address.to_owned(),
            database,
            state: Mutex::new(State { tree, ..State::default() }),
            host,
            nodename,
        };
        if in_cluster {
            cfs.propagate_conf(false);
        }
        cfs.append_log("cluster", "root", "starting cluster log");
        Ok(cfs)
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Adds a line to the cluster log.
    pub fn append_log(&self, tag: &str, user: &str, message: &str) {
        let mut state = self.lock();
        let line = format!(
            "{{\"uid\": {}, \"time\": {}, \"pri\": 6, \"tag\": \"{tag}\", \"pid\": {}, \"node\": \"{}\", \"user\": \"{user}\", \"msg\": \"{message}\"}}",
            state.log.len() + 1,
            now(),
            std::process::id(),
            self.nodename
        );
        state.log.insert(0, line);
        state.log.truncate(50);
    }

    fn stamp(&self, state: &State) -> Stamp {
        let writer = state.info.as_ref().and_then(|info| info.nodes.get(&self.nodename)).copied();
        Stamp { writer: writer.unwrap_or(0), time: now() }
    }

    pub fn is_writable(&self, state: &State) -> bool {
        !self.in_cluster || (state.is_quorate && state.shared.is_some())
    }

    /// Locks and returns the state, after updating it to the newest tree that this node is allowed to see.
    pub fn view(&self) -> MutexGuard<'_, State> {
        let mut state = self.lock();
        if self.refresh(&mut state) {
            drop(state);
            self.propagate_conf(false);
            state = self.lock();
        }
        state
    }

    /// Loads changes made by other members. Returns true if they changed corosync.conf.
    #[must_use]
    fn refresh(&self, state: &mut State) -> bool {
        if !state.is_quorate || state.is_broken {
            return false;
        }
        let Some(shared) = &state.shared else { return false };
        if !matches!(shared.version(), Ok(Some(version)) if version != state.tree.version) {
            return false;
        }
        let Ok(Some(tree)) = shared.load() else { return false };
        let changed = tree.content("corosync.conf") != state.tree.content("corosync.conf");
        self.adopt_tree(state, tree);
        changed
    }

    /// Adopts the cluster's tree, even if it cannot be saved to the local database.
    fn adopt_tree(&self, state: &mut State, tree: Tree) {
        let _ = self.save(state, &tree);
        state.tree = tree;
    }

    fn save(&self, state: &mut State, tree: &Tree) -> Result<(), Errno> {
        self.host.faults.check_free_space().and_then(|()| self.database.save(tree)).map_err(|error| {
            eprintln!("[database] crit: {DATABASE}: {error}");
            state.is_broken = true;
            if self.in_cluster
                && let Err(error) = File::create(self.host.path(STOPPED_MARKER))
            {
                eprintln!("{STOPPED_MARKER}: {error}");
            }
            Errno::EIO
        })
    }

    /// Changes the tree on this node and for all members. The change is visible everywhere when this returns.
    pub fn change<T>(&self, edit: impl FnOnce(&mut Tree, Stamp) -> Result<T, Errno>) -> Result<T, Errno> {
        let mut state = self.lock();
        if !self.is_writable(&state) {
            return Err(Errno::EACCES);
        }
        if state.is_broken {
            return Err(Errno::EIO);
        }
        let lock = match &state.shared {
            Some(shared) if self.in_cluster => Some(shared.lock().map_err(|_| Errno::EIO)?),
            _ => None,
        };
        // Another member's new corosync.conf must reach the local corosync even if this write is the first operation to
        // notice it.
        if self.refresh(&mut state) {
            drop((lock, state));
            self.propagate_conf(false);
            return self.change(edit);
        }
        let stamp = self.stamp(&state);
        let mut tree = state.tree.clone();
        let result = edit(&mut tree, stamp)?;
        let conf_changed = tree.content("corosync.conf") != state.tree.content("corosync.conf");
        self.save(&mut state, &tree)?;
        if let (Some(shared), true) = (&state.shared, self.in_cluster) {
            shared.save(&tree).map_err(|_| Errno::EIO)?;
        }
        state.tree = tree;
        drop(lock);
        drop(state);
        if conf_changed {
            self.propagate_conf(true);
        }
        Ok(result)
    }

    /// Copies corosync.conf to the path from which corosync reads it, unless the file there is newer. The node that
    /// made the change waits for the change to propagate, and then makes corosync reload its configuration on all
    /// nodes. This is why such a write takes a second.
    fn propagate_conf(&self, notify: bool) {
        let Some(conf) = self.lock().tree.content("corosync.conf").map(<[u8]>::to_vec) else { return };
        let version = version_of(&conf);
        if version == 0 {
            eprintln!("[dcdb] crit: unable to parse cluster config_version");
            return;
        }
        let old_conf = self.host.read(COROSYNC_CONF).unwrap_or_default();
        let old_version = version_of(&old_conf);
        if old_conf == conf {
            return;
        }
        if version < old_version {
            eprintln!("[dcdb] crit: local corosync.conf is newer");
            return;
        }
        if let Err(error) = self.host.write(COROSYNC_CONF, &conf, 0o644) {
            eprintln!("[dcdb] crit: {COROSYNC_CONF}: {error}");
            return;
        }
        eprintln!("[dcdb] notice: wrote new corosync config '{COROSYNC_CONF}' (version = {version})");
        if notify && old_version > 0 {
            self.host.delays.sleep(Step::ConfigPropagation);
            self.host.run(&["corosync-cfgtool", "-R"]);
        }
    }

    /// Records that corosync is unreachable.
    pub fn corosync_lost(&self) {
        let mut state = self.lock();
        if state.is_quorate {
            eprintln!("[status] notice: node lost quorum");
        }
        state.is_quorate = false;
        state.registration = None;
    }

    /// Records the latest corosync configuration.
    pub fn update_cluster_info(&self, info: ClusterInfo) {
        let mut state = self.lock();
        if state.info.as_ref() != Some(&info) {
            eprintln!(
                "[status] notice: update cluster info (cluster name  {}, version = {})",
                info.name, info.version
            );
            state.info = Some(info);
            state.members_version += 1;
        }
        self.update_members(&mut state);
    }

    /// Records the latest corosync membership. A node that becomes quorate first synchronises its tree with the
    /// cluster.
    pub fn update_quorum(&self, view: QuorumView) {
        let mut state = self.lock();
        state.corosync_members = view.members;
        if view.is_quorate != state.is_quorate {
            eprintln!("[status] notice: node {} quorum", if view.is_quorate { "has" } else { "lost" });
            state.members_version += 1;
        }
        let mut conf_changed = false;
        if view.is_quorate && !state.is_quorate {
            match self.synchronise(&mut state) {
                Ok(changed) => conf_changed = changed,
                Err(error) => eprintln!("[dcdb] crit: shared store: {error}"),
            }
        }
        state.is_quorate = view.is_quorate;
        self.update_members(&mut state);
        drop(state);
        if conf_changed {
            self.propagate_conf(false);
        }
    }

    fn shared_store(&self) -> io::Result<SharedStore> {
        let key = self.host.read("/etc/corosync/authkey")?;
        let hash = digest::digest(&digest::SHA256, &key);
        let name: String = hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        SharedStore::open(&self.host.path("/var/lib/pve-lab/shared").join(name))
    }

    /// Synchronises the tree with the cluster. As on real nodes, the higher version wins, so an empty node adopts the
    /// cluster's tree.
    fn synchronise(&self, state: &mut State) -> io::Result<bool> {
        let shared = self.shared_store()?;
        let lock = shared.lock()?;
        let mut changed = false;
        match shared.load()? {
            Some(tree) if tree.version >= state.tree.version => {
                changed = tree.content("corosync.conf") != state.tree.content("corosync.conf");
                self.adopt_tree(state, tree);
            }
            _ => shared.save(&state.tree)?,
        }
        drop(lock);
        eprintln!("[dcdb] notice: all data is up to date");
        state.shared = Some(shared);
        Ok(changed)
    }

    /// Loads other members' changes and updates the member list. Called periodically.
    pub fn tick(&self) {
        let mut state = self.view();
        self.update_members(&mut state);
    }

    fn update_members(&self, state: &mut State) {
        let Some(info) = state.info.clone() else { return };
        if state.shared.is_none() {
            state.shared = self.shared_store().ok().filter(|_| state.is_quorate);
        }
        if state.registration.is_none() && !state.corosync_members.is_empty() {
            // Another member may be probing this node's registration file at the same time. In that case the next tick
            // retries.
            state.registration =
                self.shared_store().ok().and_then(|store| store.register(&self.nodename, &self.address).ok());
        }
        let store = std::cell::LazyCell::new(|| self.shared_store().ok());
        let mut members = BTreeMap::new();
        for (name, id) in &info.nodes {
            let last_address = state.members.get(name).and_then(|member| member.address.clone());
            let in_corosync = state.corosync_members.contains(id);
            let live_address = match (in_corosync, name == &self.nodename) {
                (false, _) => None,
                (true, true) => Some(self.address.clone()),
                (true, false) => store.as_ref().and_then(|store| store.address_if_running(name)),
            };
            let member =
                Member { id: *id, is_online: live_address.is_some(), address: live_address.or(last_address) };
            members.insert(name.clone(), member);
        }
        if members != state.members {
            state.members = members;
            state.members_version += 1;
        }
    }
}
