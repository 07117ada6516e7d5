//! Diagnoses differences between corosync.conf and the configuration that corosync is running with.

use formats::facts::NodeFacts;

use super::cluster::{Cluster, is_quorate};
use super::{Action, Diagnosis, disarm_first};

/// The ID of the diagnosis for a corosync that uses other link addresses than corosync.conf.
pub(super) const STALE_ADDRESSES: &str = "stale-addresses";

/// Reports a corosync.conf that cannot be parsed, and returns whether it did. The node is then still a member, even if
/// it does not look like one.
pub(super) fn check_readable(diagnosis: &mut Diagnosis, facts: &NodeFacts) -> bool {
    let Some(problem) = &facts.cluster_problem else { return false };
    let finding = format!("corosync.conf cannot be read: {problem}");
    let hint = "if /etc/corosync/corosync.conf is damaged too, repair it and restart corosync. Then restore the cluster's \
         file from it";
    diagnosis.add(Action::Manual, "broken-configuration", &facts.node, finding, hint).run_on(
        &facts.node,
        "perl -pe 's/(?<=config_version: )[0-9]+/$&+1/e' /etc/corosync/corosync.conf >/etc/pve/corosync.conf.new && mv \
         /etc/pve/corosync.conf.new /etc/pve/corosync.conf",
    );
    true
}

/// Reports the members on which corosync is not running with the cluster's corosync.conf.
pub(super) fn check_loaded(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) {
    // A reload cannot help while corosync rejects the file.
    if !check_addresses(diagnosis, cluster) {
        check_versions(diagnosis, cluster);
    }
}

/// Reports the members whose corosync uses link addresses that have since been edited. Returns whether there are any.
fn check_addresses(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) -> bool {
    let current = cluster.members.iter().filter(|(facts, conf)| {
        // If corosync has loaded a newer local file, its addresses are the current ones.
        let loaded = conf.node(&facts.node).and_then(|conf_node| conf_node.config_version);
        conf.digest == cluster.conf.digest && loaded <= Some(conf.config_version)
    });
    let stale =
        Vec::from_iter(current.filter_map(|(facts, conf)| Some((*facts, *conf, conf.stale_address()?))));
    let Some((_, _, difference)) = stale.first() else { return false };
    if cluster.has_quorum() && cluster.conf.offline().is_empty() {
        let hint = "specify the addresses that the links should have in the inventory. They can be applied without \
             restarting corosync";
        diagnosis.add(Action::Manual, STALE_ADDRESSES, "", difference, hint).run_playbook("sddc.pve.links");
        return true;
    }
    for (facts, conf, difference) in &stale {
        let edits = conf.nodes.iter().flat_map(|conf_node| {
            let owner = cluster.facts(&conf_node.name);
            let links = conf_node.stale_links.iter();
            links.filter_map(move |(number, old)| Some((owner, old, conf_node.links.get(number)?)))
        });
        // If a node does not respond, that is reported for the node itself.
        match edits.into_iter().find(|(owner, _, new)| !owner.is_some_and(|owner| owner.has_address(new))) {
            None => {
                let hint = "restart corosync, which only accepts a new link address when it starts. Guests keep running";
                let problem =
                    diagnosis.add(Action::RestartCorosync, STALE_ADDRESSES, &facts.node, difference, hint);
                disarm_first(problem, cluster);
            }
            Some((Some(owner), old, new)) if is_quorate(facts) => {
                let hint = format!("{} does not have the new address, so revert the edit", owner.node);
                diagnosis.add(Action::Manual, STALE_ADDRESSES, &facts.node, difference, hint).run_on(
                    &facts.node,
                    format!(
                        "perl -pe 's/: \\Q{new}\\E$/: {old}/; s/(?<=config_version: )[0-9]+/$&+1/e' /etc/pve/corosync.conf \
                         >/etc/pve/corosync.conf.new && mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf"
                    ),
                );
                break;
            }
            Some(_) => {}
        }
    }
    true
}

fn check_versions(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) {
    let (conf, version) = (cluster.conf, cluster.conf.config_version);
    let finding = |loaded: u64| {
        format!("corosync is running with config version {loaded}, but corosync.conf has version {version}")
    };
    // A minority may have edited its node list in order to get quorum.
    let (online, offline): (Vec<_>, Vec<_>) =
        conf.nodes.iter().partition(|conf_node| conf_node.online == Some(true));
    let is_majority = online.iter().map(|conf_node| conf_node.votes).sum::<u32>()
        > offline.iter().map(|conf_node| conf_node.votes).sum();
    let mut running = online.iter().filter_map(|conf_node| conf_node.config_version);
    let shared_by_all =
        running.next().filter(|first| *first > version && running.all(|other| other == *first));
    if let Some(loaded) = shared_by_all.filter(|_| is_majority) {
        if cluster.has_quorum() {
            let hint = "copy the file that all online members are running with to /etc/pve";
            diagnosis.add(
                Action::ShareConfig,
                "newer-configuration",
                &cluster.reference.node,
                finding(loaded),
                hint,
            );
        } else if let ([only], []) = (online.as_slice(), offline.as_slice()) {
            // pmxcfs does not sync its database, so a power failure can revert an admission there but not in the local
            // file.
            let finding =
                format!("{}, so it expects the vote of a node that is not in the node list", finding(loaded));
            let hint = "if no other node has become a member, replace the local file with the one in /etc/pve. Otherwise \
                 start that node instead, because this would split the cluster";
            diagnosis.add(Action::Manual, "newer-configuration", &only.name, finding, hint).run_on(
                &only.name,
                "cp /etc/pve/corosync.conf /etc/corosync/corosync.conf && systemctl restart corosync",
            );
        }
        return;
    }
    for (conf_node, loaded) in conf.outdated_nodes() {
        let name = conf_node.name.as_str();
        // Such a node has not received the file, so it has nothing to reload.
        if conf_node.lacks_pmxcfs || cluster.has_outdated_pmxcfs(name) {
            continue;
        }
        // corosync rejects a reload until its key has been restored.
        if cluster.facts(name).is_some_and(|facts| facts.authkey_problem().is_some()) {
            continue;
        }
        if loaded < version {
            diagnosis.add(
                Action::Reload,
                "not-reloaded",
                name,
                finding(loaded),
                "make all members reload the file",
            );
        } else if cluster.has_quorum() {
            let hint = "the node's local file was edited. Save a copy if you need it, then replace it with the cluster's";
            let problem = diagnosis.add(Action::Manual, "newer-configuration", name, finding(loaded), hint);
            problem
                .run_on(name, "cp /etc/pve/corosync.conf /etc/corosync/corosync.conf && corosync-cfgtool -R");
        }
    }
}
