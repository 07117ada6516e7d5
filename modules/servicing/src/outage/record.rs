//! The record of the cluster-wide changes made by a shutdown. The last node to start its HA guests reverts them.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context;
use ha::disarm;
use host::paths::OUTAGE;
use host::{Deadline, FileMode, Node};
use operation::cluster_lock::ClusterLock;
use serde::{Deserialize, Serialize};
use tools::ceph;

const LOCK: &str = "sddc-pve-outage";
/// Long enough for the lock of a failed member to expire. A node that has lost quorum never sees the lock released.
const LOCK_TIMEOUT: Duration = Duration::from_secs(300);
/// Timeout for arming HA. It must stay below the 120 s after which a cluster lock expires.
const ARM_TIMEOUT: Duration = Duration::from_secs(100);

/// The cluster-wide changes of a shutdown. Each change is recorded before it is made.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub(super) struct Outage {
    version: u32,
    /// Whether the shutdown disarmed HA.
    #[serde(rename = "is_disarmed")]
    pub(super) has_disarmed_ha: bool,
    /// Whether the shutdown set the Ceph flag `noout`.
    #[serde(rename = "is_noout")]
    pub(super) has_set_noout: bool,
    /// Members that may be running guests without a watchdog.
    #[serde(rename = "unwatched")]
    pub(super) without_watchdog: BTreeSet<String>,
}

impl Outage {
    pub(super) fn load(node: &Node) -> anyhow::Result<Option<Self>> {
        let parse = |bytes: Vec<u8>| {
            serde_json::from_slice(&bytes).with_context(|| format!("cannot read {OUTAGE:?}"))
        };
        node.pmxcfs().read_bytes(OUTAGE)?.map(parse).transpose()
    }

    /// Modifies the record, creating it if necessary. During a shutdown only the leader writes it, so the leader needs
    /// no lock.
    pub(super) fn update(node: &Node, modify: impl FnOnce(&mut Self)) -> anyhow::Result<()> {
        let mut outage = Self { version: 1, ..Self::load(node)?.unwrap_or_default() };
        modify(&mut outage);
        node.create_private_dir("/etc/pve/priv/sddc-pve")?;
        node.write(OUTAGE, &serde_json::to_vec(&outage)?, FileMode::Private).map(drop)
    }

    /// Records that this member is about to start guests, unless the outage is over.
    pub(super) fn record_start(node: &Node, own_name: &str, deadline: Deadline) -> anyhow::Result<()> {
        if !node.pmxcfs().exists(OUTAGE)? {
            return Ok(());
        }
        let _lock = ClusterLock::acquire(node, LOCK, deadline.within(node, LOCK_TIMEOUT))?;
        if node.pmxcfs().exists(OUTAGE)? {
            Self::update(node, |outage| _ = outage.without_watchdog.insert(own_name.to_owned()))
        } else {
            Ok(())
        }
    }

    /// Reverts the recorded changes and deletes the record.
    pub(super) fn end(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
        let lock = ClusterLock::acquire(node, LOCK, deadline.within(node, LOCK_TIMEOUT))?;
        let Some(outage) = Self::load(node)? else { return Ok(()) };
        if outage.has_set_noout {
            ceph::set_noout(node, false)?;
            lock.renew();
        }
        if outage.has_disarmed_ha {
            disarm::rearm(node, &outage.without_watchdog, deadline.within(node, ARM_TIMEOUT))?;
        }
        node.remove(OUTAGE).map(drop)
    }
}
