//! The observed and the desired state of Ceph on a node, in the form that modules exchange.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use result_docs::Documented;
use serde::{Deserialize, Serialize};

use crate::disk::Disk;
use serde_json::Value;

use crate::facts::Address;

/// The Ceph facts of one node. Like all facts, they are deserialised leniently.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Documented)]
#[serde(default)]
pub struct CephFacts {
    /// The node name.
    pub node: String,
    /// The version of the Ceph daemons, or C(null) if they are not installed.
    pub version: Option<String>,
    /// The required packages that are not installed.
    #[serde(rename = "missing")]
    pub missing_packages: Vec<String>,
    /// The C([global]) section of the cluster's ceph.conf, or C(null) before C(pveceph init) has run.
    pub conf: Option<GlobalConf>,
    /// The daemons on this node, such as C(osd.2).
    pub daemons: Vec<String>,
    /// The node's IP addresses.
    pub addresses: Vec<Address>,
    /// The networks from which the Proxmox VE firewall accepts Ceph traffic, or C(null) if the firewall does not filter
    /// traffic on this node.
    #[serde(rename = "let_in")]
    #[result(internal)]
    pub firewall_networks: Option<Vec<String>>,
    /// The clock offset in seconds, or C(null) if the node has no time source.
    pub clock_offset: Option<f64>,
    /// The node's memory in MiB.
    pub memory: u64,
    /// The node's disks, as listed by Proxmox VE.
    pub disks: Vec<Disk>,
    /// The node's OSDs on disks that Proxmox VE does not list, such as multipath and iSCSI disks.
    #[serde(rename = "unlisted")]
    #[result(internal)]
    pub unlisted_osds: Vec<u32>,
    /// The status that Ceph reports, or C(null) if it has no monitor or does not respond.
    pub status: Option<Status>,
    /// The pools, excluding Ceph's internal pools.
    pub pools: Vec<String>,
    /// For each pool, the number of replicas that must be on different nodes.
    #[serde(rename = "copies")]
    #[result(internal)]
    pub replicas: BTreeMap<String, usize>,
    /// Like C(replicas), but for Ceph's internal pools. The value is 0 if the replicas may share a node.
    #[serde(rename = "own_copies")]
    #[result(internal)]
    pub internal_replicas: BTreeMap<String, usize>,
    /// The default number of replicas for a new pool, or C(null) if ceph.conf does not set it.
    #[serde(rename = "default_copies")]
    #[result(internal)]
    pub default_replicas: Option<usize>,
    /// Whether /etc/ceph/ceph.conf is a file of its own. Proxmox VE needs it to be a link to /etc/pve/ceph.conf.
    #[result(internal)]
    pub has_foreign_conf: bool,
    /// The clients that have a new key in addition to their old one.
    #[result(internal)]
    pub staged_keys: Vec<String>,
}

/// The `[global]` section of ceph.conf.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
#[serde(default)]
pub struct GlobalConf {
    /// The ID of the Ceph cluster.
    pub fsid: String,
    /// The network used by monitors and clients.
    pub public_network: String,
    /// The network used for traffic between OSDs.
    pub cluster_network: String,
    /// The monitor addresses.
    pub monitors: Vec<String>,
}

/// The cluster status as reported by Ceph.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
#[serde(default)]
pub struct Status {
    /// The major release that all monitors run, such as 19.
    pub release: Option<u32>,
    /// The hosts of the monitors that are in quorum.
    pub quorum: Vec<String>,
    /// The hosts of all monitors.
    pub monitors: Vec<String>,
    /// The hosts that run a manager.
    pub managers: Vec<String>,
    /// The hosts that run a metadata server.
    pub metadata_servers: Vec<String>,
    /// The OSDs of each host.
    pub osds: BTreeMap<String, Vec<u32>>,
    /// The OSDs that are up and marked "in", so that they receive data.
    #[serde(rename = "working")]
    #[result(internal)]
    pub up_in: Vec<u32>,
    /// The OSDs that are up but marked "out". They receive no new data but may still hold some.
    #[serde(rename = "idle")]
    #[result(internal)]
    pub up_out: Vec<u32>,
    /// The destroyed OSDs whose IDs are reserved for a replacement disk.
    #[serde(rename = "kept")]
    #[result(internal)]
    pub destroyed: Vec<u32>,
    /// The OSDs in C(destroyed), grouped by host. Ceph omits them from its own list of daemons.
    #[serde(rename = "kept_by_host")]
    #[result(internal)]
    pub destroyed_by_host: BTreeMap<String, Vec<u32>>,
    /// The OSDs that are due for removal and whose replacements already exist.
    #[serde(rename = "succeeded")]
    #[result(internal)]
    pub replaced: Vec<u32>,
    /// The nodes and OSDs that an earlier run removed permanently.
    #[serde(rename = "gone")]
    #[result(internal)]
    pub removed: Vec<String>,
    /// The number of encrypted OSDs.
    #[result(internal)]
    pub encrypted: usize,
}

impl Status {
    /// Returns whether an OSD is up, regardless of whether it receives data.
    pub fn is_up(&self, id: u32) -> bool {
        self.up_in.contains(&id) || self.up_out.contains(&id)
    }
}

/// A disk on which OSDs should exist.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub struct DesiredOsd {
    /// The disk's path under `/dev/disk`.
    pub device: String,
    /// The device class.
    pub class: Option<String>,
    /// A separate disk for the OSD database.
    pub db_device: Option<String>,
    /// The size of the database in GiB.
    pub db_size: Option<u32>,
    /// Whether the OSD is encrypted.
    pub encrypted: bool,
    /// The number of OSDs on the disk.
    pub osds: Option<u32>,
}

/// The desired state of a pool. Settings that are omitted remain unchanged on an existing pool.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct DesiredPool {
    /// The pool name.
    pub name: String,
    /// The number of replicas of each object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u32>,
    /// The minimum number of replicas required to accept writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_size: Option<u32>,
    /// The autoscale mode: `on`, `warn` or `off`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autoscale: Option<String>,
    /// The initial number of placement groups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pg_num: Option<u32>,
    /// The CRUSH rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// The pool's expected share of the total capacity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_ratio: Option<f64>,
    /// Whether the pool is added to Proxmox VE as a storage.
    pub storage: bool,
}

impl DesiredOsd {
    /// Parses and validates the user's input, which is either a disk path or a mapping.
    pub fn parse(input: &Value) -> anyhow::Result<Self> {
        let osd = match input.as_str() {
            Some(device) => Self { device: device.to_owned(), ..Self::default() },
            None => serde_json::from_value(input.clone())
                .with_context(|| format!("invalid OSD specification: {input}"))?,
        };
        ensure!(
            osd.device.starts_with("/dev/"),
            "{:?} is not a disk path: specify it as /dev/disk/by-id/NAME",
            osd.device
        );
        let db_device = osd.db_device.as_deref().unwrap_or("/dev/");
        ensure!(
            db_device.starts_with("/dev/"),
            "db_device {db_device:?} is not a disk path: specify it as /dev/disk/by-id/NAME"
        );
        ensure!(
            osd.osds.is_none_or(|count| (1..=8).contains(&count)),
            "{}: the number of OSDs on a disk must be between 1 and 8",
            osd.device
        );
        // PVE/API2/Ceph/OSD.pm, `createosd`
        ensure!(
            osd.db_device.is_none() || osd.osds.unwrap_or(1) == 1,
            "{}: a disk with several OSDs cannot use a separate database disk: remove either the option \"osds\" or \
             \"db_device\"",
            osd.device
        );
        ensure!(
            osd.db_device.is_some() || osd.db_size.is_none(),
            "{}: the option \"db_size\" applies only to a database on a separate disk: specify that disk with \
             \"db_device\"",
            osd.device
        );
        Ok(osd)
    }
}

impl DesiredPool {
    /// Returns the number of replicas to use when creating the pool.
    pub fn initial_size(&self) -> u32 {
        self.size.unwrap_or(3)
    }

    /// Returns the `min_size` to use when creating the pool.
    pub fn initial_min_size(&self) -> u32 {
        self.min_size.unwrap_or_else(|| self.initial_size().min(2))
    }

    /// Returns the reason why the pool's settings are invalid or unsafe, if any.
    pub fn problem(&self) -> Option<String> {
        let name = &self.name;
        let is_allowed = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
        // The name must also be a valid storage ID (PVE/JSONSchema.pm, `parse_storage_id`).
        let has_valid_ends = name.starts_with(|character: char| character.is_ascii_alphabetic())
            && name.ends_with(|character: char| character.is_ascii_alphanumeric());
        if !has_valid_ends || name.len() < 2 || !name.chars().all(is_allowed) {
            return Some(format!(
                "{name:?} is not a valid pool and storage name: use at least two characters (letters, digits, \"-\", \
                 \"_\" or \".\"), starting with a letter and ending with a letter or digit"
            ));
        }
        let (size, min_size) = (self.initial_size(), self.initial_min_size());
        if !(1..=7).contains(&size) || min_size > size || min_size == 0 {
            return Some(format!(
                "pool {name}: min_size={min_size} with size={size} is invalid: \"size\" must be between 1 and 7, and \
                 \"min_size\" must be between 1 and \"size\""
            ));
        }
        // Data that was written to only one replica is lost if that disk fails (pveceph.adoc, "Pools").
        (min_size == 1 && size > 1).then(|| {
            format!("pool {name}: min_size=1 risks data loss if disks fail one after another: use min_size=2")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn osd_is_specified_as_a_path_or_a_mapping() {
        let parse_osd = |text: &str| DesiredOsd::parse(&serde_json::from_str(text).unwrap());
        assert_eq!(parse_osd(r#""/dev/disk/by-id/a""#).unwrap().device, "/dev/disk/by-id/a");
        assert_eq!(
            parse_osd(r#"{"device": "/dev/disk/by-id/a", "class": "ssd"}"#).unwrap().class.as_deref(),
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
            assert!(parse_osd(text).is_err(), "{text}");
        }
    }

    #[test]
    fn invalid_or_unsafe_pool_settings_are_rejected() {
        let pool = |name: &str, size, min_size| DesiredPool {
            name: name.into(),
            size: Some(size),
            min_size: Some(min_size),
            ..DesiredPool::default()
        };
        assert_eq!(pool("vm", 3, 2).problem(), None);
        assert_eq!(pool("vm", 1, 1).problem(), None);
        let single = DesiredPool { min_size: None, ..pool("vm", 1, 1) };
        assert_eq!((single.problem(), single.initial_min_size()), (None, 1));
        for invalid in [
            pool("vm", 3, 1),
            pool("vm", 2, 3),
            pool("1vm", 3, 2),
            pool("a b", 3, 2),
            pool("vm", 9, 2),
            pool("v", 3, 2),
            pool("vm-", 3, 2),
        ] {
            assert!(invalid.problem().is_some(), "{invalid:?}");
        }
    }
}
