//! The conditions for every change to the corosync.conf of a running cluster: each online node must be able to receive
//! the new file and to load it. corosync exits at its next start on a node that has missed a change.

use std::time::Duration;

use formats::check::Check;
use formats::corosync_conf::CorosyncConf;
use formats::facts::ClusterConfig;
use formats::finding::Finding;
use host::deadline::Expired;
use host::{Deadline, Node, Progress, pmxcfs_group};

const WITHOUT_PMXCFS: &str = "votes-without-pmxcfs";
/// ID of the refusal for a corosync that uses other addresses than corosync.conf.
pub const RELOAD_REJECTED: &str = "reload-rejected";
/// ID of the refusal for a corosync.conf that is already invalid.
pub const INVALID: &str = "invalid-configuration";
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
    Check::mandatory(
        INVALID,
        "The node list in corosync.conf is valid, apart from a node that is leaving.",
        "Run `recover`, which shows what to correct.",
        (),
    ),
];

/// Returns the problems because of which this corosync.conf must not be given to a node. corosync works without an
/// `interface` section for each link, and with the same address on two links of a node, as while a link is moved.
pub fn defects(conf: &CorosyncConf) -> Vec<String> {
    let all_links = conf.cluster_links();
    let mut links = all_links.clone();
    links.retain(|number, link| {
        let mut lower = all_links.range(..*number).flat_map(|(_, other)| &other.addresses);
        !lower.any(|(name, address)| link.addresses.get(name) == Some(address))
    });
    let mut normalised = conf.clone();
    normalised.set_links(&links);
    normalised.problems()
}

/// Explains why the node list is not changed under a forced quorum, and what to do about the `missing` nodes.
pub fn forced_quorum_problem(missing: &[String]) -> String {
    format!(
        "quorum was forced by lowering the expected votes, so the missing members may be running as a second cluster: bring {} \
         online\n  only if they are permanently lost, run {}",
        missing.join(", "),
        lost_members_command(missing)
    )
}

/// Returns the playbook, with its options, that continues without these members.
pub fn lost_members_command(lost_names: &[String]) -> String {
    format!("sddc.pve.recover -e pve_recover=apply -e pve_gone={}", lost_names.join(","))
}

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
    } else if let Some(defect) = node_list_defect(&cluster, exempt) {
        refusals.push(Finding::error(
            INVALID,
            format!("corosync.conf is invalid: {defect}: run sddc.pve.recover"),
        ));
    }
    refusals
}

/// Returns the first defect that remains without the `exempt` nodes. Each change has its own rules for the quorum options
/// and for lines that Proxmox VE cannot parse.
fn node_list_defect(cluster: &ClusterConfig, exempt: &[String]) -> Option<String> {
    let mut conf = CorosyncConf::parse(&cluster.text).ok()?;
    for name in exempt {
        conf.remove_node(name);
    }
    let others = [conf.quorum_options().problems(&conf.nodes()), conf.pve_syntax_errors().to_vec()].concat();
    defects(&conf).into_iter().find(|defect| !others.contains(defect))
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
        Ok(if found.iter().any(|refusal| refusal.id == WITHOUT_PMXCFS) {
            Progress::Pending(String::new())
        } else {
            Progress::Done(())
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
        refusals.iter().map(Finding::to_string).collect::<Vec<_>>().join("; ")
    );
    Ok(())
}
