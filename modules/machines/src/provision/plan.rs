//! Whose disks may be wiped: decides for each node that is named, before anything is armed.

use formats::facts::{ClusterState, FORMER_NAME, NodeFacts};

use super::order::{Order, Phase};
use super::wanted::Wanted;

/// What is done about the nodes that were named.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Nodes that are armed.
    pub arm: Vec<String>,
    /// Nodes whose installation goes on.
    pub running: Vec<String>,
    /// Nodes that were installed by an earlier run, and are as it left them.
    pub done: Vec<String>,
    /// What prevents it. Where there is anything, nothing is done.
    pub refusals: Vec<String>,
}

/// Decides. `answers` says of a node on which nobody could look whether its machine runs all the same.
pub fn plan(
    nodes: &[Wanted],
    named: &[String],
    orders: &[Order],
    is_again: bool,
    now: u64,
    answers: impl Fn(&Wanted) -> Option<String>,
) -> Plan {
    let mut plan = Plan::default();
    for name in named {
        let is_named = |node: &&Wanted| node.name == *name || node.host.as_ref() == Some(name);
        let Some(node) = nodes.iter().find(is_named) else {
            plan.refusals.push(format!("{name}: there is no such node in the inventory's group"));
            continue;
        };
        let order = orders.iter().find(|order| order.name == node.name);
        let phase = order.map(|order| order.phase(now));
        // Whoever boots the medium again, or was switched off, has its system all the same.
        let is_silent = order.is_some_and(|order| order.reported.is_some() && order.up.is_none());
        if phase == Some(Phase::Installing) || is_silent && !is_again {
            plan.running.push(node.name.clone());
        } else if phase == Some(Phase::Ready) && !is_again && is_as_installed(node, order, &answers) {
            plan.done.push(node.name.clone());
        } else {
            let found = refusals(node, nodes, &answers);
            plan.refusals.extend(found.into_iter().map(|reason| format!("{}: {reason}", node.name)));
            plan.arm.push(node.name.clone());
        }
    }
    plan
}

/// Whether it shows a host key that its machine reported. One that runs, and that nobody could look at yet, is reached under these
/// keys later.
fn is_as_installed(
    node: &Wanted,
    order: Option<&Order>,
    answers: impl Fn(&Wanted) -> Option<String>,
) -> bool {
    let Some(order) = order else { return false };
    let Some(info) = &node.info else { return answers(node).is_some() };
    info.host_keys.iter().any(|key| order.host_keys.contains(&format!("{} {}", key.algorithm, key.key)))
}

fn refusals(node: &Wanted, nodes: &[Wanted], answers: impl Fn(&Wanted) -> Option<String>) -> Vec<String> {
    let mut found = Vec::new();
    let lists = |info: &NodeFacts| {
        let cluster = info.cluster.as_ref()?;
        cluster.nodes.iter().any(|listed| listed.name == node.name).then(|| cluster.name.clone())
    };
    let listed = nodes.iter().find_map(|other| Some((other, lists(other.info.as_deref()?)?)));
    if let Some((other, cluster)) = &listed {
        found.push(format!(
            "it is a member of cluster {cluster:?}, as {} says: remove it first, with sddc.pve.remove",
            other.name
        ));
    }
    let Some(info) = node.info.as_deref() else {
        found.extend(answers(node).map(|port| {
            format!(
                "its machine runs, since {port} answers, but could not be inspected: make it reachable over ssh, or switch it off"
            )
        }));
        return found;
    };
    if listed.is_none() && matches!(info.state, ClusterState::Member | ClusterState::NoQuorum) {
        found.push("it is a member of a cluster: remove it first, with sddc.pve.remove".to_owned());
    }
    if !info.guests.is_empty() {
        let guests: Vec<String> = info.guests.iter().map(|guest| guest.vmid.to_string()).collect();
        found.push(format!("it has guests ({}): move or remove them first", guests.join(", ")));
    } else if info.remnants.iter().any(|trace| trace.id == FORMER_NAME) {
        found.push("it has guests under a former name: move or remove them first".to_owned());
    }
    if info.version.is_some() && !info.pmxcfs.mounted {
        found.push(
            "it is not known whether it has guests: start pve-cluster there, or switch the machine off"
                .to_owned(),
        );
    }
    match &node.ceph {
        Some(ceph) => {
            let has_osds = ceph.disks.iter().any(|disk| !disk.osds.is_empty() || disk.databases > 0);
            if has_osds || !ceph.daemons.is_empty() {
                found.push(
                    "it has Ceph: take it out first, with sddc.pve.ceph with pve_ceph_drain or pve_ceph_destroy"
                        .to_owned(),
                );
            }
        }
        None if info.version.is_some() => {
            found.push("it is not known whether it has Ceph: run pve_ceph_info there".to_owned());
        }
        None => {}
    }
    found
}

#[cfg(test)]
mod tests {
    use formats::ceph::CephFacts;
    use formats::facts::{ClusterConfig, ClusterNode, Guest, HostKey, Pmxcfs, PveVersion};

    use super::*;

    fn node(name: &str, info: Option<NodeFacts>) -> Wanted {
        let ceph = info.is_some().then(CephFacts::default);
        Wanted {
            name: name.into(),
            host: Some(format!("{name}.lan")),
            info: info.map(Box::new),
            ceph,
            ..Wanted::default()
        }
    }

    fn installed() -> NodeFacts {
        let key = HostKey { algorithm: "ssh-ed25519".into(), key: "AAAA".into(), fingerprint: String::new() };
        NodeFacts {
            state: ClusterState::Standalone,
            version: Some(PveVersion::default()),
            host_keys: vec![key],
            pmxcfs: Pmxcfs { mounted: true, ..Pmxcfs::default() },
            ..NodeFacts::default()
        }
    }

    fn refused(nodes: &[Wanted], answers: Option<&str>) -> String {
        plan(nodes, &["node1".into()], &[], false, 0, |_| answers.map(str::to_owned)).refusals.join("\n")
    }

    #[test]
    fn a_bare_machine_and_an_empty_node_may_be_installed() {
        for info in [None, Some(installed())] {
            let decided = plan(&[node("node1", info)], &["node1.lan".into()], &[], false, 0, |_| None);
            assert_eq!(decided, Plan { arm: vec!["node1".into()], ..Plan::default() });
        }
    }

    #[test]
    fn what_could_cost_data_or_votes_is_refused() {
        assert!(refused(&[node("node2", None)], None).contains("no such node"));
        assert!(refused(&[node("node1", None)], Some("port 22")).contains("switch it off"));
        let mut facts = installed();
        facts.guests.push(Guest { vmid: 100, kind: "qemu".into() });
        assert!(refused(&[node("node1", Some(facts))], None).contains("guests (100)"));
        let member = NodeFacts { state: ClusterState::NoQuorum, ..installed() };
        assert!(refused(&[node("node1", Some(member))], None).contains("member of a cluster"));
        let mut with_osd = node("node1", Some(installed()));
        with_osd.ceph = Some(CephFacts { daemons: vec!["osd.0".into()], ..CephFacts::default() });
        assert!(refused(&[with_osd], None).contains("has Ceph"));
        let mut unseen = node("node1", Some(installed()));
        unseen.ceph = None;
        assert!(refused(&[unseen], None).contains("whether it has Ceph"));
    }

    #[test]
    fn a_member_that_is_off_is_known_by_the_others() {
        let listed = ClusterNode { name: "node1".into(), ..ClusterNode::default() };
        let cluster = ClusterConfig { name: "prod".into(), nodes: vec![listed], ..ClusterConfig::default() };
        let other = NodeFacts { cluster: Some(cluster), ..installed() };
        let text = refused(&[node("node1", None), node("node2", Some(other))], None);
        assert!(text.contains("member of cluster \"prod\", as node2 says"), "{text}");
    }

    #[test]
    fn what_was_begun_goes_on_and_what_was_installed_stays() {
        let limits = super::super::order::Limits { start: 10, install: 10, boot: 10 };
        let order = Order { name: "node1".into(), limits, armed: 1, taken: Some(5), ..Order::default() };
        let nodes = [node("node1", Some(installed()))];
        let decide = |order: &Order, is_again: bool, now: u64| {
            plan(&nodes, &["node1".into()], std::slice::from_ref(order), is_again, now, |_| None)
        };
        let only = |of: fn(&mut Plan) -> &mut Vec<String>| {
            let mut plan = Plan::default();
            of(&mut plan).push("node1".into());
            plan
        };
        assert_eq!(decide(&order, false, 6), only(|plan| &mut plan.running));
        assert_eq!(decide(&order, false, 60), only(|plan| &mut plan.arm));
        let host_keys = vec!["ssh-ed25519 AAAA".to_owned()];
        let ready = Order { reported: Some(6), up: Some(7), host_keys, ..order };
        assert_eq!(decide(&ready, false, 60), only(|plan| &mut plan.done));
        assert_eq!(decide(&ready, true, 60), only(|plan| &mut plan.arm));
        // Its new host key is in nobody's known_hosts yet.
        let unseen = [node("node1", None)];
        let decided = plan(&unseen, &["node1".into()], std::slice::from_ref(&ready), false, 60, |_| {
            Some("port 22".into())
        });
        assert_eq!(decided, only(|plan| &mut plan.done));
        // Its disk has died since.
        let decided = plan(&unseen, &["node1".into()], std::slice::from_ref(&ready), false, 60, |_| None);
        assert_eq!(decided, only(|plan| &mut plan.arm));
        let other = Order { host_keys: vec!["ssh-ed25519 BBBB".into()], ..ready };
        assert_eq!(decide(&other, false, 60), only(|plan| &mut plan.arm));
    }
}
