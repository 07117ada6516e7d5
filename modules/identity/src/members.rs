//! The members that take part in a change, and the conditions that apply to a new address and a new name alike.

use std::time::Duration;

use formats::facts::{ClusterConfig, ClusterState, NodeFacts};
use formats::inventory::DesiredNode;
use formats::inventory::hosts::{self, Host};
use host::{Deadline, Node, Progress};
use tools::tasks;

use crate::edit::Preview;

const REPLICATION_TIMEOUT: Duration = Duration::from_secs(30);

/// A host of the inventory that is a member of the cluster.
pub struct Member {
    /// The host's name in the inventory.
    pub host: String,
    /// The node name according to the inventory, which is outdated once the node has been renamed.
    pub inventory_name: String,
    pub facts: NodeFacts,
}

/// All members of a cluster, in the order of the inventory.
pub struct Members {
    pub list: Vec<Member>,
    pub cluster: ClusterConfig,
    /// The hosts of the group that are not members.
    pub others: Vec<DesiredNode>,
}

impl Members {
    /// Finds the members among the hosts. Fails unless all members are among them, and online.
    pub fn find(hosts: &[Host], cluster_name: &str, own_name: &str) -> anyhow::Result<Self> {
        let (mut list, mut others) = (Vec::new(), Vec::new());
        for (node, host) in hosts::nodes(hosts, cluster_name).into_iter().zip(hosts) {
            let is_member = |facts: &&NodeFacts| {
                facts.cluster.as_ref().is_some_and(|cluster| cluster.name == cluster_name)
            };
            match node.facts().filter(is_member).cloned() {
                Some(facts) => {
                    list.push(Member { host: host.host.clone(), inventory_name: node.name, facts })
                }
                None => others.push(node),
            }
        }
        let Some(cluster) = list.first().and_then(|member| member.facts.cluster.clone()) else {
            anyhow::bail!(
                "no host in the group is a member of {cluster_name}: check cluster_name and the inventory"
            );
        };
        anyhow::ensure!(
            list.iter().any(|member| member.facts.node == own_name),
            "{own_name} is in another cluster than {cluster_name}: keep the nodes of only one cluster in the group"
        );
        let mut offline = cluster.offline();
        let without_quorum = list.iter().filter(|member| member.facts.state != ClusterState::Member);
        offline.extend(without_quorum.map(|member| member.facts.node.clone()));
        offline.sort();
        offline.dedup();
        anyhow::ensure!(
            offline.is_empty(),
            "some members are offline or have no quorum ({}): bring them online first (see sddc.pve.recover)",
            offline.join(", ")
        );
        anyhow::ensure!(
            list.len() == cluster.nodes.len(),
            "the cluster has {} members, but the group lists {}: list every member exactly once",
            cluster.nodes.len(),
            list.len()
        );
        Ok(Self { list, cluster, others })
    }

    /// Whether this is the member that deals with everything that the members share.
    pub fn is_first(&self, own_name: &str) -> bool {
        self.list.first().is_some_and(|member| member.facts.node == own_name)
    }

    /// Returns a problem for each host that asks for a change without being a member.
    pub fn non_member_problems<'h>(
        &self,
        hosts: impl Iterator<Item = &'h String>,
        variable: &str,
    ) -> Vec<String> {
        let non_members = hosts.filter(|host| self.list.iter().all(|member| member.host != **host));
        let problem =
            |host| format!("{host} is not a member of {}: remove its {variable}", self.cluster.name);
        non_members.map(problem).collect()
    }
}

impl Member {
    /// Returns the problem with an inventory line that reaches another node than it names.
    pub fn mismatch(&self) -> Option<String> {
        (self.inventory_name != self.facts.node).then(|| {
            format!(
                "the inventory calls {} {:?}, but that host is named {:?}: correct the inventory",
                self.host, self.inventory_name, self.facts.node
            )
        })
    }
}

/// Returns what is in progress on this node that the change would disturb. An operation of the kind `resumable` is
/// completed by the run itself.
pub fn activities(node: &Node, own_name: &str, resumable: &str) -> anyhow::Result<Vec<String>> {
    // Replication runs without a task. It starts every few minutes, and most runs take seconds.
    let replicating = || {
        let running =
            observe::replicas::local(node, own_name)?.into_iter().filter(|replica| replica.is_running);
        anyhow::Ok(
            running.map(|replica| format!("the replication job {}", replica.job.id)).collect::<Vec<_>>(),
        )
    };
    let deadline = Deadline::after(node, REPLICATION_TIMEOUT);
    let mut running = deadline.wait(node, "replication to finish", Duration::from_secs(1), || {
        let (is_last_attempt, jobs) = (deadline.is_expired(node), replicating()?);
        Ok(if jobs.is_empty() || is_last_attempt {
            Progress::Done(jobs)
        } else {
            Progress::Pending(jobs.join(", "))
        })
    })?;
    running.extend(tasks::running(node)?.iter().map(ToString::to_string));
    let mut problems: Vec<_> = running
        .iter()
        .map(|task| format!("{own_name} is busy with {task}: run this again when that has finished"))
        .collect();
    let unfinished = operation::unfinished(node)?.filter(|journal| journal.kind != resumable);
    problems.extend(unfinished.map(|journal| {
        format!("the operation {} has not finished on {own_name}: run sddc.pve.recover", journal.id)
    }));
    Ok(problems)
}

/// Returns a problem if the SDN configuration has to change while a user or tool holds its global lock.
pub fn sdn_lock_problem(node: &Node, previews: &[Preview]) -> Option<String> {
    let is_changed = previews.iter().any(|preview| preview.path.starts_with("/etc/pve/sdn/"));
    (is_changed && node.exists("/etc/pve/sdn/.lock"))
        .then(|| "the SDN configuration is locked (/etc/pve/sdn/.lock): run this again when its holder has released it".to_owned())
}

/// Returns a row for the report if the node has a custom certificate, whose names cannot be searched as text.
pub fn custom_certificate(node: &Node, name: &str, needed: &str) -> Option<String> {
    let path = format!("/etc/pve/nodes/{name}/pveproxy-ssl.pem");
    let what = format!("{path}, a custom certificate: replace it if clients expect {needed} in it");
    node.exists(&path).then(|| crate::mentions::left_to_administrator(&what))
}

/// Returns the row of the report for the certificate that [`renew_certificate`] replaces.
pub fn renewed_certificate(name: &str) -> String {
    crate::mentions::changed(&format!("/etc/pve/nodes/{name}/pve-ssl.pem, which pveproxy reloads"))
}

/// Renews this node's certificate if it no longer matches the node's name or address, and waits until the API serves it.
pub fn renew_certificate(node: &Node, cluster_name: &str, deadline: Deadline) -> anyhow::Result<bool> {
    use repair::trust;

    let request = trust::Request { cluster_name: cluster_name.to_owned(), ..trust::Request::default() };
    let has_work = trust::plan(&trust::inspect(node, &request, deadline)?)?.has_work();
    if has_work {
        trust::apply(node, &request, deadline)?;
    }
    Ok(has_work)
}
