//! What is known of Ceph on one node, and what is wanted there: the shapes that modules hand to each other. Pure.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::facts::Address;

/// Everything known of Ceph on one node. Reads back leniently, as all facts.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct CephFacts {
    /// Node name.
    pub node: String,
    /// Version of its daemons; `None` where they are not installed.
    pub version: Option<String>,
    /// Packages that it lacks.
    pub missing: Vec<String>,
    /// `[global]` of the cluster's ceph.conf; `None` before `pveceph init`.
    pub conf: Option<Conf>,
    /// Daemons on this node, as in `osd.2`.
    pub daemons: Vec<String>,
    /// Addresses of the node.
    pub addresses: Vec<Address>,
    /// Networks from which Proxmox VE's firewall lets Ceph in; `None` where it filters nothing here.
    pub let_in: Option<Vec<String>>,
    /// Seconds that its clock is off its reference; `None` where it follows none.
    pub clock_offset: Option<f64>,
    /// MiB of memory.
    pub memory: u64,
    /// Its disks, as Proxmox VE lists them.
    pub disks: Vec<Disk>,
    /// OSDs of the node whose disks Proxmox VE does not list, as those of multipath and iSCSI.
    pub unlisted: Vec<u32>,
    /// What Ceph says of itself; `None` where it has no monitor, or does not answer.
    pub status: Option<Status>,
    /// Pools, without those that Ceph makes for itself.
    pub pools: Vec<String>,
    /// Copies of each pool that must be on different nodes.
    pub copies: BTreeMap<String, usize>,
    /// The same of the pools that Ceph makes for itself; 0 where the copies may share a node.
    pub own_copies: BTreeMap<String, usize>,
    /// Copies that a pool gets which nobody describes; `None` where ceph.conf does not say.
    pub default_copies: Option<usize>,
    /// Clients that have a new key beside their old one.
    pub staged_keys: Vec<String>,
}

/// `[global]` of ceph.conf.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Conf {
    /// Id of the Ceph cluster.
    pub fsid: String,
    /// Network of monitors and clients.
    pub public_network: String,
    /// Network of the OSDs among themselves.
    pub cluster_network: String,
    /// Addresses of the monitors.
    pub monitors: Vec<String>,
}

/// A disk of a node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Disk {
    /// The name that stays: below `/dev/disk/by-id`, else `by-path`; that of the kernel where it has none.
    pub path: String,
    /// The kernel's name, which may be another disk's after a boot.
    pub device: String,
    /// All its names.
    pub names: Vec<String>,
    /// Bytes.
    pub size: u64,
    /// `ssd`, `hdd`, `nvme` or `unknown`.
    pub kind: String,
    /// What the maker calls it.
    pub model: String,
    /// OSDs that are on it.
    pub osds: Vec<u32>,
    /// Databases of OSDs that are on it.
    pub databases: u32,
    /// Write-ahead logs of OSDs that are on it.
    pub logs: u32,
    /// Why nothing may be put on it; `None` where it is empty.
    pub fault: Option<String>,
}

/// What Ceph says of itself.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Status {
    /// Release that all monitors have, as in 19.
    pub release: Option<u32>,
    /// Hosts of the monitors that have quorum.
    pub quorum: Vec<String>,
    /// Hosts of all monitors.
    pub monitors: Vec<String>,
    /// Hosts of managers.
    pub managers: Vec<String>,
    /// Hosts of metadata servers.
    pub metadata_servers: Vec<String>,
    /// OSDs of each host.
    pub osds: BTreeMap<String, Vec<u32>>,
    /// OSDs that are up and get data.
    pub working: Vec<u32>,
    /// OSDs that are up and "out": they get no new data, and may still have some.
    pub idle: Vec<u32>,
    /// OSDs that were destroyed, whose places wait for the next disk.
    pub kept: Vec<u32>,
    /// The same by host: Ceph's own list of daemons leaves them out.
    pub kept_by_host: BTreeMap<String, Vec<u32>>,
    /// OSDs that are to go, whose successors are there.
    pub succeeded: Vec<u32>,
    /// Nodes and OSDs that an earlier run has taken away for good.
    pub gone: Vec<String>,
    /// How many OSDs are encrypted.
    pub encrypted: usize,
}

impl Status {
    /// Whether an OSD is up, whether or not it gets data.
    pub fn runs(&self, id: u32) -> bool {
        self.working.contains(&id) || self.idle.contains(&id)
    }
}

/// A disk that is to carry OSDs.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub struct WantedOsd {
    /// A name of the disk below `/dev/disk`.
    pub device: String,
    /// Device class.
    pub class: Option<String>,
    /// Disk for its database.
    pub db_device: Option<String>,
    /// GiB of the database.
    pub db_size: Option<u32>,
    /// Whether it is encrypted.
    pub encrypted: bool,
    /// OSDs on the disk.
    pub osds: Option<u32>,
}

/// A pool. What is not said of one that is there stays as it is.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct WantedPool {
    /// Its name.
    pub name: String,
    /// Copies of each object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u32>,
    /// Copies without which nothing is written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_size: Option<u32>,
    /// `on`, `warn` or `off`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autoscale: Option<String>,
    /// Placement groups to begin with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pg_num: Option<u32>,
    /// CRUSH rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// Share of the whole that it is expected to take.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_ratio: Option<f64>,
    /// Whether Proxmox VE has a storage of it.
    pub storage: bool,
}

impl WantedOsd {
    /// As a person writes it: the name of a disk, or a mapping.
    pub fn read(written: &Value) -> anyhow::Result<Self> {
        let osd = match written.as_str() {
            Some(device) => Self { device: device.to_owned(), ..Self::default() },
            None => serde_json::from_value(written.clone())
                .with_context(|| format!("no disk for an OSD: {written}"))?,
        };
        ensure!(
            osd.device.starts_with("/dev/"),
            "{:?} is not a disk: write it as /dev/disk/by-id/NAME",
            osd.device
        );
        let name = osd.db_device.as_deref().unwrap_or("/dev/");
        ensure!(
            name.starts_with("/dev/"),
            "{name:?} is not a disk for a database: write it as /dev/disk/by-id/NAME"
        );
        ensure!(osd.osds.is_none_or(|count| (1..=8).contains(&count)), "{} takes 1 to 8 OSDs", osd.device);
        // PVE/API2/Ceph/OSD.pm, `createosd`
        ensure!(
            osd.db_device.is_none() || osd.osds.unwrap_or(1) == 1,
            "{}: several OSDs on one disk can't have their databases on another: leave out osds or db_device",
            osd.device
        );
        ensure!(
            osd.db_device.is_some() || osd.db_size.is_none(),
            "{}: db_size is the size of a database on another disk: name that disk as db_device",
            osd.device
        );
        Ok(osd)
    }
}

impl WantedPool {
    /// Copies that a new one gets.
    pub fn new_size(&self) -> u32 {
        self.size.unwrap_or(3)
    }

    /// Copies without which nothing is written to a new one.
    pub fn new_min_size(&self) -> u32 {
        self.min_size.unwrap_or_else(|| self.new_size().min(2))
    }

    /// Why nobody should want it.
    pub fn fault(&self) -> Option<String> {
        let name = &self.name;
        let is_word = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        // As the id of a storage (PVE/JSONSchema.pm, `parse_storage_id`).
        let has_ends = name.starts_with(|letter: char| letter.is_ascii_alphabetic())
            && name.ends_with(|letter: char| letter.is_ascii_alphanumeric());
        if !has_ends || name.len() < 2 || !name.chars().all(is_word) {
            return Some(format!(
                "{name:?} is not a valid pool and storage name: use two or more letters, digits or - _ ., begin with a letter \
                 and end with a letter or digit"
            ));
        }
        let (size, min_size) = (self.new_size(), self.new_min_size());
        if !(1..=7).contains(&size) || min_size > size || min_size == 0 {
            return Some(format!("pool {name}: min_size {min_size} and size {size} do not fit"));
        }
        // What is written once and lost is lost (pveceph.adoc, "Pools").
        (min_size == 1 && size > 1).then(|| {
            format!("pool {name}: with min_size 1 it loses data when one disk fails after another: use 2")
        })
    }
}

/// `[global]` of a ceph.conf; `None` where it names no cluster. One that was written by hand may have monitors only.
pub fn parse_conf(text: &str) -> Option<Conf> {
    Some(parse_global(text)).filter(|conf| !conf.fsid.is_empty() || !conf.monitors.is_empty())
}

/// `[global]` of a ceph.conf.
pub fn parse_global(text: &str) -> Conf {
    let mut conf = Conf::default();
    for (key, value) in global(text) {
        match key.as_str() {
            "fsid" => value.clone_into(&mut conf.fsid),
            "public_network" => value.clone_into(&mut conf.public_network),
            "cluster_network" => value.clone_into(&mut conf.cluster_network),
            "mon_host" => {
                let addresses = value.split([' ', ',', '\t']).filter(|address| !address.is_empty());
                conf.monitors = addresses.map(str::to_owned).collect();
            }
            _ => {}
        }
    }
    conf
}

/// The copies of a pool that nobody describes, where a ceph.conf says so. `pveceph init` writes that.
pub fn default_copies(text: &str) -> Option<usize> {
    global(text).into_iter().rfind(|(key, _)| key == "osd_pool_default_size")?.1.parse().ok()
}

/// The settings of `[global]`.
fn global(text: &str) -> Vec<(String, &str)> {
    let (mut settings, mut section) = (Vec::new(), "");
    for line in text.lines().map(str::trim) {
        if let Some(heading) = line.strip_prefix('[').and_then(|rest| rest.split(']').next()) {
            section = heading.trim();
        }
        let Some((key, value)) = line.split_once('=').filter(|_| section == "global") else { continue };
        // Ceph reads `mon host`, `mon-host` and `mon_host` alike (its manual, "Configuring Ceph").
        let words: Vec<&str> = key.split([' ', '\t', '-', '_']).filter(|word| !word.is_empty()).collect();
        settings.push((words.join("_"), value.split([';', '#']).next().unwrap_or_default().trim()));
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_pveceph_writes_is_read() {
        // pve-manager 9.1.10
        let text = "[global]\n\tauth_client_required = cephx\n\tcluster_network = 10.89.0.0/24\n\tfsid = 4d2b8ef2\n\tmon_host = \
                    10.88.0.11 10.88.0.12\n\tpublic_network = 10.88.0.0/24\n\n[client]\n\tkeyring = /x\n\tfsid = of no account\n";
        let conf = parse_conf(text).unwrap();
        assert_eq!((conf.fsid.as_str(), conf.public_network.as_str()), ("4d2b8ef2", "10.88.0.0/24"));
        assert_eq!(conf.monitors, ["10.88.0.11", "10.88.0.12"]);
        assert_eq!(parse_conf("[client]\n\tfsid = 1\n"), None);
        // By hand, for a Ceph that is elsewhere.
        let by_hand = parse_conf("[global]\nmon-host = 10.0.0.1\npublic  network = 10.0.0.0/24\n").unwrap();
        assert_eq!((by_hand.monitors.len(), by_hand.public_network.as_str()), (1, "10.0.0.0/24"));
    }

    #[test]
    fn a_disk_is_a_name_or_a_mapping() {
        let read = |text: &str| WantedOsd::read(&serde_json::from_str(text).unwrap());
        assert_eq!(read(r#""/dev/disk/by-id/a""#).unwrap().device, "/dev/disk/by-id/a");
        assert_eq!(
            read(r#"{"device": "/dev/disk/by-id/a", "class": "ssd"}"#).unwrap().class.as_deref(),
            Some("ssd")
        );
        for text in [
            r#""sdb""#,
            "7",
            r#"{"device": "/dev/a", "clas": "ssd"}"#,
            r#"{"device": "/dev/a", "osds": 0}"#,
            r#"{"device": "/dev/a", "osds": 2, "db_device": "/dev/b"}"#,
            r#"{"device": "/dev/a", "db_size": 60}"#,
        ] {
            assert!(read(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_pool_that_loses_data_is_refused() {
        let pool = |name: &str, size, min_size| WantedPool {
            name: name.into(),
            size: Some(size),
            min_size: Some(min_size),
            ..WantedPool::default()
        };
        assert_eq!(pool("vm", 3, 2).fault(), None);
        assert_eq!(pool("vm", 1, 1).fault(), None);
        let single = WantedPool { min_size: None, ..pool("vm", 1, 1) };
        assert_eq!((single.fault(), single.new_min_size()), (None, 1));
        for one in [
            pool("vm", 3, 1),
            pool("vm", 2, 3),
            pool("1vm", 3, 2),
            pool("a b", 3, 2),
            pool("vm", 9, 2),
            pool("v", 3, 2),
            pool("vm-", 3, 2),
        ] {
            assert!(one.fault().is_some(), "{one:?}");
        }
    }
}
