//! Diagnoses a cluster from the facts of all reachable nodes, and chooses the next step for each problem. Performs no
//! I/O: `apply` carries out the remedies.
//!
//! The configuration of a quorate member is authoritative. If no member is quorate, a remedy is only safe if every node
//! in corosync.conf has responded. Otherwise the unreachable nodes may be the working cluster, and the reachable ones
//! an isolated partition.

mod address_edits;
mod apply;
mod cluster;
mod configuration;
mod diagnoses;
mod duplicate_ids;
pub mod failed_links;
pub mod lost_members;
mod members;
mod non_members;
mod partitions;
pub mod pmxcfs_down;
mod problem;
pub mod separate_clusters;
mod spare_link;

use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterState, NodeFacts};
use formats::inventory::DesiredNode;
use observe::membership_state::MembershipState;

pub use apply::apply;
pub(crate) use apply::{install_conf, is_loaded};
use cluster::Cluster;
pub use diagnoses::DIAGNOSES;
pub use problem::{Action, Command, Problem};

/// The ID of the diagnosis for two nodes with the same node ID.
const DUPLICATE_NODEID: &str = "duplicate-nodeid";
/// The ID of the diagnosis for a corosync.conf that cannot be parsed or is invalid.
pub const BROKEN_CONFIGURATION: &str = "broken-configuration";
const APPLY: &str = "sddc.pve.recover -e pve_recover=apply";

/// The result of diagnosing a cluster.
#[derive(Debug, Default)]
pub struct Diagnosis {
    /// The problems found, each with its remedy.
    pub diagnoses: Vec<Problem>,
    /// The corosync.conf that all nodes should have, if it can be determined with certainty.
    pub newest_conf: Option<String>,
    /// The name of a quorate member or, if there is none, of the best candidate.
    pub member: Option<String>,
}

impl Diagnosis {
    /// Adds a problem. Unless its remedy is manual, the next step is to apply the remedy with this playbook.
    fn add(
        &mut self,
        action: Action,
        id: &'static str,
        node: &str,
        finding: impl Into<String>,
        hint: impl Into<String>,
    ) -> &mut Problem {
        let command = (action != Action::Manual).then(|| Command::Playbook(APPLY.to_owned()));
        let (node, finding, hint) = (node.to_owned(), finding.into(), hint.into());
        let index = self.diagnoses.len();
        self.diagnoses.push(Problem { id, node, finding, hint, action, command });
        &mut self.diagnoses[index]
    }

    fn has(&self, id: &str, node: &str) -> bool {
        self.diagnoses.iter().any(|problem| problem.id == id && problem.node == node)
    }

    /// Returns whether a new link is offered to members that cannot reach each other.
    pub fn offers_new_link(&self) -> bool {
        let is_partition = |problem: &&Problem| ["cut-off", "no-quorum"].contains(&problem.id);
        self.diagnoses.iter().filter(is_partition).any(|problem| {
            matches!(&problem.command, Some(Command::Playbook(playbook)) if playbook.starts_with(spare_link::PLAYBOOK))
        })
    }

    /// Returns the nodes whose remedy is `action`.
    pub fn nodes(&self, action: Action) -> Vec<&str> {
        let selected = self.diagnoses.iter().filter(|problem| problem.action == action);
        selected.map(|problem| problem.node.as_str()).collect()
    }
}

/// Diagnoses a cluster. Each remedy is listed before those that depend on it: quorum comes first overall, and pmxcfs
/// first on each node. If there are several clusters with this name, nothing else is diagnosed.
pub fn diagnose(cluster: &str, nodes: &[DesiredNode]) -> Diagnosis {
    if let Some(problem) = separate_clusters::diagnose(cluster, nodes) {
        return Diagnosis { diagnoses: vec![problem], ..Diagnosis::default() };
    }
    let mut diagnosis = find_problems(cluster, nodes);
    for facts in nodes.iter().filter_map(DesiredNode::facts) {
        report_pmxcfs_first(&mut diagnosis, facts);
    }
    diagnosis
        .diagnoses
        .sort_by_key(|problem| !["no-quorum", "forced-quorum", "two-quorate-parts"].contains(&problem.id));
    diagnosis
}

/// Returns the command that adds the inventory's standalone nodes to the cluster, and the names of those nodes.
pub fn join_command(nodes: &[DesiredNode]) -> Option<(String, Command)> {
    let standalone = nodes.iter().filter_map(DesiredNode::facts);
    let standalone: Vec<_> = standalone.filter(|facts| facts.state == ClusterState::Standalone).collect();
    let with_guests = standalone.iter().filter(|facts| !facts.guests.is_empty());
    let playbook = match with_guests.map(|facts| facts.node.as_str()).collect::<Vec<_>>().join(",") {
        names if names.is_empty() => "sddc.pve.site".to_owned(),
        names => format!("sddc.pve.site -e pve_join_with_guests={names}"),
    };
    let names = standalone.iter().map(|facts| facts.node.as_str()).collect::<Vec<_>>().join(", ");
    (!names.is_empty()).then_some((names, Command::Playbook(playbook)))
}

/// Reports a stopped pmxcfs before the node's manual remedies, which would be refused without it.
fn report_pmxcfs_first(diagnosis: &mut Diagnosis, facts: &NodeFacts) {
    let name = facts.node.as_str();
    let is_down =
        facts.services.get("pve-cluster").is_some_and(|unit| unit.is_installed() && !unit.is_active());
    let is_reported = diagnosis.has("service-down", name) || diagnosis.has("corosync-only", name);
    if !is_down || is_reported || facts.operation.is_some() {
        return;
    }
    let is_manual = |problem: &Problem| problem.node == name && problem.action == Action::Manual;
    if let Some(first_manual) = diagnosis.diagnoses.iter().position(is_manual) {
        let hint = match pmxcfs_down::start_problem(facts) {
            Some((finding, remedy)) => format!("{finding}, so {remedy}. Then start it"),
            None => format!("{}. Otherwise just start it", pmxcfs_down::DATABASE_REMEDY),
        };
        let problem = diagnosis.add(Action::Manual, "service-down", name, "pve-cluster is not running", hint);
        problem.run_on(name, "systemctl start pve-cluster");
        diagnosis.diagnoses[first_manual..].rotate_right(1);
    }
}

fn find_problems(cluster_name: &str, nodes: &[DesiredNode]) -> Diagnosis {
    let mut diagnosis = Diagnosis::default();
    // No conclusions can be drawn from incomplete facts.
    let (incomplete, all_facts): (Vec<&NodeFacts>, Vec<&NodeFacts>) =
        nodes.iter().filter_map(DesiredNode::facts).partition(|facts| !facts.unknown.is_empty());
    let cluster = Cluster::find(cluster_name, nodes, &all_facts);
    for node in nodes.iter().filter(|node| node.facts().is_none()) {
        non_members::report_unreachable(&mut diagnosis, cluster.as_ref(), &node.name);
    }
    for facts in &incomplete {
        let reasons = facts.unknown.values().map(String::as_str).collect::<Vec<_>>().join("; ");
        let (finding, hint) = (
            format!("some facts are missing: {reasons}"),
            "correct these errors, or wait until the node is less busy if a command timed out",
        );
        let problem = diagnosis.add(Action::Manual, "not-known", &facts.node, finding, hint);
        problem.run_playbook("sddc.pve.recover");
    }
    for facts in &all_facts {
        check_operation(&mut diagnosis, facts, &all_facts);
        if !configuration::check_readable(&mut diagnosis, facts) {
            non_members::check_outsider(&mut diagnosis, cluster_name, cluster.as_ref(), nodes, facts);
        }
    }
    let Some(cluster) = cluster else { return diagnosis };
    diagnosis.member = Some(cluster.reference.node.clone());
    diagnosis.newest_conf =
        (cluster.is_certain() && cluster.defects.is_empty()).then(|| cluster.conf.text.clone());
    duplicate_ids::check(&mut diagnosis, &cluster);
    non_members::check_outside_inventory(&mut diagnosis, &cluster);
    configuration::check(&mut diagnosis, &cluster);
    for facts in all_facts.iter().filter(|facts| facts.cluster_problem.is_none()) {
        match (cluster.conf.node(&facts.node), &facts.cluster) {
            (_, Some(own_conf)) if own_conf.name != cluster_name => {}
            (Some(_), _) if non_members::check_corosync_only(&mut diagnosis, &cluster, facts) => {}
            (Some(_), Some(own_conf)) => members::check(&mut diagnosis, &cluster, facts, own_conf),
            (Some(conf_node), None) => {
                non_members::report_half_member(&mut diagnosis, &cluster, facts, conf_node)
            }
            (None, Some(_)) => non_members::report_unlisted(&mut diagnosis, &cluster, facts),
            (None, None) => {}
        }
    }
    // The network is suspected last, when nothing else explains why nodes are apart.
    partitions::check(&mut diagnosis, &cluster);
    configuration::check_harmless(&mut diagnosis, &cluster);
    diagnosis
}

/// Returns whether rolling back this node's join would cost a member with active HA its quorum.
fn rollback_would_fence_member(all_facts: &[&NodeFacts], facts: &NodeFacts) -> bool {
    // All unfinished joins are recovered concurrently, so their votes are considered together.
    let joining: Vec<&str> =
        all_facts.iter().filter(|facts| facts.is_in_transition()).map(|facts| facts.node.as_str()).collect();
    let depends_on_joiners = |member: &&NodeFacts| {
        let Some(cluster) = member.cluster.as_ref().filter(|_| member.ha.active) else { return false };
        CorosyncConf::parse(&cluster.text)
            .is_ok_and(|conf| MembershipState::from_facts(&conf, cluster, true).quorum_depends_on(&joining))
    };
    facts.is_in_transition()
        && all_facts.iter().filter(|member| member.state == ClusterState::Member).any(depends_on_joiners)
}

fn check_operation(diagnosis: &mut Diagnosis, facts: &NodeFacts, all_facts: &[&NodeFacts]) {
    let Some(operation) = &facts.operation else { return };
    let finding =
        format!("operation {} for {} is unfinished ({})", operation.kind, operation.target, operation.id);
    if rollback_would_fence_member(all_facts, facts) {
        let hint =
            "rolling the operation back would cost a member its quorum, so HA must be disarmed meanwhile";
        let problem = diagnosis.add(Action::Manual, "unfinished-operation", &facts.node, finding, hint);
        problem.run_playbook("sddc.pve.site -e pve_ha_disarm=true");
    } else {
        let hint =
            "if the operation's process is no longer running, resume it or roll it back from its journal";
        diagnosis.add(Action::RecoverOperation, "unfinished-operation", &facts.node, finding, hint);
    }
}

/// Makes disarming HA the next step for a problem whose remedy interrupts quorum, if a member would be fenced.
fn disarm_first(problem: &mut Problem, cluster: &Cluster<'_>) {
    if let Some(name) = cluster.uninspected_member().filter(|_| !cluster.reference.ha.resources.is_empty()) {
        (problem.action, problem.command) = (Action::Manual, None);
        problem.hint = format!(
            "the repair interrupts quorum, and HA may be armed on {name}: make sure that it is in the inventory and \
             responds"
        );
    } else if let Some(member) = cluster.member_with_active_ha() {
        problem.action = Action::Manual;
        problem.hint =
            "the repair interrupts quorum, which would fence the members while HA is armed. Disarm HA until \
             the cluster is repaired, and then arm it with \"ha-manager crm-command arm-ha\""
                .to_owned();
        problem.run_on(&member.node, "ha-manager crm-command disarm-ha freeze");
    }
}

#[cfg(test)]
mod tests;
