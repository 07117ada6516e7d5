//! Reads the pmxcfs status files `.members` and `.vmlist`. An unknown state is reported as an error, never as "no
//! members" or "no guests". Also rewrites files whose age matters.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::SHARED_CONF;
use formats::facts::Guest;
use formats::pmxcfs::{Members, guests_by_node};
use host::deadline::Expired;
use host::pmxcfs::{MEMBERS, Unavailable};
use host::{Deadline, FileMode, Node, Progress};

const VMLIST: &str = "/etc/pve/.vmlist";
/// How long to wait for pmxcfs to connect to a running corosync, which it does right after mounting /etc/pve.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads `.members` without waiting. Returns `None` while /etc/pve is not mounted. It is meant for diagnosis and for
/// polling for quorum.
pub fn members_if_mounted(node: &Node) -> anyhow::Result<Option<Members>> {
    node.read(MEMBERS)?.map(|text| Members::parse(&text)).transpose()
}

/// Reads `.members`. Until pmxcfs has connected to corosync, a member's file looks like that of a standalone node
/// (pve-cluster `src/pmxcfs/status.c`, `cfs_create_memberlist_msg`). If that state persists, this returns an error.
pub fn members(node: &Node) -> anyhow::Result<Members> {
    let read_members = || {
        let members = Members::parse(&node.pmxcfs().read(MEMBERS)?.context(Unavailable::NotMounted)?)?;
        anyhow::Ok((members.cluster.is_some() || !node.pmxcfs().exists(SHARED_CONF)?).then_some(members))
    };
    if let Some(members) = read_members()? {
        return Ok(members);
    }
    let result =
        Deadline::after(node, CONNECT_TIMEOUT).wait(node, "the member list", CONNECT_TIMEOUT / 10, || {
            Ok(read_members()?.map_or(Progress::Pending(String::new()), Progress::Done))
        });
    result.map_err(|error| if error.is::<Expired>() { Unavailable::NotConnected.into() } else { error })
}

/// Lists all guests, grouped by the directory in /etc/pve/nodes that holds their configuration. The map is empty on a
/// host without Proxmox VE.
pub fn guests(node: &Node) -> anyhow::Result<BTreeMap<String, Vec<Guest>>> {
    let Some(text) = node.pmxcfs().read(VMLIST)? else {
        ensure!(!node.is_pmxcfs_mounted(), "{VMLIST} is missing: run \"systemctl restart pve-cluster\"");
        return Ok(BTreeMap::new());
    };
    guests_by_node(&text)
}

/// Rewrites a file without making it look recent. The failover takes the age of a guest's configuration and of the jobs as
/// proof that a replica is that guest's, and holding a guest or a job back says nothing against that. The time advances by
/// one second, so that backup tools notice the change.
pub fn rewrite_keeping_age(node: &Node, path: &str, content: &[u8]) -> anyhow::Result<()> {
    let modified = node.files().metadata(path).with_context(|| format!("cannot read {path}"))?.modified;
    node.write(path, content, FileMode::Private)?;
    let time = modified + Duration::from_secs(1);
    node.files().set_modified(path, time).with_context(|| format!("cannot set the time of {path}"))
}
