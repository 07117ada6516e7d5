//! The storages in `storage.cfg`, in particular the storages that the nodes of a cluster share.
//!
//! Proxmox VE keeps the locks for shared storages in the cluster's /etc/pve, so a node that has left the cluster would
//! write to them without coordinating with the others (pvecm(1), "Remove a Cluster Node").

use std::collections::BTreeSet;
use std::ops::Deref;
use std::path::Path;

use crate::list;
use crate::section_file::{Dialect, Section, SectionFile};

/// The file that defines the cluster's storages.
pub const PATH: &str = "/etc/pve/storage.cfg";
const LOCAL_PATH: &str = "/var/lib/vz";
/// The definition of `local` that Proxmox VE assumes if the file has no valid one (PVE/Storage/Plugin.pm, `parse_config`).
const LOCAL: &str = "dir: local\n\tpath /var/lib/vz\n\tcontent backup,images,iso,rootdir,snippets,vztmpl\n\tprune-backups keep-all=1\n";

/// The storage types that are always shared (PVE/Storage/Plugin.pm, `@SHARED_STORAGE`), including those of earlier
/// versions.
const SHARED_TYPES: [&str; 12] = [
    "iscsi",
    "nfs",
    "cifs",
    "rbd",
    "cephfs",
    "iscsidirect",
    "zfs",
    "drbd",
    "pbs",
    "nvmeof",
    "glusterfs",
    "sheepdog",
];

/// The storage types that Proxmox VE mounts itself (`activate_storage` in their plugins in PVE/Storage).
const MOUNTED_TYPES: [&str; 4] = ["nfs", "cifs", "cephfs", "glusterfs"];

/// The content type of a virtual machine's disks.
pub const VM_DISK: &str = "vm-vol";
/// The content type of a virtual machine's saved state.
pub const VM_STATE: &str = "vm-state";
/// The content type of a container's volumes.
pub const CONTAINER_VOLUME: &str = "ct-vol";

/// Returns the content type that includes `content` and that every version of Proxmox VE knows. A storage can be
/// restricted to the specific types since 9.3 (PVE/Storage/Common.pm, `content_allows`).
pub fn generic_content(content: &str) -> &str {
    match content {
        VM_DISK | VM_STATE => "images",
        CONTAINER_VOLUME => "rootdir",
        other => other,
    }
}

/// Returns whether the content types of a storage allow `content`.
pub fn allows_content<'c>(configured: impl IntoIterator<Item = &'c str>, content: &str) -> bool {
    configured.into_iter().any(|item| item == content || item == generic_content(content))
}

/// The storages of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Storages(Vec<Storage>);

/// The definition of a storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Storage(pub Section);

/// A host that serves a storage.
pub struct Server {
    /// The ID of the storage.
    pub storage: String,
    /// The host's name or address, without a port.
    pub host: String,
    /// Whether it is an iSCSI portal or a Ceph monitor.
    pub has_block_devices: bool,
}

/// The cluster's own Ceph, identified by its monitor addresses. A storage that lists these monitors explicitly still
/// belongs to it (PVE/Storage/RBDPlugin.pm: `monhost` is optional).
#[derive(Clone, Copy, Debug)]
pub struct LocalCeph<'m> {
    /// The value of `mon_host` in its ceph.conf.
    pub monitors: &'m [String],
}

/// Returns the file's text without the given storages.
pub fn without(text: &str, ids: &[String]) -> String {
    let mut file = SectionFile::parse(Dialect::Storage, text);
    file.retain(|section| !ids.contains(&section.id));
    file.to_string()
}

impl Storages {
    /// Parses the file. The storage `local` always exists, on every node and with the same path.
    pub fn parse(text: &str) -> Self {
        let mut storages: Vec<_> =
            SectionFile::parse(Dialect::Storage, text).into_sections().map(Storage).collect();
        storages.retain(|storage| {
            storage.id != "local" || (storage.kind == "dir" && storage.value("path") == Some(LOCAL_PATH))
        });
        match storages.iter_mut().find(|storage| storage.id == "local") {
            Some(local) => local.0.remove("nodes"),
            None => drop(storages.splice(..0, Storage::parse(LOCAL))),
        }
        Self(storages)
    }

    /// Returns all storages, including the disabled ones.
    pub fn iter(&self) -> impl Iterator<Item = &Storage> {
        self.0.iter()
    }

    /// Returns a storage, even if it is disabled.
    pub fn get(&self, id: &str) -> Option<&Storage> {
        self.iter().find(|storage| storage.id == id)
    }

    /// Returns the storages that are enabled for a node.
    pub fn used_by(&self, node: &str) -> impl Iterator<Item = &Storage> {
        self.iter().filter(move |storage| storage.is_used_by(node))
    }

    /// Returns whether a storage is shared, or `None` if it is not enabled for the node.
    pub fn is_shared(&self, id: &str, node: &str) -> Option<bool> {
        self.get(id).filter(|storage| storage.is_used_by(node)).map(Storage::is_shared)
    }

    /// Returns the IDs of the shared storages that a node uses.
    pub fn shared(&self, node: &str) -> Vec<String> {
        ids(self.used_by(node).filter(|storage| storage.is_shared()))
    }

    /// Returns the IDs of the storages that a node must stop using once it has left the cluster: the shared storages and
    /// those built on them. Storages that are restricted to this node or disabled are excluded, because no other node uses
    /// them.
    pub fn to_remove_on_leave(&self, node: &str) -> Vec<String> {
        let is_used_by_others = |storage: &Storage| {
            storage.is_shared()
                && storage.is_enabled()
                && storage.nodes().is_none_or(|nodes| nodes.iter().any(|name| *name != node))
        };
        let base = |storage: &Storage| self.get(storage.base()?);
        ids(self
            .iter()
            .filter(|storage| is_used_by_others(storage) || base(storage).is_some_and(is_used_by_others)))
    }

    /// Returns the mount points of the given storages.
    pub fn mounts(&self, ids: &[String]) -> Vec<String> {
        self.iter().filter(|storage| ids.contains(&storage.id)).filter_map(Storage::mount_point).collect()
    }

    /// Returns whether `path` is on a shared storage that Proxmox VE mounts on `node`.
    pub fn is_shared_path(&self, node: &str, path: &str) -> bool {
        self.mounts(&self.shared(node)).iter().any(|mount| Path::new(path).starts_with(mount))
    }

    /// Returns whether a storage preserves a container's snapshots during a migration (PVE/LXC/Migrate.pm).
    pub fn migrates_snapshots(&self, id: &str) -> bool {
        self.get(id).is_some_and(|storage| ["zfspool", "btrfs"].contains(&&*storage.kind))
    }

    /// Returns the storage's backup retention, if set. It applies to backup jobs that have no retention of their own.
    pub fn retention(&self, id: &str) -> Option<&str> {
        self.get(id)?.value("prune-backups")
    }

    /// Returns whether backup retention should be left to the storage. This is the case if the storage has a retention
    /// setting, or if it is a Proxmox Backup Server, whose credentials often do not permit deleting backups. A job that
    /// tried to prune would then fail on every run (PVE/Storage/PBSPlugin.pm, `prune_backups`).
    pub fn controls_retention(&self, id: &str) -> bool {
        self.retention(id).is_some() || self.get(id).is_some_and(|storage| storage.kind == "pbs")
    }

    /// Returns whether a storage accepts a content type, such as `backup`, or its content types are unknown.
    pub fn accepts_content(&self, id: &str, content: &str) -> bool {
        self.get(id).and_then(Storage::contents).is_none_or(|contents| allows_content(contents, content))
    }

    /// Returns the ID and snippets directory of each of a node's local storages. Hook scripts are stored in that directory.
    pub fn local_snippet_dirs(&self, node: &str) -> Vec<(String, String)> {
        let snippet_dir = |storage: &Storage| {
            let mut configured =
                storage.list("content-dirs").into_iter().filter_map(|entry| entry.strip_prefix("snippets="));
            let name = configured.next_back().unwrap_or("snippets");
            Some((storage.id.clone(), format!("{}/{name}", storage.path()?.trim_end_matches('/'))))
        };
        let is_local =
            |storage: &&Storage| ["dir", "btrfs"].contains(&&*storage.kind) && !storage.is_shared();
        self.used_by(node).filter(is_local).filter_map(snippet_dir).collect()
    }

    /// Returns the servers of all enabled storages.
    pub fn servers(&self) -> Vec<Server> {
        let mut servers = Vec::new();
        for storage in self.iter().filter(|storage| storage.is_enabled()) {
            for key in ["server", "server2", "portal", "portals", "monhost"] {
                let has_block_devices = !key.starts_with("server");
                let hosts = storage.list(key).into_iter().filter_map(monitor_address);
                servers.extend(hosts.map(|host| Server {
                    storage: storage.id.clone(),
                    host,
                    has_block_devices,
                }));
            }
        }
        servers
    }
}

impl Storage {
    /// Parses the text of a single section.
    pub fn parse(text: &str) -> Option<Self> {
        Section::parse(Dialect::Storage, text).map(Self)
    }

    /// Returns whether the storage is enabled.
    pub fn is_enabled(&self) -> bool {
        !self.is_on("disable")
    }

    /// Returns whether all nodes see the same content on this storage.
    pub fn is_shared(&self) -> bool {
        self.is_always_shared() || self.is_on("shared")
    }

    /// Returns whether every storage of this type is shared.
    pub fn is_always_shared(&self) -> bool {
        SHARED_TYPES.contains(&&*self.kind)
    }

    /// Returns the nodes that this storage is restricted to, or `None` if it is unrestricted.
    pub fn nodes(&self) -> Option<Vec<&str>> {
        self.names("nodes")
    }

    /// Returns the configured content types, or the default for the storage type (`plugindata` in each plugin). Returns
    /// `None` for a third-party plugin, whose default is unknown.
    pub fn contents(&self) -> Option<BTreeSet<&str>> {
        let default = match self.kind.as_str() {
            "dir" | "btrfs" | "lvmthin" | "zfspool" => Some(vec!["images", "rootdir"]),
            "pbs" | "cephfs" => Some(vec!["backup"]),
            "nfs" | "cifs" | "lvm" | "rbd" | "zfs" | "iscsi" | "iscsidirect" | "nvmeof" => {
                Some(vec!["images"])
            }
            _ => None,
        };
        Some(self.names("content").or(default)?.into_iter().filter(|content| *content != "none").collect())
    }

    /// Returns the ID of the storage that this one is built on. LVM on an iSCSI LUN specifies the LUN as `base`.
    pub fn base(&self) -> Option<&str> {
        Some(self.value("base")?.split_once(':')?.0)
    }

    /// Returns the dataset below which a local ZFS storage keeps its volumes, such as `rpool/data`.
    pub fn zfs_pool(&self) -> Option<&str> {
        self.value("pool").filter(|_| self.kind == "zfspool")
    }

    /// Returns the directory in which the storage keeps its files, if it has one.
    pub fn path(&self) -> Option<String> {
        let default = || MOUNTED_TYPES.contains(&&*self.kind).then(|| format!("/mnt/pve/{}", self.id));
        self.value("path").map(str::to_owned).or_else(default)
    }

    /// Returns where Proxmox VE mounts the storage. It mounts only network file systems.
    pub fn mount_point(&self) -> Option<String> {
        self.path().filter(|_| MOUNTED_TYPES.contains(&&*self.kind))
    }

    fn is_used_by(&self, node: &str) -> bool {
        self.is_enabled() && self.nodes().is_none_or(|nodes| nodes.contains(&node))
    }

    /// Returns a list of names. Proxmox VE ignores a line with anything else in it, such as a trailing comment.
    fn names(&self, key: &str) -> Option<Vec<&str>> {
        let is_name =
            |item: &&str| item.chars().all(|character| character.is_ascii_alphanumeric() || character == '-');
        self.values(key)
            .map(|value| list::items(value).collect::<Vec<_>>())
            .find(|items| items.iter().all(is_name))
    }
}

impl Deref for Storage {
    type Target = Section;

    fn deref(&self) -> &Section {
        &self.0
    }
}

impl LocalCeph<'_> {
    /// Returns the IDs of the storages on this Ceph cluster.
    pub fn storages(&self, storages: &Storages) -> Vec<String> {
        ids(self.of_type(storages, &["rbd", "cephfs"]))
    }

    /// Returns whether a CephFS storage uses the file system `name`. A storage without `fs-name` is assumed to use the
    /// only file system.
    pub fn has_filesystem(&self, storages: &Storages, name: &str) -> bool {
        self.of_type(storages, &["cephfs"])
            .any(|storage| storage.value("fs-name").is_none_or(|fs_name| fs_name == name))
    }

    /// Returns whether an RBD storage uses `pool` on this Ceph cluster.
    pub fn has_pool(&self, storages: &Storages, pool: &str) -> bool {
        self.of_type(storages, &["rbd"]).any(|storage| storage.value("pool").unwrap_or("rbd") == pool)
    }

    fn of_type<'s>(&self, storages: &'s Storages, types: &[&str]) -> impl Iterator<Item = &'s Storage> {
        let local_monitors: Vec<_> =
            self.monitors.iter().filter_map(|entry| monitor_address(entry)).collect();
        storages.iter().filter(move |storage| {
            let hosts: Vec<_> = storage.list("monhost").into_iter().filter_map(monitor_address).collect();
            types.contains(&&*storage.kind)
                && (hosts.is_empty() || hosts.iter().any(|host| local_monitors.contains(host)))
        })
    }
}

fn ids<'s>(storages: impl Iterator<Item = &'s Storage>) -> Vec<String> {
    storages.map(|storage| storage.id.clone()).collect()
}

/// Extracts the host from a monitor address, which may have a protocol prefix, a port and a numeric suffix, as in
/// `[v2:10.0.0.1:3300/0`.
pub fn monitor_address(entry: &str) -> Option<String> {
    let entry = entry.trim_start_matches('[').trim_start_matches("v1:").trim_start_matches("v2:");
    let entry = entry.split('/').next().unwrap_or_default();
    let entry = entry.trim_start_matches('[').split(']').next().unwrap_or_default();
    // A single colon introduces a port, whereas an IPv6 address contains several.
    let address =
        entry.split_once(':').filter(|(_, rest)| !rest.contains(':')).map_or(entry, |(host, _)| host);
    (!address.is_empty()).then(|| address.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_storages_are_detected_by_type_or_flag() {
        let text = "dir: local\n\tpath /var/lib/vz\n\tcontent iso\n\nnfs: nas\n\tserver 10.88.0.9\n\texport /a\n\nlvm: san\n\tvgname \
                    vg\n\tshared 1\n\nlvm: own\n\tvgname vg2\n\tshared 0\n\nnfs: off\n\tdisable\n\texport /b\n\npbs: backup\n\tserver \
                    x\n\tnodes pve1,pve2\n";
        assert_eq!(Storages::parse(text).shared("pve1"), ["nas", "san", "backup"]);
        assert_eq!(Storages::parse(text).shared("pve3"), ["nas", "san"]);
        assert!(Storages::parse("").shared("pve1").is_empty());
    }

    #[test]
    fn nvme_over_fabrics_is_shared_and_has_several_portals() {
        let storages =
            Storages::parse("nvmeof: san\n\tportals 10.0.0.5:4420,[fd00::5]:4420\n\tsubsysnqn nqn.a:b\n");
        assert_eq!(storages.shared("pve1"), ["san"]);
        assert!(storages.accepts_content("san", "images") && !storages.accepts_content("san", "rootdir"));
        let servers = storages.servers().into_iter().filter(|server| server.has_block_devices);
        assert_eq!(servers.map(|server| server.host).collect::<Vec<_>>(), ["10.0.0.5", "fd00::5"]);
    }

    #[test]
    fn lists_may_be_separated_by_spaces_or_semicolons() {
        let storages = Storages::parse("nfs: nas\n\tnodes pve1 pve2;pve3\n\tcontent iso;backup images\n");
        assert_eq!(
            ["pve2", "pve3", "pve4"].map(|node| storages.is_shared("nas", node)),
            [Some(true), Some(true), None]
        );
        assert!(storages.accepts_content("nas", "backup") && !storages.accepts_content("nas", "rootdir"));
    }

    #[test]
    fn shared_paths_local_snippets_and_content_types_are_detected() {
        let text = "nfs: nas\n\tserver x\n\tnodes pve1,pve2\n\ndir: local\n\tpath /var/lib/vz/\n\ndir: usb\n\tpath /mnt/usb\n\tcontent-dirs \
                    iso=x,snippets=hooks\n\tnodes pve2\n\ndir: all\n\tpath /srv\n\tshared 1\n\nzfspool: tank\n\tpool tank\n";
        assert!(
            Storages::parse(text).is_shared_path("pve1", "/mnt/pve/nas/films")
                && !Storages::parse(text).is_shared_path("pve3", "/mnt/pve/nas/films")
        );
        assert!(
            !Storages::parse(text).is_shared_path("pve1", "/mnt/pve/nas2")
                && !Storages::parse(text).is_shared_path("pve1", "/var/lib/vz/x")
        );
        let local = ("local".to_owned(), "/var/lib/vz/snippets".to_owned());
        assert_eq!(Storages::parse(text).local_snippet_dirs("pve1"), std::slice::from_ref(&local));
        assert_eq!(
            Storages::parse(text).local_snippet_dirs("pve2"),
            [local, ("usb".to_owned(), "/mnt/usb/hooks".to_owned())]
        );
        assert!(
            Storages::parse("dir: aa\n\tcontent iso, images\n").accepts_content("aa", "images")
                && !Storages::parse("dir: aa\n\tcontent iso\n").accepts_content("aa", "images")
        );
        assert!(
            Storages::parse(text).migrates_snapshots("tank")
                && !Storages::parse(text).migrates_snapshots("local")
        );
    }

    const STORAGE_CFG: &str = "dir: local\n\tpath /var/lib/vz\n\nnfs: nas\n\tserver 10.88.0.9\n\texport /a\n\niscsi: san\n\tportal \
                        10.88.0.8\n\nlvm: luns\n\tbase san:0.0.1.scsi-x\n\tvgname vg\n\ncifs: files\n\tpath /srv/files\n\nnfs: \
                        own\n\tnodes pve4\n\nnfs: off\n\tdisable\n\npbs: backup\n\tnodes pve1,pve2\n";

    #[test]
    fn leaving_node_drops_shared_storages_and_keeps_its_own() {
        let removed = Storages::parse(STORAGE_CFG).to_remove_on_leave("pve4");
        assert_eq!(removed, ["nas", "san", "luns", "files", "backup"]);
        assert_eq!(
            without(STORAGE_CFG, &removed),
            "dir: local\n\tpath /var/lib/vz\n\nnfs: own\n\tnodes pve4\n\nnfs: off\n\tdisable\n\n"
        );
        assert_eq!(Storages::parse(STORAGE_CFG).mounts(&removed), ["/mnt/pve/nas", "/srv/files"]);
        assert_eq!(without(STORAGE_CFG, &[]), STORAGE_CFG);
    }

    #[test]
    fn storage_on_an_external_ceph_cluster_is_not_local() {
        let text = "dir: local\n\tpath /a\n\nrbd: far\n\tmonhost 10.0.0.1\n\tpool vm\n\nrbd: vm2\n\tcontent images\n\tpool vm2\n\ncephfs: \
                    files\n\tpath /mnt\n";
        let ceph = LocalCeph { monitors: &["10.88.0.11".to_owned()] };
        assert_eq!(ceph.storages(&Storages::parse(text)), ["vm2", "files"]);
        assert!(
            ceph.has_pool(&Storages::parse(text), "vm2")
                && !ceph.has_pool(&Storages::parse(text), "vm")
                && !ceph.has_pool(&Storages::parse(""), "vm")
        );
        assert_eq!(Storages::parse(text).mounts(&["files".to_owned()]), ["/mnt"]);
        assert!(
            ceph.has_filesystem(&Storages::parse(text), "files")
                && !ceph.has_filesystem(&Storages::parse("cephfs: aa\n\tfs-name two\n"), "files")
        );
        assert_eq!(
            Storages::parse("cephfs: files\n\tcontent iso\n").mounts(&["files".to_owned()]),
            ["/mnt/pve/files"]
        );
    }

    #[test]
    fn storage_that_lists_the_local_monitors_is_local() {
        let local_monitors =
            ["[v2:10.0.0.1:3300/0".to_owned(), "v1:10.0.0.1:6789/0]".to_owned(), "fd00::1".to_owned()];
        let ceph = LocalCeph { monitors: &local_monitors };
        for hosts in ["10.0.0.1", "10.0.0.9 10.0.0.1:6789", "10.0.0.9;10.0.0.1", "[FD00::1]:6789", "fd00::1"]
        {
            assert_eq!(
                ceph.storages(&Storages::parse(&format!("rbd: vm\n\tmonhost {hosts}\n\tpool rbd\n"))),
                ["vm"],
                "{hosts}"
            );
        }
        assert!(
            ceph.storages(&Storages::parse("rbd: vm\n\tmonhost 10.0.0.10 fd00::11\n\tpool rbd\n")).is_empty()
        );
    }
}
