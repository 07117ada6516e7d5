//! Queries and edits `storage.cfg`, in particular the storages that the nodes of a cluster share.
//!
//! Proxmox VE keeps the locks for shared storages in the cluster's /etc/pve, so a node that has left the cluster would
//! write to them without coordinating with the others (pvecm(1), "Remove a Cluster Node").

use std::path::Path;

use crate::section_config::{Section, sections};

/// The storage types that are always shared (PVE/Storage/Plugin.pm, `@SHARED_STORAGE`), including those of earlier
/// versions.
const SHARED_TYPES: [&str; 11] =
    ["iscsi", "nfs", "cifs", "rbd", "cephfs", "iscsidirect", "zfs", "drbd", "pbs", "glusterfs", "sheepdog"];

/// The storage types that Proxmox VE mounts itself (`activate_storage` in their plugins in PVE/Storage).
const MOUNTED_TYPES: [&str; 4] = ["nfs", "cifs", "cephfs", "glusterfs"];

/// Returns the IDs of the shared storages that a node uses.
pub fn shared(text: &str, node: &str) -> Vec<String> {
    used_by(text, node).into_iter().filter(|(_, is_shared)| *is_shared).map(|(id, _)| id).collect()
}

/// Returns the ID of every storage that a node uses, together with whether it is shared.
pub fn used_by(text: &str, node: &str) -> Vec<(String, bool)> {
    let used = sections(text).filter(|section| section.is_used_by(node));
    used.map(|section| (section.id.to_owned(), section.is_shared())).collect()
}

/// Returns the IDs of the storages that a node must stop using once it has left the cluster: the shared storages and
/// those built on them. Storages that are restricted to this node or disabled are excluded, because no other node uses
/// them.
pub fn to_remove_on_leave(text: &str, node: &str) -> Vec<String> {
    let is_used = |section: &Section<'_>| !section.is_set("disable") && !section.is_only_for(node);
    let shared = sections(text).filter(|section| section.is_shared() && is_used(section));
    let shared: Vec<&str> = shared.map(|section| section.id).collect();
    // LVM on an iSCSI LUN specifies the LUN as `base`, in the form STORAGE:VOLUME.
    let is_on_shared = |section: &Section<'_>| {
        section
            .value("base")
            .and_then(|base| base.split(':').next())
            .is_some_and(|base| shared.contains(&base))
    };
    let removed = sections(text).filter(|section| shared.contains(&section.id) || is_on_shared(section));
    removed.map(|section| section.id.to_owned()).collect()
}

/// Returns the file's text without the given storages.
pub fn without(text: &str, ids: &[String]) -> String {
    let is_kept =
        |block: &&str| Section::parse(block).is_none_or(|section| !ids.iter().any(|id| id == section.id));
    join_sections(text.split("\n\n").filter(is_kept))
}

/// Returns the mount points of the given storages. Proxmox VE mounts only network file systems.
pub fn mounts(text: &str, ids: &[String]) -> Vec<String> {
    let mounted = sections(text).filter(|section| MOUNTED_TYPES.contains(&section.kind));
    let selected = mounted.filter(|section| ids.iter().any(|id| id == section.id));
    selected
        .map(|section| {
            section.value("path").map_or_else(|| format!("/mnt/pve/{}", section.id), str::to_owned)
        })
        .collect()
}

/// Returns whether `path` is on a shared storage that Proxmox VE mounts on `node`.
pub fn is_shared_path(text: &str, node: &str, path: &str) -> bool {
    mounts(text, &shared(text, node)).iter().any(|mount| Path::new(path).starts_with(mount))
}

/// Returns whether a storage preserves a container's snapshots during a migration (PVE/LXC/Migrate.pm).
pub fn migrates_snapshots(text: &str, id: &str) -> bool {
    sections(text).any(|section| section.id == id && ["zfspool", "btrfs"].contains(&section.kind))
}

/// Returns whether a storage is defined, even if it is disabled.
pub fn is_defined(text: &str, id: &str) -> bool {
    sections(text).any(|section| section.id == id)
}

/// Returns the storage's backup retention, if set. It applies to backup jobs that have no retention of their own.
pub fn retention<'t>(text: &'t str, id: &str) -> Option<&'t str> {
    sections(text).find(|section| section.id == id)?.value("prune-backups")
}

/// Returns whether backup retention should be left to the storage. This is the case if the storage has a retention
/// setting, or if it is a Proxmox Backup Server, whose credentials often do not permit deleting backups. A job that
/// tried to prune would then fail on every run (PVE/Storage/PBSPlugin.pm, `prune_backups`).
pub fn controls_retention(text: &str, id: &str) -> bool {
    retention(text, id).is_some() || sections(text).any(|section| section.id == id && section.kind == "pbs")
}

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

/// Returns whether a storage accepts a content type, such as `backup`.
pub fn accepts_content(text: &str, id: &str, content: &str) -> bool {
    let section = sections(text).find(|section| section.id == id);
    let contents = section.and_then(|section| section.value("content"));
    contents.is_none_or(|contents| allows_content(contents.split(',').map(str::trim), content))
}

/// Returns the ID and snippets directory of each of a node's local storages. Hook scripts are stored in that directory.
pub fn local_snippet_dirs(text: &str, node: &str) -> Vec<(String, String)> {
    let local_storages = sections(text).filter(|section| {
        ["dir", "btrfs"].contains(&section.kind) && !section.is_shared() && section.is_used_by(node)
    });
    let snippet_dir = |section: Section<'_>| {
        let directories = section.value("content-dirs").unwrap_or_default().split(',');
        let configured =
            directories.filter_map(|directory| directory.trim().strip_prefix("snippets=")).next();
        let directory =
            format!("{}/{}", section.value("path")?.trim_end_matches('/'), configured.unwrap_or("snippets"));
        Some((section.id.to_owned(), directory))
    };
    local_storages.filter_map(snippet_dir).collect()
}

impl<'t> Section<'t> {
    /// Returns whether all nodes see the same content on this storage.
    pub fn is_shared(&self) -> bool {
        SHARED_TYPES.contains(&self.kind) || self.is_set("shared")
    }

    /// Returns the nodes that this storage is restricted to, or `None` if it is unrestricted.
    pub fn nodes(&self) -> Option<impl Iterator<Item = &'t str>> {
        self.value("nodes").map(|nodes| nodes.split(',').map(str::trim))
    }

    fn is_used_by(&self, node: &str) -> bool {
        self.nodes().is_none_or(|mut nodes| nodes.any(|name| name == node)) && !self.is_set("disable")
    }

    fn is_only_for(&self, node: &str) -> bool {
        self.nodes().is_some_and(|mut nodes| nodes.all(|name| name == node))
    }
}

fn join_sections<'t>(blocks: impl Iterator<Item = &'t str>) -> String {
    let joined = blocks.collect::<Vec<_>>().join("\n\n");
    if joined.is_empty() || joined.ends_with('\n') { joined } else { joined + "\n" }
}

/// The cluster's own Ceph, identified by its monitor addresses. A storage that lists these monitors explicitly still
/// belongs to it (PVE/Storage/RBDPlugin.pm: `monhost` is optional).
#[derive(Clone, Copy, Debug)]
pub struct LocalCeph<'m> {
    /// The value of `mon_host` in its ceph.conf.
    pub monitors: &'m [String],
}

impl LocalCeph<'_> {
    /// Returns the storage ID and the tokenised lines of a section if the storage is on this Ceph cluster.
    fn parse_section<'t>(&self, section: &'t str) -> Option<(&'t str, Vec<Vec<&'t str>>)> {
        let lines = section.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#'));
        let tokens: Vec<Vec<&str>> = lines.map(|line| line.split_whitespace().collect()).collect();
        let ["rbd:" | "cephfs:", id] = tokens.first()?[..] else { return None };
        let monitor_hosts: Vec<String> = tokens
            .iter()
            .filter(|line| line[0] == "monhost")
            .flat_map(|line| &line[1..])
            .flat_map(|entry| entry.split([',', ';']))
            .flat_map(monitor_address)
            .collect();
        let local_monitors: Vec<String> =
            self.monitors.iter().flat_map(|entry| monitor_address(entry)).collect();
        (monitor_hosts.is_empty() || monitor_hosts.iter().any(|address| local_monitors.contains(address)))
            .then_some((id, tokens))
    }

    /// Returns the IDs of the storages on this Ceph cluster.
    pub fn storages(&self, text: &str) -> Vec<String> {
        text.split("\n\n")
            .filter_map(|section| self.parse_section(section))
            .map(|(id, _)| id.to_owned())
            .collect()
    }

    /// Returns the mount points of the CephFS storages on this Ceph cluster (PVE/Storage/CephFSPlugin.pm).
    pub fn mounts(&self, text: &str) -> Vec<String> {
        let sections = text.split("\n\n").filter_map(|section| self.parse_section(section));
        let mount = |(id, tokens): (&str, Vec<Vec<&str>>)| {
            let path =
                tokens.iter().find_map(|line| if let ["path", path] = line[..] { Some(path) } else { None });
            path.map_or_else(|| format!("/mnt/pve/{id}"), str::to_owned)
        };
        sections.filter(|(_, tokens)| tokens[0][0] == "cephfs:").map(mount).collect()
    }

    /// Returns the file's text without the storages on this Ceph cluster.
    pub fn without(&self, text: &str) -> String {
        join_sections(text.split("\n\n").filter(|section| self.parse_section(section).is_none()))
    }

    /// Returns whether a CephFS storage uses the file system `name`. A storage without `fs-name` is assumed to use the
    /// only file system.
    pub fn has_filesystem(&self, text: &str, name: &str) -> bool {
        text.split("\n\n").filter_map(|section| self.parse_section(section)).any(|(_, tokens)| {
            let fs_name = tokens.iter().find(|line| line[0] == "fs-name").and_then(|line| line.get(1));
            tokens[0][0] == "cephfs:" && fs_name.is_none_or(|fs_name| *fs_name == name)
        })
    }

    /// Returns whether an RBD storage uses `pool` on this Ceph cluster.
    pub fn has_pool(&self, text: &str, pool: &str) -> bool {
        text.split("\n\n")
            .filter_map(|section| self.parse_section(section))
            .any(|(_, tokens)| tokens[0][0] == "rbd:" && tokens.iter().any(|line| line[..] == ["pool", pool]))
    }
}

/// A host that serves a storage.
pub struct Server {
    /// The ID of the storage.
    pub storage: String,
    /// The host's name or address, without a port.
    pub host: String,
    /// Whether it is an iSCSI portal or a Ceph monitor.
    pub has_block_devices: bool,
}

/// Returns the servers of all enabled storages.
pub fn servers(text: &str) -> Vec<Server> {
    let mut servers = Vec::new();
    for section in sections(text).filter(|section| !section.is_set("disable")) {
        for key in ["server", "server2", "portal", "monhost"] {
            let hosts = section
                .value(key)
                .unwrap_or_default()
                .split([',', ';', ' ', '\t'])
                .filter_map(monitor_address);
            let has_block_devices = !key.starts_with("server");
            servers.extend(hosts.map(|host| Server {
                storage: section.id.to_owned(),
                host,
                has_block_devices,
            }));
        }
    }
    servers
}

/// Extracts the host from a monitor address, which may have a protocol prefix, a port and a numeric suffix, as in
/// `[v2:10.0.0.1:3300/0`.
pub fn monitor_address(entry: &str) -> Option<String> {
    let entry = entry.trim_start_matches('[').trim_start_matches("v1:").trim_start_matches("v2:");
    let entry = entry.split('/').next().unwrap_or_default();
    let address = match entry.trim_start_matches('[').split_once(']') {
        Some((address, _)) => address,
        // A single colon introduces a port, whereas an IPv6 address contains several.
        None => entry.split_once(':').filter(|(_, rest)| !rest.contains(':')).map_or(entry, |(host, _)| host),
    };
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
        assert_eq!(shared(text, "pve1"), ["nas", "san", "backup"]);
        assert_eq!(shared(text, "pve3"), ["nas", "san"]);
        assert!(shared("", "pve1").is_empty());
    }

    #[test]
    fn shared_paths_local_snippets_and_content_types_are_detected() {
        let text = "nfs: nas\n\tserver x\n\tnodes pve1,pve2\n\ndir: local\n\tpath /var/lib/vz/\n\ndir: usb\n\tpath /mnt/usb\n\tcontent-dirs \
                    iso=x,snippets=hooks\n\tnodes pve2\n\ndir: all\n\tpath /srv\n\tshared 1\n\nzfspool: tank\n\tpool tank\n";
        assert!(
            is_shared_path(text, "pve1", "/mnt/pve/nas/films")
                && !is_shared_path(text, "pve3", "/mnt/pve/nas/films")
        );
        assert!(
            !is_shared_path(text, "pve1", "/mnt/pve/nas2") && !is_shared_path(text, "pve1", "/var/lib/vz/x")
        );
        let local = ("local".to_owned(), "/var/lib/vz/snippets".to_owned());
        assert_eq!(local_snippet_dirs(text, "pve1"), std::slice::from_ref(&local));
        assert_eq!(
            local_snippet_dirs(text, "pve2"),
            [local, ("usb".to_owned(), "/mnt/usb/hooks".to_owned())]
        );
        assert!(
            accepts_content("dir: a\n\tcontent iso, images\n", "a", "images")
                && !accepts_content("dir: a\n\tcontent iso\n", "a", "images")
        );
        assert!(migrates_snapshots(text, "tank") && !migrates_snapshots(text, "local"));
    }

    const STORAGE_CFG: &str = "dir: local\n\tpath /var/lib/vz\n\nnfs: nas\n\tserver 10.88.0.9\n\texport /a\n\niscsi: san\n\tportal \
                        10.88.0.8\n\nlvm: luns\n\tbase san:0.0.1.scsi-x\n\tvgname vg\n\ncifs: files\n\tpath /srv/files\n\nnfs: \
                        own\n\tnodes pve4\n\nnfs: off\n\tdisable\n\npbs: backup\n\tnodes pve1,pve2\n";

    #[test]
    fn leaving_node_drops_shared_storages_and_keeps_its_own() {
        let removed = to_remove_on_leave(STORAGE_CFG, "pve4");
        assert_eq!(removed, ["nas", "san", "luns", "files", "backup"]);
        assert_eq!(
            without(STORAGE_CFG, &removed),
            "dir: local\n\tpath /var/lib/vz\n\nnfs: own\n\tnodes pve4\n\nnfs: off\n\tdisable\n"
        );
        assert_eq!(mounts(STORAGE_CFG, &removed), ["/mnt/pve/nas", "/srv/files"]);
        assert_eq!(without(STORAGE_CFG, &[]), STORAGE_CFG);
    }

    #[test]
    fn storage_on_an_external_ceph_cluster_is_not_local() {
        let text = "dir: local\n\tpath /a\n\nrbd: far\n\tmonhost 10.0.0.1\n\tpool vm\n\nrbd: vm2\n\tcontent images\n\tpool vm2\n\ncephfs: \
                    files\n\tpath /mnt\n";
        let ceph = LocalCeph { monitors: &["10.88.0.11".to_owned()] };
        assert_eq!(ceph.storages(text), ["vm2", "files"]);
        assert!(ceph.has_pool(text, "vm2") && !ceph.has_pool(text, "vm") && !ceph.has_pool("", "vm"));
        assert_eq!(ceph.mounts(text), ["/mnt"]);
        assert!(
            ceph.has_filesystem(text, "files") && !ceph.has_filesystem("cephfs: a\n\tfs-name two\n", "files")
        );
        assert_eq!(ceph.mounts("cephfs: files\n\tcontent iso\n"), ["/mnt/pve/files"]);
        let remaining = "dir: local\n\tpath /a\n\nrbd: far\n\tmonhost 10.0.0.1\n\tpool vm\n";
        assert_eq!(ceph.without(text), remaining);
        assert_eq!((ceph.without(remaining), ceph.without("")), (remaining.to_owned(), String::new()));
    }

    #[test]
    fn storage_that_lists_the_local_monitors_is_local() {
        let local_monitors =
            ["[v2:10.0.0.1:3300/0".to_owned(), "v1:10.0.0.1:6789/0]".to_owned(), "fd00::1".to_owned()];
        let ceph = LocalCeph { monitors: &local_monitors };
        for hosts in ["10.0.0.1", "10.0.0.9 10.0.0.1:6789", "10.0.0.9;10.0.0.1", "[FD00::1]:6789", "fd00::1"]
        {
            assert_eq!(
                ceph.storages(&format!("rbd: vm\n\tmonhost {hosts}\n\tpool rbd\n")),
                ["vm"],
                "{hosts}"
            );
        }
        assert!(ceph.storages("rbd: vm\n\tmonhost 10.0.0.10 fd00::11\n\tpool rbd\n").is_empty());
    }
}
