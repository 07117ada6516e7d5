//! Withdraws the admission of a node that never came online, by removing it from corosync.conf. Any other node is
//! refused, because a node that has been a member may have guests, and may come back and break the cluster.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::corosync_conf::ConfNode;
use formats::corosync_conf::CorosyncConf;
use formats::pmxcfs::certificate_path;
use host::{Node, Progress};
use observe::membership_state::MembershipState;
use operation::audit::Entry;
use operation::cluster_lock::{ClusterLock, NODELIST_LOCK};
use operation::{Journal, Operation, Run, State};
use serde::{Deserialize, Serialize};
use tools::quorumtool;

use crate::admission;
use crate::conf_change::{conf_guard, delist, expected_votes, reload};

/// A request to withdraw the admission of a node.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// Name of the cluster.
    pub cluster_name: String,
    /// Name of the member that performs the withdrawal.
    pub own_name: String,
    /// Name of the node to withdraw.
    pub name: String,
    /// Whether the caller has verified, over a direct connection to the node, that its corosync is stopped and its
    /// configuration is removed.
    #[serde(rename = "is_proven_stopped")]
    pub is_verified_stopped: bool,
    /// Number of nodes in the cluster before the admission, according to the journal of the node's join.
    pub nodes_before: Option<usize>,
    /// Other nodes that have been verified to be stopped, and will be withdrawn as well.
    #[serde(default)]
    pub also_stopped: Vec<String>,
}

/// How a node can be withdrawn in the cluster's current state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// The node is not in corosync.conf.
    NotInNodeList,
    /// The cluster has quorum, so the node can be removed directly.
    Direct,
    /// This member lost quorum by admitting the second node, so the expected votes must be lowered first.
    LowerExpectedVotes,
}

/// Decides whether the node's admission is unfinished and may be withdrawn. If not, the error tells the administrator
/// what to do.
pub fn decide(node: &Node, request: &Request) -> anyhow::Result<Method> {
    let conf = observe::shared_conf(node)?.context("this node is not in a cluster")?;
    ensure!(
        conf.cluster_name() == Some(&request.cluster_name),
        "this node is in cluster {:?}, not {:?}: nothing was removed",
        conf.cluster_name().unwrap_or_default(),
        request.cluster_name
    );
    let name = &request.name;
    ensure!(
        *name != request.own_name,
        "node {name:?} cannot remove itself from the cluster: run this on another member"
    );
    if conf.node(name).is_none() {
        return Ok(Method::NotInNodeList);
    }
    let membership = MembershipState::query(node, &conf)?;
    ensure!(
        !membership.online.contains(name),
        "node {name:?} is online: removing it now would stop its corosync, but it could come back later"
    );
    let certificate = certificate_path(name);
    ensure!(
        !node.exists(&certificate),
        "node {name:?} has been a member ({certificate:?} exists): run sddc.pve.remove -e pve_remove={name} to remove it, or \
         sddc.pve.rejoin -e pve_rejoin={name} to let it leave and join again"
    );
    let guests = observe::guests(node, name)?;
    ensure!(
        guests.is_empty(),
        "node {name:?} still has the configuration files of guests {guests:?}: move them to the node that has the \
         disks\n  mv /etc/pve/nodes/{name}/qemu-server/*.conf /etc/pve/nodes/NODE/qemu-server/ (containers: lxc)"
    );
    // A node hangs if it starts with a corosync.conf older than the cluster's, so nothing is changed while a node may
    // be starting.
    let is_starting = |other: &&ConfNode| {
        let other = &other.name;
        other != name
            && !membership.online.contains(other)
            && !request.also_stopped.contains(other)
            && !node.exists(&format!("/etc/pve/nodes/{other}/pve-ssl.pem"))
    };
    let starting: Vec<&str> =
        membership.nodes.iter().filter(is_starting).map(|other| other.name.as_str()).collect();
    ensure!(
        starting.is_empty(),
        "the join of {} is unfinished (admitted, but never online), and corosync may be starting there: finish that \
         join first, or stop corosync there and add the node to this request with proven_stopped=true",
        starting.join(", ")
    );
    if membership.is_quorate {
        let running = quorumtool::query(node, Duration::from_secs(10))?.unwrap_or_default().quorum;
        let pending: Vec<_> = membership.pending.iter().cloned().collect();
        let missing = [membership.offline_members(), pending.clone()].concat();
        ensure!(
            !observe::membership_state::is_quorum_forced(&conf, &running, &pending),
            conf_guard::forced_quorum_problem(&missing)
        );
        return Ok(Method::Direct);
    }
    // The check above has established that all other pending nodes are stopped.
    let is_first_batch = membership.online.len() == 1 && membership.offline_members().is_empty();
    let commands = format!("\"pvecm expected 1\" and \"pvecm delnode {name}\"");
    ensure!(
        is_first_batch,
        "the cluster has no quorum: bring the other members online\n  only if you are sure that they are powered \
         off, run {commands} on this node"
    );
    let was_second_node = request.nodes_before == Some(1) || was_admitted_as_second_node(node, &conf, name)?;
    let uncertainty = match (was_second_node, request.is_verified_stopped) {
        (true, true) => return Ok(Method::LowerExpectedVotes),
        (false, _) => "no journal shows that this was the only member",
        (true, false) => "corosync on the new node is not verified to be stopped",
    };
    bail!(
        "the cluster has had no quorum since {name:?} was admitted as its second node, and {uncertainty}: make sure that \
         there is no other member, stop corosync on the new node (systemctl stop corosync), then run {commands} here"
    )
}

/// Whether this node's journal shows that it was the only member when it admitted the node `name`.
fn was_admitted_as_second_node(node: &Node, conf: &CorosyncConf, name: &str) -> anyhow::Result<bool> {
    let is_match = |journal: &Journal| {
        journal.marks.contains_key(&format!("admitted_{name}"))
            && journal.marks.get("nodes_before").is_some_and(|count| count == "1")
            && matches!(journal.state, State::Succeeded | State::Failed)
    };
    // A later admission that failed before it changed the node list, for example for lack of quorum, does not count.
    let has_admitted = |journal: &Journal| {
        journal.kind == admission::Request::KIND
            && conf
                .nodes()
                .iter()
                .any(|listed| journal.marks.contains_key(&format!("admitted_{}", listed.name)))
    };
    let latest = Journal::all(node)?.into_iter().rev().find(has_admitted);
    Ok(latest.is_some_and(|latest| is_match(&latest)))
}

/// Whether a node that never came online has left files or a join lock behind. This happens, for example, when it
/// removed itself from corosync.conf over the API.
pub fn has_leftovers(node: &Node, name: &str) -> anyhow::Result<bool> {
    let exists =
        node.exists(&format!("/etc/pve/nodes/{name}")) || admission::join_lock::is_held_by(node, name)?;
    Ok(exists && !node.exists(&certificate_path(name)) && observe::guests(node, name)?.is_empty())
}

fn remove_leftovers(run: &mut Run<'_>, name: &str) -> anyhow::Result<()> {
    run.step("remove its files", |run| {
        let dir = format!("/etc/pve/nodes/{name}");
        run.node.remove_tree(&dir).with_context(|| format!("cannot remove {dir:?}"))?;
        admission::join_lock::release(run.node, name, run.deadline)?;
        Ok(((), dir))
    })?;
    run.step("restore what was taken out for it", |run| {
        let lines = admission::quorum_options::restore(run)?;
        Ok(((), lines.unwrap_or_else(|| "nothing".to_owned())))
    })
}

/// The result of a withdrawal.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct Withdrawal {
    /// The node, if corosync.conf still listed it.
    pub removed: Vec<String>,
}

operation::register!(Request);

impl Operation for Request {
    type Output = Withdrawal;

    const KIND: &'static str = "withdraw";

    fn target(&self) -> String {
        format!("{} from {:?}", self.name, self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, vec![self.name.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Withdrawal> {
        let name = self.name.clone();
        let method = decide(run.node, &self)?;
        if method == Method::NotInNodeList && !has_leftovers(run.node, &name)? {
            return Ok(Withdrawal::default());
        }
        if method == Method::LowerExpectedVotes {
            run.step("expect one vote", |run| {
                expected_votes::lower(run.node, &self.cluster_name, 1, run.deadline)?;
                Ok(((), "this node is quorate on its own".to_owned()))
            })?;
        }
        let deadline = run.deadline.within(run.node, Duration::from_secs(30));
        let lock = ClusterLock::acquire_for(run, NODELIST_LOCK, deadline)?;
        // The node may have come online, or been removed, while this operation was waiting for the lock.
        if decide(run.node, &self)? == Method::NotInNodeList {
            if has_leftovers(run.node, &name)? {
                remove_leftovers(run, &name)?;
            }
            return Ok(Withdrawal::default());
        }
        run.step(&format!("remove {name} from the cluster"), |run| {
            let message = delist::remove(run, &name)?;
            let condition = format!("{name:?} to disappear from corosync.conf");
            run.deadline
                .within(run.node, Duration::from_secs(15))
                .wait(run.node, &condition, Duration::from_millis(100), || {
                    Ok(match observe::shared_conf(run.node)?.and_then(|conf| conf.node(&name)) {
                        None => Progress::Done(()),
                        Some(_) => Progress::Pending("the node is still in the node list".to_owned()),
                    })
                })
                .with_context(|| format!("pvecm delnode did not remove the node: {message}"))?;
            reload::wait_until_loaded(run.node, run.deadline.within(run.node, Duration::from_secs(30)))?;
            Ok(((), message))
        })?;
        remove_leftovers(run, &name)?;
        drop(lock);
        Ok(Withdrawal { removed: vec![name.to_owned()] })
    }
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};
    use operation::perform;

    use super::*;

    /// Withdraws both nodes of a failed first batch, and checks the first node after each.
    fn withdraw_first_batch(expected_votes: Option<u32>) {
        let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        let fake = Fake::member("pve1", "10.88.0.11", &conf);
        fake.machine().online = Some([].into());
        fake.machine().expected_votes = expected_votes;
        for (name, other) in [("pve2", "pve3"), ("pve3", "pve2")] {
            let request = Request {
                cluster_name: "oracle".to_owned(),
                own_name: "pve1".to_owned(),
                name: name.to_owned(),
                is_verified_stopped: true,
                nodes_before: Some(1),
                also_stopped: vec![other.to_owned()],
            };
            perform(&fake.node(), request, Duration::from_secs(60)).unwrap();
            let conf = observe::shared_conf(&fake.node()).unwrap().unwrap();
            assert!(conf.node(name).is_none());
            assert!(MembershipState::query(&fake.node(), &conf).unwrap().is_quorate, "without {name}");
            assert_eq!(fake.node().list("/etc/pve/priv/lock").unwrap(), [""; 0], "without {name}");
        }
    }

    #[test]
    fn the_first_node_keeps_quorum_and_no_lock_while_the_others_are_withdrawn_one_by_one() {
        withdraw_first_batch(None);
    }

    #[test]
    fn a_withdrawal_restores_the_expected_votes_that_an_earlier_attempt_had_lowered() {
        withdraw_first_batch(Some(1));
    }
}
