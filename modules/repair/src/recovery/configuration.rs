//! Diagnoses an invalid corosync.conf, and differences between that file and the configuration that corosync is running
//! with.

use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterNode, NodeFacts};

use super::address_edits::AddressEdits;
use super::cluster::{Cluster, is_quorate};
use super::{Action, BROKEN_CONFIGURATION, DUPLICATE_NODEID, Diagnosis, disarm_first};

/// The ID of the diagnosis for a corosync that uses other link addresses than corosync.conf.
pub(super) const STALE_ADDRESSES: &str = "stale-addresses";
const CORRECT_SHARED: &str =
    "correct a copy of /etc/pve/corosync.conf, increase its config_version, and move it into place";

/// Reports a corosync.conf that cannot be parsed, and returns whether it did. The node is then still a member, even if
/// it does not look like one.
pub(super) fn check_readable(diagnosis: &mut Diagnosis, facts: &NodeFacts) -> bool {
    let Some(problem) = &facts.cluster_problem else { return false };
    let finding = format!("corosync.conf cannot be read: {problem}");
    let hint = "if /etc/corosync/corosync.conf is damaged too, repair it and restart corosync. Then restore the cluster's \
         file from it";
    diagnosis.add(Action::Manual, BROKEN_CONFIGURATION, &facts.node, finding, hint).run_on(
        &facts.node,
        "corosync -t && perl -pe 's/(?<=config_version: )[0-9]+/$&+1/e' /etc/corosync/corosync.conf >/etc/pve/corosync.conf.new && mv \
         /etc/pve/corosync.conf.new /etc/pve/corosync.conf",
    );
    true
}

/// Reports an invalid corosync.conf, or else the members on which corosync is not running with that file.
pub(super) fn check(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) {
    if !cluster.defects.is_empty() {
        return report_defects(diagnosis, cluster);
    }
    // A reload cannot help while corosync rejects the file.
    if !check_addresses(diagnosis, cluster) {
        check_versions(diagnosis, cluster);
    }
}

/// Reports the problems of corosync.conf that keep no node from connecting. A link has the addresses of another one while
/// an operation moves it.
pub(super) fn check_harmless(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) {
    let problems = CorosyncConf::parse(&cluster.conf.text).map(|conf| conf.problems()).unwrap_or_default();
    if !problems.is_empty() && diagnosis.diagnoses.is_empty() {
        let hint =
            format!("{CORRECT_SHARED}. If a run of sddc.pve.links has failed, repeat that run instead");
        diagnosis.add(Action::Manual, BROKEN_CONFIGURATION, "", invalid(&problems), hint);
    }
}

fn invalid(problems: &[String]) -> String {
    format!("corosync.conf is invalid: {}", problems.join("; "))
}

/// Reports a corosync.conf that must not be loaded or copied.
fn report_defects(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) {
    let is_reported = diagnosis.diagnoses.iter().any(|problem| problem.id == DUPLICATE_NODEID);
    if is_reported || check_newer_majority(diagnosis, cluster) {
        return;
    }
    let (finding, edits) = (invalid(&cluster.defects), AddressEdits::find(cluster));
    let corrected = edits.corrected_conf();
    if cluster.has_quorum() {
        let problem = diagnosis.add(Action::Manual, BROKEN_CONFIGURATION, "", finding, CORRECT_SHARED);
        if corrected.is_some() {
            edits.advise(problem, &cluster.reference.node);
        }
    } else if let Some(corrected) = corrected.filter(|_| has_only_idle_members(cluster)) {
        let hint = format!("start corosync with a corrected file, in which {edits}");
        for member in corrected.nodes() {
            diagnosis.add(Action::SyncConfig, BROKEN_CONFIGURATION, &member.name, &finding, &hint);
        }
        diagnosis.newest_conf = Some(corrected.render());
    } else {
        let hint = "make the same correction in /etc/corosync/corosync.conf on every member, increase config_version by \
             one, and restart corosync";
        diagnosis.add(Action::Manual, BROKEN_CONFIGURATION, "", finding, hint);
    }
}

/// Returns whether every node in corosync.conf has responded as a member, and has no unfinished operation.
fn has_only_idle_members(cluster: &Cluster<'_>) -> bool {
    cluster.conf.nodes.iter().all(|conf_node| {
        cluster.members.iter().any(|(facts, _)| facts.node == conf_node.name && facts.operation.is_none())
    })
}

/// Reports the members whose corosync uses link addresses that have since been edited. Returns whether there are any.
fn check_addresses(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) -> bool {
    let current = cluster.members.iter().filter(|(facts, conf)| {
        // If corosync has loaded a newer local file, its addresses are the current ones.
        let loaded = conf.node(&facts.node).and_then(|conf_node| conf_node.config_version);
        conf.digest == cluster.conf.digest && loaded <= Some(conf.config_version)
    });
    let stale: Vec<_> =
        current.filter_map(|(facts, conf)| Some((*facts, *conf, conf.stale_address()?))).collect();
    let Some((_, _, difference)) = stale.first() else { return false };
    if cluster.has_quorum() && cluster.conf.offline().is_empty() {
        let hint = "specify the addresses that the links should have in the inventory. They can be applied without \
             restarting corosync";
        diagnosis.add(Action::Manual, STALE_ADDRESSES, "", difference, hint).run_playbook("sddc.pve.links");
        return true;
    }
    let edits = AddressEdits::find(cluster);
    let quorate = stale.iter().find(|(facts, ..)| is_quorate(facts));
    if let Some((NodeFacts { node: name, .. }, ..)) = quorate.filter(|_| edits.corrected_conf().is_some()) {
        edits.advise(diagnosis.add(Action::Manual, STALE_ADDRESSES, name, difference, ""), name);
        return true;
    }
    for (facts, conf, difference) in &stale {
        // A node that does not respond, or does not have its new address, is reported by itself.
        let has_new_addresses = |conf_node: &ClusterNode| {
            let mut new = conf_node.stale_links.keys().filter_map(|number| conf_node.links.get(number));
            new.all(|address| cluster.facts(&conf_node.name).is_some_and(|owner| owner.has_address(address)))
        };
        if conf.nodes.iter().all(has_new_addresses) {
            let hint =
                "restart corosync, which only accepts a new link address when it starts. Guests keep running";
            disarm_first(
                diagnosis.add(Action::RestartCorosync, STALE_ADDRESSES, &facts.node, difference, hint),
                cluster,
            );
        }
    }
    true
}

fn version_finding(loaded: u64, version: u64) -> String {
    format!("corosync is running with config version {loaded}, but corosync.conf has version {version}")
}

/// Handles a majority whose corosync is running with the same, newer file. Returns whether there is one.
fn check_newer_majority(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) -> bool {
    let (conf, version) = (cluster.conf, cluster.conf.config_version);
    // A minority may have edited its node list in order to get quorum.
    let (online, offline): (Vec<_>, Vec<_>) =
        conf.nodes.iter().partition(|conf_node| conf_node.online == Some(true));
    let is_majority = online.iter().map(|conf_node| conf_node.votes).sum::<u32>()
        > offline.iter().map(|conf_node| conf_node.votes).sum();
    let mut running = online.iter().filter_map(|conf_node| conf_node.config_version);
    let shared_by_all =
        running.next().filter(|first| *first > version && running.all(|other| other == *first));
    let Some(loaded) = shared_by_all.filter(|_| is_majority) else { return false };
    let finding = version_finding(loaded, version);
    if cluster.has_quorum() {
        let hint = "copy the file that all online members are running with to /etc/pve";
        diagnosis.add(Action::ShareConfig, "newer-configuration", &cluster.reference.node, finding, hint);
    } else if let ([only], [], []) = (online.as_slice(), offline.as_slice(), cluster.defects.as_slice()) {
        // pmxcfs does not sync its database, so a power failure can revert an admission there but not in the local file.
        let finding = format!("{finding}, so it expects the vote of a node that is not in the node list");
        let hint = "if no other node has become a member, replace the local file with the one in /etc/pve. Otherwise \
             start that node instead, because this would split the cluster";
        diagnosis.add(Action::Manual, "newer-configuration", &only.name, finding, hint).run_on(
            &only.name,
            "cp /etc/pve/corosync.conf /etc/corosync/corosync.conf && systemctl restart corosync",
        );
    }
    true
}

fn check_versions(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) {
    if check_newer_majority(diagnosis, cluster) {
        return;
    }
    let (conf, version) = (cluster.conf, cluster.conf.config_version);
    let finding = |loaded: u64| version_finding(loaded, version);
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
