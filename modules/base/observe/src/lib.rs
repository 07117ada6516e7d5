//! Looking until something is so: quorum, pmxcfs, membership, the API's certificate. Success of an operation
//! is what is seen here, never an exit code.

pub mod clocks;
pub mod gather;
pub mod node_certificate;
pub mod replicas;
pub mod standing;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::certificate;
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF, SHARED_CONF};
use formats::facts::{Guest, Quorum};
use formats::mappings::Mappings;
use host::https::Fingerprint;
use host::{Deadline, Node, Progress, unwritten};
use serde::{Deserialize, Serialize};
use tools::{api, names, pmxcfs, pveproxy, quorumtool};

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
/// For files of pmxcfs.
const LOOK: Duration = Duration::from_millis(75);
/// quorumtool's four connections keep corosync from its own work for 20 ms.
const VOTES_LOOK: Duration = Duration::from_millis(200);
/// A handshake takes the processor from a pveproxy that is starting.
const API_LOOK: Duration = Duration::from_millis(150);

/// What a member sees of its cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct View {
    /// Cluster name.
    pub cluster: String,
    /// Config version.
    pub config_version: u64,
    /// Names of the nodes that are online.
    pub members: Vec<String>,
}

/// The cluster's configuration as pmxcfs has it; `None` on a standalone node.
pub fn shared_conf(node: &Node) -> anyhow::Result<Option<CorosyncConf>> {
    let conf = parse_conf(node.pmxcfs().read(SHARED_CONF)?)?;
    ensure!(
        conf.as_ref().is_none_or(|conf| conf.cluster_name().is_some() && !conf.nodes().is_empty()),
        "{SHARED_CONF} is empty or incomplete, without a cluster name or nodes: compare it with {LOCAL_CONF} on the members"
    );
    Ok(conf)
}

/// The same for a diagnosis or repair: also `None` while /etc/pve is not mounted.
pub fn shared_conf_if_mounted(node: &Node) -> anyhow::Result<Option<CorosyncConf>> {
    parse_conf(node.read(SHARED_CONF)?)
}

fn parse_conf(text: Option<String>) -> anyhow::Result<Option<CorosyncConf>> {
    text.map(|text| CorosyncConf::parse(&text).with_context(|| format!("cannot read {SHARED_CONF:?}")))
        .transpose()
}

/// `storage.cfg`. Proxmox VE has the storage `local` also where the file does not list it (PVE/Storage/Plugin.pm, `parse_config`).
pub fn storage_list(node: &Node) -> anyhow::Result<String> {
    let list = node.pmxcfs().read("/etc/pve/storage.cfg")?.unwrap_or_default();
    let has_local = formats::storages::has(&list, "local");
    Ok(if has_local { list } else { format!("dir: local\n\tpath /var/lib/vz\n\n{list}") })
}

/// Waits until corosync and pmxcfs of this node are in the cluster, quorate, with all `others` online.
pub fn wait_until_quorate(
    node: &Node,
    cluster: &str,
    others: &[String],
    deadline: Deadline,
) -> anyhow::Result<View> {
    let what = format!("this node to be a quorate member of {cluster:?}");
    deadline.wait(node, &what, LOOK, || {
        let shown = shown_by_pmxcfs(node, cluster, others)?;
        // pmxcfs hears it from corosync, which is asked only to confirm it, or for the cause.
        if matches!(shown, Progress::Pending(_)) && !deadline.is_over(node) {
            return Ok(shown);
        }
        Ok(match votes(node)? {
            Progress::Pending(state) => Progress::Pending(state),
            Progress::Done(_) => shown,
        })
    })
}

fn shown_by_pmxcfs(node: &Node, cluster: &str, others: &[String]) -> anyhow::Result<Progress<View>> {
    let Some(members) = pmxcfs::members_if_mounted(node)? else {
        return Ok(Progress::Pending("pmxcfs is not mounted".to_owned()));
    };
    let Some(shown) = members.cluster.as_ref().filter(|shown| shown.name == cluster) else {
        return Ok(Progress::Pending("pmxcfs does not show the cluster yet".to_owned()));
    };
    let online = members.online();
    let missing: Vec<&str> =
        others.iter().map(String::as_str).filter(|name| !online.iter().any(|on| on == name)).collect();
    if shown.quorate != 1 || !missing.is_empty() {
        return Ok(Progress::Pending(format!(
            "pmxcfs shows quorate: {}, not online: {}",
            shown.quorate == 1,
            if missing.is_empty() { "none".to_owned() } else { missing.join(", ") }
        )));
    }
    Ok(Progress::Done(View { cluster: shown.name.clone(), config_version: shown.version, members: online }))
}

/// Waits until corosync of this node is quorate, whatever pmxcfs is.
pub fn wait_until_votes_suffice(node: &Node, deadline: Deadline) -> anyhow::Result<Quorum> {
    deadline.wait(node, "corosync to be quorate", VOTES_LOOK, || votes(node))
}

/// Whether pmxcfs of this node knows that there is quorum.
pub fn is_pmxcfs_quorate(node: &Node) -> anyhow::Result<bool> {
    Ok(pmxcfs::members_if_mounted(node)?.is_some_and(|members| members.is_quorate() == Some(true)))
}

fn votes(node: &Node) -> anyhow::Result<Progress<Quorum>> {
    let Some(status) = quorumtool::query(node, TOOL_TIMEOUT)? else {
        return Ok(Progress::Pending("corosync does not answer".to_owned()));
    };
    let votes = status.quorum;
    let (total, expected) = (votes.total_votes, votes.expected_votes);
    Ok(match votes.quorate {
        true => Progress::Done(votes),
        false => Progress::Pending(format!("corosync has {total} of {expected} votes, no quorum")),
    })
}

/// Waits until /etc/pve takes writes: right after a start it is quorate some time before it does.
pub fn wait_until_writable(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    const PROBE: &str = "/etc/pve/priv/lock/sddc-pve-probe";
    deadline.wait(node, "/etc/pve to be writable", LOOK, || {
        let made = node.create_private_dir("/etc/pve/priv/lock").and_then(|()| {
            std::fs::create_dir(node.path(PROBE)).or_else(|error| match error.kind() {
                std::io::ErrorKind::AlreadyExists => Ok(()),
                _ => Err(unwritten(error, PROBE)),
            })?;
            Ok(())
        });
        match made {
            Ok(()) => {
                let _ = std::fs::remove_dir(node.path(PROBE));
                Ok(Progress::Done(()))
            }
            // Without quorum it waits; a pmxcfs that changes nothing any more does not come back by itself.
            Err(error) if is_input_output(&error) => Err(error),
            Err(error) => Ok(Progress::Pending(format!("{error:#}"))),
        }
    })
}

fn is_input_output(error: &anyhow::Error) -> bool {
    let of = |cause: &(dyn std::error::Error + 'static)| {
        cause.downcast_ref::<std::io::Error>().and_then(std::io::Error::raw_os_error)
    };
    error.chain().any(|cause| of(cause) == Some(nix::libc::EIO))
}

/// The certificate that the API of this node should serve.
pub fn own_certificate(node: &Node) -> anyhow::Result<Option<Fingerprint>> {
    let own = names::own_name(node)?;
    for name in ["pveproxy-ssl.pem", "pve-ssl.pem"] {
        if let Some(pem) = node.read(&format!("/etc/pve/nodes/{own}/{name}"))? {
            return Ok(Some(certificate::fingerprint_of_pem(&pem)?.parse()?));
        }
    }
    Ok(None)
}

/// What is known of this node's API.
#[derive(Clone, Copy, Debug)]
pub struct OwnApi {
    /// Its certificate.
    pub fingerprint: Fingerprint,
    /// pveproxy lets this node not in, so nothing was seen.
    is_closed: bool,
}

impl fmt::Display for OwnApi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.is_closed {
            false => write!(f, "serves {}", self.fingerprint),
            true => write!(f, "not asked, since {} does not let this node in", pveproxy::FILE),
        }
    }
}

/// Waits until the API of this node serves its present certificate. For some seconds after a restart workers
/// from before it go on answering with the old one, now and then: whether only the new one is left is for who
/// looks at the whole cluster, since the next node need not wait for it.
pub fn wait_for_api(node: &Node, address: IpAddr, deadline: Deadline) -> anyhow::Result<OwnApi> {
    let expected = own_certificate(node)?.context(
        "this node has no certificate in /etc/pve: run \"pvecm updatecerts --force\" on it and look at its output",
    )?;
    let api = OwnApi {
        fingerprint: expected,
        // It would be waited for in vain.
        is_closed: !pveproxy::access(node)?.serves_itself(address),
    };
    if api.is_closed {
        return Ok(api);
    }
    let what = format!("the API on {address} to serve certificate {expected}");
    deadline.wait(node, &what, API_LOOK, || match api::served_certificate(node, address, TOOL_TIMEOUT) {
        Ok(shown) if shown == expected => Ok(Progress::Done(api)),
        Ok(shown) => Ok(Progress::Pending(format!("it serves {shown}"))),
        Err(error) => Ok(Progress::Pending(error.to_string())),
    })
}

/// Ids of the guests of a node, as pmxcfs lists those of the cluster.
pub fn guests(node: &Node, name: &str) -> anyhow::Result<Vec<u32>> {
    let guests = all_guests(node)?.remove(name).unwrap_or_default();
    Ok(guests.into_iter().map(|guest| guest.vmid).collect())
}

/// Names of machines that are or were nodes of the cluster: their directories are there still, or the others know their host keys.
pub fn nodes_ever(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let known = node.pmxcfs().read("/etc/pve/priv/known_hosts")?.unwrap_or_default();
    let hosts = known.lines().filter_map(|line| line.split_whitespace().next());
    let mut names: BTreeSet<String> = hosts.flat_map(|hosts| hosts.split(',')).map(str::to_owned).collect();
    names.extend(node.pmxcfs().list("/etc/pve/nodes")?);
    Ok(names)
}

/// All guests that pmxcfs knows, by the directory in /etc/pve/nodes that holds their configuration.
pub fn all_guests(node: &Node) -> anyhow::Result<BTreeMap<String, Vec<Guest>>> {
    pmxcfs::guests(node)
}

/// Devices and folders that guests know by one name on all nodes.
pub fn mappings(node: &Node) -> anyhow::Result<Mappings> {
    let read = |file: &str| {
        node.pmxcfs().read(&format!("/etc/pve/mapping/{file}")).map(|text| text.unwrap_or_default())
    };
    Ok(Mappings { pci: read("pci.cfg")?, usb: read("usb.cfg")?, directory: read("directory.cfg")? })
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn corosync_is_left_alone_while_pmxcfs_has_no_quorum_and_names_the_cause_in_the_end() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        let waited = wait_until_quorate(&node, "oracle", &[], Deadline::after(&node, Duration::from_secs(5)));
        assert!(waited.unwrap_err().to_string().contains("corosync does not answer"));
        assert_eq!(fake.calls(), ["corosync-quorumtool -s"]);
    }
}
