//! Storages that a cluster's nodes share, from `storage.cfg`. PVE locks them in the cluster's own /etc/pve, so a node that has
//! left writes to them without the others knowing (pvecm(1), "Remove a Cluster Node").

use std::path::Path;

use crate::section_config::{Section, sections};

/// Types that are always shared (PVE/Storage/Plugin.pm, `@SHARED_STORAGE`, with those of earlier versions).
const SHARED: [&str; 11] =
    ["iscsi", "nfs", "cifs", "rbd", "cephfs", "iscsidirect", "zfs", "drbd", "pbs", "glusterfs", "sheepdog"];

/// Types that Proxmox VE mounts itself (their plugins in PVE/Storage, `activate_storage`).
const MOUNTED: [&str; 4] = ["nfs", "cifs", "cephfs", "glusterfs"];

/// Ids of the shared storages that a node uses.
pub fn shared(text: &str, node: &str) -> Vec<String> {
    of_node(text, node).into_iter().filter(|(_, is_shared)| *is_shared).map(|(id, _)| id).collect()
}

/// Ids of all storages that a node uses, and whether each is shared.
pub fn of_node(text: &str, node: &str) -> Vec<(String, bool)> {
    let of_node = sections(text).filter(|section| section.is_used_by(node));
    of_node.map(|section| (section.id.to_owned(), section.is_shared())).collect()
}

/// Ids of the storages that a node must not use any more once it has left: the shared ones, with what lies on them. One that is for
/// this node alone is nobody else's, and one that is disabled is used by nobody.
pub fn of_the_others(text: &str, node: &str) -> Vec<String> {
    let is_used = |section: &Section<'_>| !section.is_set("disable") && !section.is_only_for(node);
    let shared = sections(text).filter(|section| section.is_shared() && is_used(section));
    let shared: Vec<&str> = shared.map(|section| section.id).collect();
    // LVM on a LUN of iSCSI names the LUN as `base`, in the form STORAGE:VOLUME.
    let is_on_shared = |section: &Section<'_>| {
        section
            .value("base")
            .and_then(|base| base.split(':').next())
            .is_some_and(|base| shared.contains(&base))
    };
    let gone = sections(text).filter(|section| shared.contains(&section.id) || is_on_shared(section));
    gone.map(|section| section.id.to_owned()).collect()
}

/// The text without these storages.
pub fn without(text: &str, ids: &[String]) -> String {
    let is_kept =
        |part: &&str| Section::read(part).is_none_or(|section| !ids.iter().any(|id| id == section.id));
    joined(text.split("\n\n").filter(is_kept))
}

/// Where Proxmox VE has mounted these storages: it mounts those of network file systems only.
pub fn mounts(text: &str, ids: &[String]) -> Vec<String> {
    let mounted = sections(text).filter(|section| MOUNTED.contains(&section.kind));
    let wanted = mounted.filter(|section| ids.iter().any(|id| id == section.id));
    wanted
        .map(|section| {
            section.value("path").map_or_else(|| format!("/mnt/pve/{}", section.id), str::to_owned)
        })
        .collect()
}

/// Whether a path lies on a shared storage that Proxmox VE mounts on this node.
pub fn has_path(text: &str, node: &str, path: &str) -> bool {
    mounts(text, &shared(text, node)).iter().any(|mount| Path::new(path).starts_with(mount))
}

/// Whether a storage keeps the snapshots of a container that moves (PVE/LXC/Migrate.pm).
pub fn moves_snapshots(text: &str, id: &str) -> bool {
    sections(text).any(|section| section.id == id && ["zfspool", "btrfs"].contains(&section.kind))
}

/// Whether there is such a storage, also where it is disabled.
pub fn has(text: &str, id: &str) -> bool {
    sections(text).any(|section| section.id == id)
}

/// Which backups a storage keeps for jobs that do not say, if it says.
pub fn retention<'t>(text: &'t str, id: &str) -> Option<&'t str> {
    sections(text).find(|section| section.id == id)?.value("prune-backups")
}

/// Whether it is for the storage to say which backups are kept: it does say, or it is a Backup Server, whose login often may not delete
/// any. A job that tries fails each time (PVE/Storage/PBSPlugin.pm, `prune_backups`).
pub fn decides_retention(text: &str, id: &str) -> bool {
    retention(text, id).is_some() || sections(text).any(|section| section.id == id && section.kind == "pbs")
}

/// Whether a storage takes something of a kind, as `rootdir`.
pub fn takes(text: &str, id: &str, content: &str) -> bool {
    let section = sections(text).find(|section| section.id == id);
    let contents = section.and_then(|section| section.value("content"));
    contents.is_none_or(|contents| contents.split(',').any(|one| one.trim() == content))
}

/// Folders of a node's own storages in which hook scripts lie, each with the storage's id.
pub fn own_snippets(text: &str, node: &str) -> Vec<(String, String)> {
    let own = sections(text).filter(|section| {
        ["dir", "btrfs"].contains(&section.kind) && !section.is_shared() && section.is_used_by(node)
    });
    let folder = |section: Section<'_>| {
        let folders = section.value("content-dirs").unwrap_or_default().split(',');
        let named = folders.filter_map(|folder| folder.trim().strip_prefix("snippets=")).next();
        let folder =
            format!("{}/{}", section.value("path")?.trim_end_matches('/'), named.unwrap_or("snippets"));
        Some((section.id.to_owned(), folder))
    };
    own.filter_map(folder).collect()
}

impl<'t> Section<'t> {
    /// Whether all nodes see the same on this storage.
    pub fn is_shared(&self) -> bool {
        SHARED.contains(&self.kind) || self.is_set("shared")
    }

    /// The nodes that this storage is restricted to.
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

fn joined<'t>(parts: impl Iterator<Item = &'t str>) -> String {
    let kept = parts.collect::<Vec<_>>().join("\n\n");
    if kept.is_empty() || kept.ends_with('\n') { kept } else { kept + "\n" }
}

/// The Ceph of the cluster itself, by the addresses of its monitors. A storage may name them, and is on it all the same
/// (PVE/Storage/RBDPlugin.pm: `monhost` is optional).
#[derive(Clone, Copy, Debug)]
pub struct OwnCeph<'m> {
    /// `mon_host` of its ceph.conf.
    pub monitors: &'m [String],
}

impl OwnCeph<'_> {
    /// The id of a section's storage, and its lines in words, where it is on this Ceph.
    fn section<'t>(&self, section: &'t str) -> Option<(&'t str, Vec<Vec<&'t str>>)> {
        let lines = section.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#'));
        let words: Vec<Vec<&str>> = lines.map(|line| line.split_whitespace().collect()).collect();
        let ["rbd:" | "cephfs:", id] = words.first()?[..] else { return None };
        let named: Vec<String> = words
            .iter()
            .filter(|line| line[0] == "monhost")
            .flat_map(|line| &line[1..])
            .flat_map(|word| word.split([',', ';']))
            .flat_map(monitor)
            .collect();
        let own: Vec<String> = self.monitors.iter().flat_map(|word| monitor(word)).collect();
        (named.is_empty() || named.iter().any(|address| own.contains(address))).then_some((id, words))
    }

    /// Ids of storages on it.
    pub fn storages(&self, text: &str) -> Vec<String> {
        text.split("\n\n").filter_map(|section| self.section(section)).map(|(id, _)| id.to_owned()).collect()
    }

    /// Where its CephFS are mounted (PVE/Storage/CephFSPlugin.pm).
    pub fn mounts(&self, text: &str) -> Vec<String> {
        let sections = text.split("\n\n").filter_map(|section| self.section(section));
        let mount = |(id, words): (&str, Vec<Vec<&str>>)| {
            let path =
                words.iter().find_map(|line| if let ["path", path] = line[..] { Some(path) } else { None });
            path.map_or_else(|| format!("/mnt/pve/{id}"), str::to_owned)
        };
        sections.filter(|(_, words)| words[0][0] == "cephfs:").map(mount).collect()
    }

    /// The text without the storages on it.
    pub fn without(&self, text: &str) -> String {
        joined(text.split("\n\n").filter(|section| self.section(section).is_none()))
    }

    /// Whether a storage of files is on this file system of it. The one without a name is that of a Ceph with one only.
    pub fn has_filesystem(&self, text: &str, name: &str) -> bool {
        text.split("\n\n").filter_map(|section| self.section(section)).any(|(_, words)| {
            let of = words.iter().find(|line| line[0] == "fs-name").and_then(|line| line.get(1));
            words[0][0] == "cephfs:" && of.is_none_or(|of| *of == name)
        })
    }

    /// Whether a storage of block devices is on this pool of it.
    pub fn has_pool(&self, text: &str, pool: &str) -> bool {
        text.split("\n\n")
            .filter_map(|section| self.section(section))
            .any(|(_, words)| words[0][0] == "rbd:" && words.iter().any(|line| line[..] == ["pool", pool]))
    }
}

/// The address in a monitor's, which may have a port, a number behind it, and the protocol before it: `[v2:10.0.0.1:3300/0`.
pub fn monitor(word: &str) -> Option<String> {
    let word = word.trim_start_matches('[').trim_start_matches("v1:").trim_start_matches("v2:");
    let word = word.split('/').next().unwrap_or_default();
    let address = match word.trim_start_matches('[').split_once(']') {
        Some((address, _)) => address,
        // One colon is that of a port; an IPv6 address has more.
        None => word.split_once(':').filter(|(_, rest)| !rest.contains(':')).map_or(word, |(host, _)| host),
    };
    (!address.is_empty()).then(|| address.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_other_nodes_write_to_as_well_is_shared() {
        let text = "dir: local\n\tpath /var/lib/vz\n\tcontent iso\n\nnfs: nas\n\tserver 10.88.0.9\n\texport /a\n\nlvm: san\n\tvgname \
                    vg\n\tshared 1\n\nlvm: own\n\tvgname vg2\n\tshared 0\n\nnfs: off\n\tdisable\n\texport /b\n\npbs: backup\n\tserver \
                    x\n\tnodes pve1,pve2\n";
        assert_eq!(shared(text, "pve1"), ["nas", "san", "backup"]);
        assert_eq!(shared(text, "pve3"), ["nas", "san"]);
        assert!(shared("", "pve1").is_empty());
    }

    #[test]
    fn what_lies_on_a_storage_of_all_is_there_on_each() {
        let text = "nfs: nas\n\tserver x\n\tnodes pve1,pve2\n\ndir: local\n\tpath /var/lib/vz/\n\ndir: usb\n\tpath /mnt/usb\n\tcontent-dirs \
                    iso=x,snippets=hooks\n\tnodes pve2\n\ndir: all\n\tpath /srv\n\tshared 1\n\nzfspool: tank\n\tpool tank\n";
        assert!(
            has_path(text, "pve1", "/mnt/pve/nas/films") && !has_path(text, "pve3", "/mnt/pve/nas/films")
        );
        assert!(!has_path(text, "pve1", "/mnt/pve/nas2") && !has_path(text, "pve1", "/var/lib/vz/x"));
        let local = ("local".to_owned(), "/var/lib/vz/snippets".to_owned());
        assert_eq!(own_snippets(text, "pve1"), std::slice::from_ref(&local));
        assert_eq!(own_snippets(text, "pve2"), [local, ("usb".to_owned(), "/mnt/usb/hooks".to_owned())]);
        assert!(
            takes("dir: a\n\tcontent iso, images\n", "a", "images")
                && !takes("dir: a\n\tcontent iso\n", "a", "images")
        );
        assert!(moves_snapshots(text, "tank") && !moves_snapshots(text, "local"));
    }

    const LIST: &str = "dir: local\n\tpath /var/lib/vz\n\nnfs: nas\n\tserver 10.88.0.9\n\texport /a\n\niscsi: san\n\tportal \
                        10.88.0.8\n\nlvm: luns\n\tbase san:0.0.1.scsi-x\n\tvgname vg\n\ncifs: files\n\tpath /srv/files\n\nnfs: \
                        own\n\tnodes pve4\n\nnfs: off\n\tdisable\n\npbs: backup\n\tnodes pve1,pve2\n";

    #[test]
    fn a_node_that_leaves_loses_what_others_write_to_and_keeps_what_is_its_own() {
        let gone = of_the_others(LIST, "pve4");
        assert_eq!(gone, ["nas", "san", "luns", "files", "backup"]);
        assert_eq!(
            without(LIST, &gone),
            "dir: local\n\tpath /var/lib/vz\n\nnfs: own\n\tnodes pve4\n\nnfs: off\n\tdisable\n"
        );
        assert_eq!(mounts(LIST, &gone), ["/mnt/pve/nas", "/srv/files"]);
        assert_eq!(without(LIST, &[]), LIST);
    }

    #[test]
    fn a_storage_of_another_ceph_is_not_of_ours() {
        let text = "dir: local\n\tpath /a\n\nrbd: far\n\tmonhost 10.0.0.1\n\tpool vm\n\nrbd: vm2\n\tcontent images\n\tpool vm2\n\ncephfs: \
                    files\n\tpath /mnt\n";
        let ceph = OwnCeph { monitors: &["10.88.0.11".to_owned()] };
        assert_eq!(ceph.storages(text), ["vm2", "files"]);
        assert!(ceph.has_pool(text, "vm2") && !ceph.has_pool(text, "vm") && !ceph.has_pool("", "vm"));
        assert_eq!(ceph.mounts(text), ["/mnt"]);
        assert!(
            ceph.has_filesystem(text, "files") && !ceph.has_filesystem("cephfs: a\n\tfs-name two\n", "files")
        );
        assert_eq!(ceph.mounts("cephfs: files\n\tcontent iso\n"), ["/mnt/pve/files"]);
        let others = "dir: local\n\tpath /a\n\nrbd: far\n\tmonhost 10.0.0.1\n\tpool vm\n";
        assert_eq!(ceph.without(text), others);
        assert_eq!((ceph.without(others), ceph.without("")), (others.to_owned(), String::new()));
    }

    #[test]
    fn a_storage_that_names_our_monitors_is_ours() {
        let own = ["[v2:10.0.0.1:3300/0".to_owned(), "v1:10.0.0.1:6789/0]".to_owned(), "fd00::1".to_owned()];
        let ceph = OwnCeph { monitors: &own };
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
