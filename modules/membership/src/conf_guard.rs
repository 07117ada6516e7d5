//! The conditions for every change to the corosync.conf of a running cluster: each online node must be able to receive
//! the new file and to load it. corosync exits at its next start on a node that has missed a change.

use std::time::Duration;

use formats::check::Check;
use formats::facts::ClusterConfig;
use formats::finding::Finding;
use host::deadline::Expired;
use host::{Deadline, Node, Progress, pmxcfs_group};

const WITHOUT_PMXCFS: &str = "votes-without-pmxcfs";
/// ID of the refusal for a corosync that uses other addresses than corosync.conf.
pub const RELOAD_REJECTED: &str = "reload-rejected";
/// How long to wait for pmxcfs, which comes online a moment after corosync when a node joins or boots.
const PMXCFS_TIMEOUT: Duration = Duration::from_secs(20);
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// Describes each condition, for the documentation.
pub const REFUSALS: &[Check] = &[
    Check::mandatory(
        WITHOUT_PMXCFS,
        "Every node that votes is also online in pmxcfs, through which it receives the new corosync.conf.",
        "Run `recover`, which shows why the node does not share `/etc/pve`.",
        (),
    ),
    Check::mandatory(
        RELOAD_REJECTED,
        "corosync is running with the link addresses in corosync.conf. Otherwise it rejects every new version of the \
         file.",
        "Run `recover`. This condition does not apply to `links`, which resolves the difference.",
        (),
    ),
];

/// Returns the reasons for refusing a change. Nodes in `exempt` do not need the new file, because they are leaving the
/// cluster or will get the file in another way.
pub fn refusals(cluster: &ClusterConfig, exempt: &[String]) -> Vec<Finding> {
    let mut cluster = cluster.clone();
    cluster.nodes.retain(|node| !exempt.contains(&node.name));
    let mut refusals = Vec::new();
    for node in cluster.nodes.iter().filter(|node| node.lacks_pmxcfs) {
        let text = format!(
            "{} votes but does not share /etc/pve, so it would miss the new corosync.conf and could not start \
             corosync again: run sddc.pve.recover",
            node.name
        );
        refusals.push(Finding::error(WITHOUT_PMXCFS, text));
    }
    if let Some(difference) = cluster.stale_address() {
        let text = format!("{difference}, so it rejects every new version of the file: run sddc.pve.recover");
        refusals.push(Finding::error(RELOAD_REJECTED, text));
    }
    refusals
}

/// Like [`refusals`], for the current state of this node's cluster.
pub fn query(node: &Node, exempt: &[String]) -> anyhow::Result<Vec<Finding>> {
    let mut found = Vec::new();
    let deadline = Deadline::after(node, PMXCFS_TIMEOUT);
    let result = deadline.wait(node, "pmxcfs on every online node", Duration::from_millis(300), || {
        let cluster = observe::gather::cluster(node, TOOL_TIMEOUT)?;
        let all_refusals =
            |cluster| [refusals(&cluster, exempt), stopped_members(node, &cluster, exempt)].concat();
        found = cluster.map(all_refusals).unwrap_or_default();
        Ok(match found.iter().any(|refusal| refusal.id == WITHOUT_PMXCFS) {
            true => Progress::Pending(String::new()),
            false => Progress::Done(()),
        })
    });
    match result {
        Err(error) if !error.is::<Expired>() => Err(error),
        _ => Ok(found),
    }
}

/// Returns a refusal for each member whose pmxcfs has stopped. The other members still see it as online.
fn stopped_members(node: &Node, cluster: &ClusterConfig, exempt: &[String]) -> Vec<Finding> {
    let ids = pmxcfs_group::nodes_outside_group(node);
    let stopped =
        cluster.nodes.iter().filter(|member| ids.contains(&member.nodeid) && !exempt.contains(&member.name));
    let text =
        |name| format!("{name} would miss the new corosync.conf, because its {}", pmxcfs_group::PROBLEM);
    stopped.map(|member| Finding::error(WITHOUT_PMXCFS, text(&member.name))).collect()
}

/// Returns an error that lists the refusals, if there are any.
pub fn ensure_none(refusals: &[Finding]) -> anyhow::Result<()> {
    anyhow::ensure!(
        refusals.is_empty(),
        "{}",
        Vec::from_iter(refusals.iter().map(Finding::to_string)).join("; ")
    );
    Ok(())
}
