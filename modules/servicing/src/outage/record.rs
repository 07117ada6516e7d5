//! What a shutdown has changed for the whole cluster, and its undoing by the last node that starts HA guests.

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
/// Below the 120 s after which a lock is anybody's.
const ARMING: Duration = Duration::from_secs(100);

/// Each part is written down before it is done.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub(super) struct Outage {
    version: u32,
    /// High availability was disarmed for it.
    pub(super) is_disarmed: bool,
    /// Ceph's flag `noout` was set for it.
    pub(super) is_noout: bool,
    /// Members on which guests may run, without a watchdog.
    pub(super) unwatched: BTreeSet<String>,
}

impl Outage {
    pub(super) fn load(node: &Node) -> anyhow::Result<Option<Self>> {
        let parse = |bytes: Vec<u8>| {
            serde_json::from_slice(&bytes).with_context(|| format!("cannot read {OUTAGE:?}"))
        };
        node.pmxcfs().read_bytes(OUTAGE)?.map(parse).transpose()
    }

    /// Changes the record, or a new one. Only the leader of a shutdown writes then, so it needs no lock.
    pub(super) fn change(node: &Node, change: impl FnOnce(&mut Self)) -> anyhow::Result<()> {
        let mut outage = Self { version: 1, ..Self::load(node)?.unwrap_or_default() };
        change(&mut outage);
        node.create_private_dir("/etc/pve/priv/sddc-pve")?;
        node.write(OUTAGE, &serde_json::to_vec(&outage)?, FileMode::Private).map(drop)
    }

    /// Notes that this member is about to start guests, unless the outage is over.
    pub(super) fn note_start(node: &Node, own: &str, deadline: Deadline) -> anyhow::Result<()> {
        if !node.pmxcfs().exists(OUTAGE)? {
            return Ok(());
        }
        let _lock = ClusterLock::acquire(node, LOCK, deadline)?;
        match node.pmxcfs().exists(OUTAGE)? {
            true => Self::change(node, |outage| _ = outage.unwatched.insert(own.to_owned())),
            false => Ok(()),
        }
    }

    /// Undoes what the record says, and forgets it.
    pub(super) fn end(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
        let lock = ClusterLock::acquire(node, LOCK, deadline)?;
        let Some(outage) = Self::load(node)? else { return Ok(()) };
        if outage.is_noout {
            ceph::set_noout(node, false)?;
            lock.renew();
        }
        if outage.is_disarmed {
            disarm::rearm(node, &outage.unwatched, deadline.within(node, ARMING))?;
        }
        node.remove(OUTAGE).map(drop)
    }
}
