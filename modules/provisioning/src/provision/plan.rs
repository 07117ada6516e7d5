//! Decides for each requested node whether its disks may be wiped, before any node is armed.

use formats::facts::{ClusterState, FORMER_NAME, NodeFacts};

use super::desired::DesiredNode;
use super::job::{InstallJob, Phase};

/// The planned action for each requested node.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Nodes to arm.
    pub to_arm: Vec<String>,
    /// Nodes whose installation is in progress.
    pub running: Vec<String>,
    /// Nodes that an earlier run installed and that still have that installation.
    pub installed: Vec<String>,
    /// Reasons to refuse the request. If there are any, nothing is changed.
    pub refusal_reasons: Vec<String>,
}

/// Plans the installation of the requested nodes. For a node that could not be inspected, `open_port` returns a
/// responding port, if any, which shows that the machine is running.
pub fn plan(
    nodes: &[DesiredNode],
    requested: &[String],
    jobs: &[InstallJob],
    reinstall_again: bool,
    now: u64,
    open_port: impl Fn(&DesiredNode) -> Option<String>,
) -> Plan {
    let mut plan = Plan::default();
    for name in requested {
        let is_requested = |node: &&DesiredNode| node.name == *name || node.host.as_ref() == Some(name);
        let Some(node) = nodes.iter().find(is_requested) else {
            plan.refusal_reasons.push(format!("{name}: there is no such node in the inventory group"));
            continue;
        };
        let job = jobs.iter().find(|job| job.name == node.name);
        let phase = job.map(|job| job.phase(now));
        // A machine that reported its installation is installed, even if it booted the medium again or was powered off.
        let is_not_up_yet = job.is_some_and(|job| job.reported_at.is_some() && job.ready_at.is_none());
        if phase == Some(Phase::Installing) || is_not_up_yet && !reinstall_again {
            plan.running.push(node.name.clone());
        } else if phase == Some(Phase::Ready)
            && !reinstall_again
            && has_installed_host_key(node, job, &open_port)
        {
            plan.installed.push(node.name.clone());
        } else {
            let reasons = refusal_reasons(node, nodes, &open_port);
            plan.refusal_reasons.extend(reasons.into_iter().map(|reason| format!("{}: {reason}", node.name)));
            plan.to_arm.push(node.name.clone());
        }
    }
    plan
}

/// Returns whether the node presents a host key that its machine reported after the installation. A running node that
/// could not be inspected yet is accepted too, because the later connection to it verifies these keys.
fn has_installed_host_key(
    node: &DesiredNode,
    job: Option<&InstallJob>,
    open_port: impl Fn(&DesiredNode) -> Option<String>,
) -> bool {
    let Some(job) = job else { return false };
    let Some(info) = &node.info else { return open_port(node).is_some() };
    info.host_keys.iter().any(|key| job.host_keys.contains(&format!("{} {}", key.algorithm, key.key)))
}

fn refusal_reasons(
    node: &DesiredNode,
    nodes: &[DesiredNode],
    open_port: impl Fn(&DesiredNode) -> Option<String>,
) -> Vec<String> {
    let mut reasons = Vec::new();
    let containing_cluster = |info: &NodeFacts| {
        let cluster = info.cluster.as_ref()?;
        cluster.nodes.iter().any(|member| member.name == node.name).then(|| cluster.name.clone())
    };
    let membership =
        nodes.iter().find_map(|other| Some((other, containing_cluster(other.info.as_deref()?)?)));
    if let Some((other, cluster)) = &membership {
        reasons.push(format!(
            "it is a member of cluster {cluster:?} according to {}: remove it with sddc.pve.remove first",
            other.name
        ));
    }
    let Some(info) = node.info.as_deref() else {
        reasons.extend(open_port(node).map(|port| {
            format!(
                "the machine is running ({port} responds) but could not be inspected: make it reachable over SSH, or \
                 power it off"
            )
        }));
        return reasons;
    };
    if membership.is_none() && matches!(info.state, ClusterState::Member | ClusterState::NoQuorum) {
        reasons.push("it is a member of a cluster: remove it with sddc.pve.remove first".to_owned());
    }
    if !info.guests.is_empty() {
        let guests: Vec<String> = info.guests.iter().map(|guest| guest.vmid.to_string()).collect();
        reasons.push(format!("it has guests ({}): move or remove them first", guests.join(", ")));
    } else if info.leftovers.iter().any(|leftover| leftover.id == FORMER_NAME) {
        reasons.push("it has guests under a former node name: move or remove them first".to_owned());
    }
    if info.version.is_some() && !info.pmxcfs.mounted {
        reasons.push(
            "cannot determine whether it has guests: start pve-cluster on the node, or power the machine off"
                .to_owned(),
        );
    }
    match &node.ceph {
        Some(ceph) => {
            let has_osds = ceph.disks.iter().any(|disk| !disk.osds.is_empty() || disk.databases > 0);
            if has_osds || !ceph.daemons.is_empty() {
                reasons.push(
                    "it runs Ceph: remove it from Ceph first, using sddc.pve.ceph with pve_ceph_drain or \
                     pve_ceph_destroy"
                        .to_owned(),
                );
            }
        }
        None if info.version.is_some() => {
            reasons.push("cannot determine whether it runs Ceph: run pve_ceph_info on the node".to_owned());
        }
        None => {}
    }
    reasons
}

#[cfg(test)]
mod tests {
    use formats::ceph::CephFacts;
    use formats::facts::{ClusterConfig, ClusterNode, Guest, HostKey, Pmxcfs, PveVersion};

    use super::*;

    fn node(name: &str, info: Option<NodeFacts>) -> DesiredNode {
        let ceph = info.is_some().then(CephFacts::default);
        DesiredNode {
            name: name.into(),
            host: Some(format!("{name}.lan")),
            info: info.map(Box::new),
            ceph,
            ..DesiredNode::default()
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

    fn refused(nodes: &[DesiredNode], open_port: Option<&str>) -> String {
        plan(nodes, &["node1".into()], &[], false, 0, |_| open_port.map(str::to_owned))
            .refusal_reasons
            .join("\n")
    }

    #[test]
    fn bare_machine_and_empty_node_may_be_installed() {
        for info in [None, Some(installed())] {
            let actual = plan(&[node("node1", info)], &["node1.lan".into()], &[], false, 0, |_| None);
            assert_eq!(actual, Plan { to_arm: vec!["node1".into()], ..Plan::default() });
        }
    }

    #[test]
    fn installation_that_could_lose_data_or_votes_is_refused() {
        assert!(refused(&[node("node2", None)], None).contains("no such node"));
        assert!(refused(&[node("node1", None)], Some("port 22")).contains("power it off"));
        let mut facts = installed();
        facts.guests.push(Guest { vmid: 100, kind: "qemu".into() });
        assert!(refused(&[node("node1", Some(facts))], None).contains("guests (100)"));
        let member = NodeFacts { state: ClusterState::NoQuorum, ..installed() };
        assert!(refused(&[node("node1", Some(member))], None).contains("member of a cluster"));
        let mut with_osd = node("node1", Some(installed()));
        with_osd.ceph = Some(CephFacts { daemons: vec!["osd.0".into()], ..CephFacts::default() });
        assert!(refused(&[with_osd], None).contains("it runs Ceph: remove"));
        let mut uninspected = node("node1", Some(installed()));
        uninspected.ceph = None;
        assert!(refused(&[uninspected], None).contains("whether it runs Ceph"));
    }

    #[test]
    fn offline_member_is_recognised_from_the_other_members() {
        let cluster_node = ClusterNode { name: "node1".into(), ..ClusterNode::default() };
        let cluster =
            ClusterConfig { name: "prod".into(), nodes: vec![cluster_node], ..ClusterConfig::default() };
        let other = NodeFacts { cluster: Some(cluster), ..installed() };
        let text = refused(&[node("node1", None), node("node2", Some(other))], None);
        assert!(text.contains("member of cluster \"prod\" according to node2"), "{text}");
    }

    #[test]
    fn running_installation_continues_and_finished_one_is_kept() {
        let timeouts = super::super::job::Timeouts { start: 10, install: 10, boot: 10 };
        let job = InstallJob {
            name: "node1".into(),
            timeouts,
            armed_at: 1,
            fetched_at: Some(5),
            ..InstallJob::default()
        };
        let nodes = [node("node1", Some(installed()))];
        let decide = |job: &InstallJob, reinstall_again: bool, now: u64| {
            plan(&nodes, &["node1".into()], std::slice::from_ref(job), reinstall_again, now, |_| None)
        };
        let plan_with = |field: fn(&mut Plan) -> &mut Vec<String>| {
            let mut plan = Plan::default();
            field(&mut plan).push("node1".into());
            plan
        };
        assert_eq!(decide(&job, false, 6), plan_with(|plan| &mut plan.running));
        assert_eq!(decide(&job, false, 60), plan_with(|plan| &mut plan.to_arm));
        let host_keys = vec!["ssh-ed25519 AAAA".to_owned()];
        let ready = InstallJob { reported_at: Some(6), ready_at: Some(7), host_keys, ..job };
        assert_eq!(decide(&ready, false, 60), plan_with(|plan| &mut plan.installed));
        assert_eq!(decide(&ready, true, 60), plan_with(|plan| &mut plan.to_arm));
        // The node cannot be inspected, because its new host key is not in known_hosts yet.
        let uninspected = [node("node1", None)];
        let actual = plan(&uninspected, &["node1".into()], std::slice::from_ref(&ready), false, 60, |_| {
            Some("port 22".into())
        });
        assert_eq!(actual, plan_with(|plan| &mut plan.installed));
        // The node no longer responds, for example because its disk has failed.
        let actual = plan(&uninspected, &["node1".into()], std::slice::from_ref(&ready), false, 60, |_| None);
        assert_eq!(actual, plan_with(|plan| &mut plan.to_arm));
        let other = InstallJob { host_keys: vec!["ssh-ed25519 BBBB".into()], ..ready };
        assert_eq!(decide(&other, false, 60), plan_with(|plan| &mut plan.to_arm));
    }
}
