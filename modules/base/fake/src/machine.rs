//! The state of a fake node, and how that state changes in response to commands.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, SystemTime};
use std::{fs, io};

use formats::corosync_conf::{ConfNode, CorosyncConf, LOCAL_CONF, SHARED_CONF};
use formats::facts::Address;
use host::https::{Exchange, HttpsError, Reply};

use super::conf_cache::{ParsedConf, parse};

/// The state of a node, other than its files.
pub struct Machine {
    root: PathBuf,
    /// The node's host name.
    pub hostname: String,
    /// The node's IP addresses, excluding loopback.
    pub addresses: Vec<Address>,
    /// The addresses that each host name resolves to.
    pub names: BTreeMap<String, Vec<String>>,
    /// The installed systemd units.
    pub units: BTreeMap<String, FakeUnit>,
    /// The TCP ports, on any host, that do not refuse connections.
    pub ports: BTreeMap<SocketAddr, Port>,
    /// The other nodes on which corosync is running. `None` means all configured nodes.
    pub online: Option<BTreeSet<String>>,
    /// The corosync links that are down, as pairs of link number and peer node ID.
    pub down_links: BTreeSet<(u8, u32)>,
    /// The outdated config versions that members are running, by node ID. Reloading corosync.conf clears them.
    pub stale_config_versions: BTreeMap<u32, u64>,
    /// The addresses that corosync still uses in place of those in corosync.conf. Stopping corosync clears them.
    pub stale_addresses: BTreeMap<String, String>,
    /// The other nodes that run corosync without pmxcfs.
    pub without_pmxcfs: BTreeSet<String>,
    /// How long corosync takes to find the other nodes after it starts.
    pub discovery_delay: Duration,
    /// Whether chronyc and timedatectl report a synchronised clock. `None` means that neither is installed.
    pub synchronised: Option<bool>,
    /// The cluster's /etc/pve, which pmxcfs presents once config.db has been removed and corosync is running.
    pub cluster_files: BTreeMap<String, Vec<u8>>,
    /// Overrides the content of `.members`, which is otherwise derived from the rest of the state.
    pub members: Option<String>,
    /// Overrides the fingerprint of the certificate that the API presents, which is otherwise taken from /etc/pve.
    pub served_fingerprint: Option<String>,
    /// The certificate fingerprint that a peer's API presents to an interactive `pvecm add`.
    pub peer_certificate: String,
    /// The monotonic clock.
    pub clock: Duration,
    /// The wall-clock time at which the monotonic clock was zero.
    pub booted: SystemTime,
    /// Whether this program has received SIGTERM.
    pub is_terminating: bool,
    /// Whether the program has acknowledged SIGTERM, after which the signal is ignored.
    pub(super) is_termination_acknowledged: bool,
    /// Every command line that has been run so far.
    pub calls: Vec<String>,
    /// The expected votes set with `pvecm expected`, which override the configured votes.
    pub expected_votes: Option<u32>,
    /// The time on `clock` until which the kernel's cache still shows /etc/pve/local as read-only after quorum has returned.
    pub looks_read_only_until: Duration,
    /// The path of this program's executable on the node, if operations should run detached from their caller.
    pub own_program: Option<String>,
    /// The other members on which corosync-qdevice is running.
    pub qdevice_members: BTreeSet<String>,
    /// Whether the QNetd host accepts this member's certificate and grants its vote.
    pub qnetd_votes: bool,
    /// The root passwords that were passed to `pvecm add`.
    pub passwords: Vec<String>,
    /// The guests and the HA state.
    pub guests: super::Guests,
    pub(super) corosync_started: Option<Duration>,
    database_count: u32,
}

/// The state of a systemd unit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FakeUnit {
    /// The `ActiveState` property.
    pub active: String,
    /// The `UnitFileState` property.
    pub enabled: String,
}

/// The behaviour of a TCP port that does not refuse connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    /// The port accepts connections.
    Open,
    /// The port does not respond, so connections time out.
    Silent,
}

const UNITS: [&str; 13] = [
    "pve-cluster",
    "pvedaemon",
    "pveproxy",
    "pvestatd",
    "pvescheduler",
    "pve-ha-lrm",
    "pve-ha-crm",
    "watchdog-mux",
    "spiceproxy",
    "pve-firewall",
    "pve-guests",
    "chrony",
    "ssh",
];
const MEMBERS: &str = "/etc/pve/.members";
const DATABASE: &str = "/var/lib/pve-cluster/config.db";
const KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPnwWTvpRCDIDyFcOq9XbuaFbX3Pt4PTWdDVYKbBk7uQ root@fake\n";

impl Machine {
    pub(super) fn new(root: PathBuf, name: &str, address: &str) -> Self {
        let unit = |active: &str| FakeUnit { active: active.to_owned(), enabled: "enabled".to_owned() };
        let mut units: BTreeMap<String, FakeUnit> =
            UNITS.iter().map(|name| (format!("{name}.service"), unit("active"))).collect();
        units.insert("corosync.service".to_owned(), unit("inactive"));
        Self {
            root,
            hostname: name.to_owned(),
            addresses: vec![Address {
                interface: "vmbr0".to_owned(),
                address: address.to_owned(),
                prefix: 24,
                mtu: Some(1500),
            }],
            names: BTreeMap::from([(name.to_owned(), vec![address.to_owned()])]),
            units,
            ports: BTreeMap::new(),
            online: None,
            down_links: BTreeSet::new(),
            stale_config_versions: BTreeMap::new(),
            stale_addresses: BTreeMap::new(),
            without_pmxcfs: BTreeSet::new(),
            discovery_delay: Duration::ZERO,
            synchronised: Some(true),
            cluster_files: BTreeMap::new(),
            members: None,
            served_fingerprint: None,
            peer_certificate: String::new(),
            clock: Duration::ZERO,
            booted: SystemTime::UNIX_EPOCH + Duration::from_secs(1_795_359_600),
            calls: Vec::new(),
            expected_votes: None,
            looks_read_only_until: Duration::ZERO,
            is_terminating: false,
            is_termination_acknowledged: false,
            own_program: None,
            qdevice_members: BTreeSet::new(),
            qnetd_votes: true,
            passwords: Vec::new(),
            guests: super::Guests::default(),
            corosync_started: None,
            database_count: 0,
        }
    }

    /// Maps an absolute path on the node to its location under the temporary root.
    pub fn path(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    /// Writes a file atomically, creating its parent directories. An existing file keeps its owner and mode, and
    /// symbolic links are followed.
    pub fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        self.replace(&self.path(path), content.as_ref()).expect("the fake root should be writable");
    }

    fn replace(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let old_metadata = fs::symlink_metadata(path).ok();
        if old_metadata.as_ref().is_some_and(fs::Metadata::is_symlink) {
            return self.replace(&path.with_file_name(fs::read_link(path)?), content);
        }
        // The temporary file is outside every directory that the product lists. A fixed name is safe, because writers
        // hold the machine's lock.
        let temporary = self.root.join(".draft");
        fs::write(&temporary, content)?;
        if let Some(old_metadata) = old_metadata {
            chown(&temporary, Some(old_metadata.uid()), Some(old_metadata.gid()))?;
            fs::set_permissions(&temporary, old_metadata.permissions())?;
        }
        fs::rename(&temporary, path).or_else(|_| {
            fs::create_dir_all(path.parent().unwrap_or(&self.root))?;
            fs::rename(&temporary, path)
        })
    }

    /// Returns the content of a file, or an empty string if the file does not exist.
    pub fn read(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).unwrap_or_default()
    }

    pub(super) fn install(&mut self) {
        let package = |name: &str, version: &str| {
            format!(
                "Package: {name}\nStatus: install ok installed\nArchitecture: amd64\nVersion: {version}\n\n"
            )
        };
        let status = [("corosync", "3.1.10-pve3"), ("pve-cluster", "9.1.6"), ("pve-manager", "9.1.10")];
        let status: String = status.iter().map(|(name, version)| package(name, version)).collect();
        self.write("/var/lib/dpkg/status", status);
        self.write("/proc/sys/kernel/hostname", format!("{}\n", self.hostname));
        self.write("/etc/hostname", format!("{}\n", self.hostname));
        self.write("/etc/os-release", "ID=debian\nVERSION_CODENAME=trixie\n");
        self.write("/proc/self/mounts", "/dev/mapper/pve-root / ext4 rw,relatime 0 0\n");
        self.write(
            "/etc/apt/sources.list.d/pve.sources",
            "Types: deb\nURIs: http://download.proxmox.com/debian/pve\nSuites: trixie\nComponents: \
             pve-no-subscription\n",
        );
        self.write("/etc/machine-id", "0123456789abcdef0123456789abcdef\n");
        self.write("/etc/ssh/ssh_host_ed25519_key.pub", KEY);
        self.write("/sys/class/net/vmbr0/flags", "0x1003\n");
        self.write("/sys/class/net/vmbr0/operstate", "up\n");
        self.write("/proc/self/status", "Name:\tpve\nUid:\t0\t0\t0\t0\n");
        self.write("/var/lib/pve-cluster/config.db", "sqlite");
        for directory in ["/etc/corosync", "/etc/systemd/system", "/var/lock"] {
            fs::create_dir_all(self.path(directory)).expect("the fake root should be writable");
        }
        self.fill_pmxcfs();
        self.sync_pmxcfs();
    }

    pub(super) fn become_member(&mut self, corosync_conf: &str) {
        self.write("/etc/pve/corosync.conf", corosync_conf);
        self.write("/etc/corosync/corosync.conf", corosync_conf);
        self.write("/etc/corosync/authkey", [7; 256]);
        self.start("corosync.service");
        self.sync_pmxcfs();
    }

    /// Creates the files that pmxcfs and the first `pvecm updatecerts` generate from an empty database.
    fn fill_pmxcfs(&mut self) {
        let node_dir = format!("/etc/pve/nodes/{}", self.hostname);
        self.write("/etc/pve/pve-root-ca.pem", certificate("ca of", &self.hostname));
        self.write(&format!("{node_dir}/pve-ssl.pem"), certificate("node", &self.hostname));
        self.write(&format!("{node_dir}/pve-ssl.key"), "key");
        self.write("/etc/pve/priv/pve-root-ca.key", "key");
        self.write(
            &format!("{node_dir}/lrm_status"),
            r#"{"mode":"active","results":{},"state":"wait_for_agent_lock"}"#,
        );
        fs::create_dir_all(self.path("/etc/pve/priv/lock")).expect("the fake root should be writable");
    }

    /// Loads the units in /etc/systemd/system, and removes any `sddc-` unit whose file no longer exists.
    pub(super) fn reload_units(&mut self) {
        let entries = fs::read_dir(self.path("/etc/systemd/system")).into_iter().flatten().flatten();
        let names: Vec<String> =
            entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
        self.units.retain(|unit, _| !unit.starts_with("sddc-") || names.contains(unit));
        let is_unit =
            |name: &String| [".service", ".socket", ".timer"].iter().any(|suffix| name.ends_with(suffix));
        for name in names.into_iter().filter(is_unit) {
            let unit = FakeUnit { active: "inactive".to_owned(), enabled: "disabled".to_owned() };
            self.units.entry(name).or_insert(unit);
        }
    }

    /// Creates or removes the link that starts a unit from /etc/systemd/system at boot.
    pub(super) fn set_boot_link(&mut self, unit: &str, is_enabled: bool) {
        let link = format!("/etc/systemd/system/multi-user.target.wants/{unit}");
        if !is_enabled {
            let _ = fs::remove_file(self.path(&link));
        } else if self.path(&format!("/etc/systemd/system/{unit}")).exists() {
            self.write(&link, "");
        }
    }

    /// Starts a unit as systemd would. Returns `false` if the unit is not installed or fails to start.
    pub fn start(&mut self, unit: &str) -> bool {
        let outcome = match unit {
            "corosync.service" if self.path("/etc/corosync/corosync.conf").exists() => {
                let is_valid = self.local_conf().is_some_and(|local| local.conf.problems().is_empty());
                self.corosync_started = is_valid.then_some(self.clock);
                Some(is_valid)
            }
            // ConditionPathExists is not met, so the unit is skipped, which is not a failure.
            "corosync.service" => None,
            "pve-cluster.service" => {
                self.mount_pmxcfs();
                Some(true)
            }
            _ => Some(true),
        };
        let Some(state) = self.units.get_mut(unit) else { return false };
        state.active = match outcome {
            Some(true) => "active",
            Some(false) => "failed",
            None => "inactive",
        }
        .to_owned();
        self.sync_pmxcfs();
        outcome != Some(false)
    }

    /// Stops a unit. Stopping pve-cluster also unmounts /etc/pve.
    pub fn stop(&mut self, unit: &str) {
        if unit == "pve-cluster.service" && self.is_active(unit) {
            self.unmount_pmxcfs();
        }
        if unit == "corosync.service" {
            self.corosync_started = None;
            self.stale_addresses.clear();
        }
        if let Some(state) = self.units.get_mut(unit) {
            "inactive".clone_into(&mut state.active);
        }
        self.sync_pmxcfs();
    }

    /// Returns whether a unit is active.
    pub fn is_active(&self, unit: &str) -> bool {
        self.units.get(unit).is_some_and(|unit| unit.active == "active")
    }

    /// Simulates this node's pveproxy. Only the certificate that it presents is modelled.
    pub(super) fn serve_local_api(&self, exchange: &Exchange) -> Result<Reply, HttpsError> {
        let is_local =
            self.addresses.iter().any(|assigned| assigned.address == exchange.address.ip().to_string());
        let served = self.served_fingerprint.clone().unwrap_or_else(|| {
            let pem = self.read(&format!("/etc/pve/nodes/{}/pve-ssl.pem", self.hostname));
            formats::certificate::fingerprint_of_pem(&pem).unwrap_or_default()
        });
        match served.parse() {
            Ok(certificate) if is_local && self.is_active("pveproxy.service") => {
                Ok(Reply { certificate, status: None, date: None, body: String::new() })
            }
            _ => Err(HttpsError::Unreachable { address: exchange.address, reason: "refused".to_owned() }),
        }
    }

    /// Mounts /etc/pve as `pmxcfs -l` does.
    pub(super) fn mount_local(&mut self) {
        self.mount_pmxcfs();
        let text = self.members_text(None, None);
        self.write(MEMBERS, text);
    }

    /// Stops a `pmxcfs -l` process.
    pub(super) fn stop_local(&mut self) {
        self.unmount_pmxcfs();
    }

    /// Unmounts /etc/pve and stores its content under the current database, so that mounting the same database restores
    /// it.
    fn unmount_pmxcfs(&mut self) {
        let _ = fs::remove_file(self.path(MEMBERS));
        fs::create_dir_all(self.path("/.pmxcfs")).expect("the fake root should be writable");
        fs::rename(self.path("/etc/pve"), self.stored_files_dir()).expect("the fake root should be writable");
        fs::create_dir_all(self.path("/etc/pve")).expect("the fake root should be writable");
    }

    fn stored_files_dir(&self) -> PathBuf {
        self.path("/.pmxcfs").join(self.read(DATABASE))
    }

    fn mount_pmxcfs(&mut self) {
        if self.path(MEMBERS).exists() {
            return;
        }
        let has_database = self.path(DATABASE).exists();
        if has_database && self.stored_files_dir().exists() {
            fs::remove_dir_all(self.path("/etc/pve")).expect("the fake root should be writable");
            fs::rename(self.stored_files_dir(), self.path("/etc/pve"))
                .expect("the fake root should be writable");
            return;
        }
        self.database_count += 1;
        self.write(DATABASE, format!("sqlite{}", self.database_count));
        if self.is_active("corosync.service") || self.path("/etc/corosync/corosync.conf").exists() {
            for (path, content) in self.cluster_files.clone() {
                self.write(&path, content);
            }
            fs::create_dir_all(self.path("/etc/pve/priv/lock")).expect("the fake root should be writable");
        } else {
            self.fill_pmxcfs();
        }
    }

    /// Returns the configuration that corosync would start with.
    pub fn corosync_conf(&self) -> Option<CorosyncConf> {
        self.local_conf().map(|local| local.conf.clone())
    }

    /// Like `corosync_conf`, but returns the cached entry instead of a copy.
    pub(super) fn local_conf(&self) -> Option<Rc<ParsedConf>> {
        parse(&self.read(LOCAL_CONF))
    }

    /// Updates the files that pmxcfs maintains to match the rest of the state.
    pub(super) fn sync_pmxcfs(&mut self) {
        if !self.is_active("pve-cluster.service") {
            return;
        }
        let (shared_text, local_text) = (self.read(SHARED_CONF), self.read(LOCAL_CONF));
        let (shared, local) = (parse(&shared_text).filter(|_| !shared_text.is_empty()), parse(&local_text));
        let quorum = local.as_ref().and_then(|local| self.quorum_with(local));
        // A newer local file is not overwritten (pve-cluster `src/pmxcfs/dcdb.c`).
        let version = |conf: &Option<Rc<ParsedConf>>| conf.as_ref().and_then(|conf| conf.version);
        let needs_update =
            !shared_text.is_empty() && shared_text != local_text && version(&local) <= version(&shared);
        if needs_update && quorum.as_ref().is_none_or(|quorum| quorum.quorate) {
            let nodes_of = |conf: &Option<Rc<ParsedConf>>| {
                conf.as_ref().map(|conf| conf.nodes.clone()).unwrap_or_default()
            };
            // Nodes that were already configured stay online, but a new node is not up yet.
            let previous_nodes = nodes_of(&local);
            let is_new =
                |node: &ConfNode| previous_nodes.iter().all(|previous| previous.nodeid != node.nodeid);
            if !previous_nodes.is_empty() && nodes_of(&shared).iter().any(is_new) {
                self.online.get_or_insert(previous_nodes.into_iter().map(|node| node.name).collect());
            }
            self.write(LOCAL_CONF, &shared_text);
            // A reload ends the effect of `pvecm expected`.
            self.expected_votes = None;
        }
        let members =
            self.members.clone().unwrap_or_else(|| self.members_text(shared.as_deref(), quorum.as_ref()));
        if fs::read(self.path(MEMBERS)).ok().as_deref() != Some(members.as_bytes()) {
            self.write(MEMBERS, members);
        }
        if !self.path("/etc/pve/.vmlist").exists() {
            self.write("/etc/pve/.vmlist", "{\n\"version\": 0\n\n}\n");
        }
        let local_link = self.path("/etc/pve/local");
        if fs::symlink_metadata(&local_link).is_err() {
            let target = Path::new("nodes").join(&self.hostname);
            std::os::unix::fs::symlink(target, local_link).expect("the fake root should be writable");
        }
    }
}

/// Returns a PEM block with unique content. It is not a valid certificate, but it is enough to compute a fingerprint.
pub(super) fn certificate(subject: &str, name: &str) -> String {
    let body = formats::base64::encode(format!("{subject} {name}").as_bytes());
    format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n")
}
