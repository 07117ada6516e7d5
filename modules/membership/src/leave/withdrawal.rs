//! Takes a node off the cluster's list that was admitted and never came up. Any other removal is refused here:
//! a node that has been a member may hold guests, and may come back and break the cluster.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::corosync_conf::ConfNode;
use formats::pmxcfs::certificate_path;
use host::{Cmd, Node, Progress};
use observe::membership_state::MembershipState;
use operation::audit::Entry;
use operation::cluster_lock::ClusterLock;
use operation::{Journal, Operation, Run, State};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::admission::{self, LOCK};
use crate::leave::delist;
use crate::reload;

/// The node to take off the list.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own_name: String,
    /// The other node's name.
    pub name: String,
    /// The other node's own connection has shown that its corosync is stopped and its configuration gone.
    pub is_proven_stopped: bool,
    /// How many nodes the cluster had before the admission, as the journal of the other node's join says.
    pub nodes_before: Option<usize>,
    /// Other nodes of which the same has been shown: they are to go too.
    #[serde(default)]
    pub also_stopped: Vec<String>,
}

/// What taking a node off the list means at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is not listed.
    NotListed,
    /// It can be removed with quorum.
    Quorate,
    /// This node is alone in the second node's admission: quorum must first be set to what is there.
    Alone,
}

/// Decides whether a node is a half member that may go; the error says what a person can do.
pub fn decide(node: &Node, request: &Request) -> anyhow::Result<Verdict> {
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
        "node {name:?} can't remove itself from the cluster: ask another member"
    );
    if conf.node(name).is_none() {
        return Ok(Verdict::NotListed);
    }
    let standing = MembershipState::query(node, &conf)?;
    ensure!(
        !standing.online.contains(name),
        "node {name:?} is online: removing it now would stop its corosync and leave it to come back"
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
        "node {name:?} has the configuration of guests {guests:?}: move it to the node that has their disks\n  \
         mv /etc/pve/nodes/{name}/qemu-server/*.conf /etc/pve/nodes/NODE/qemu-server/ (containers: lxc)"
    );
    // A node that starts with a corosync.conf older than the cluster's hangs: nothing is changed while one may.
    let is_starting = |listed: &&ConfNode| {
        let listed = &listed.name;
        listed != name
            && !standing.online.contains(listed)
            && !request.also_stopped.contains(listed)
            && !node.exists(&format!("/etc/pve/nodes/{listed}/pve-ssl.pem"))
    };
    let starting: Vec<&str> =
        standing.nodes.iter().filter(is_starting).map(|listed| listed.name.as_str()).collect();
    ensure!(
        starting.is_empty(),
        "{} listed and never online, and may be starting now: finish that join first, or stop corosync there and name it too, \
         with proven_stopped",
        starting.join(", ")
    );
    if standing.is_quorate {
        return Ok(Verdict::Quorate);
    }
    // All others are known to be stopped, as was looked at above.
    let is_first_wave = standing.online.len() == 1 && standing.offline_members().is_empty();
    let commands = format!("\"pvecm expected 1\" and \"pvecm delnode {name}\"");
    ensure!(
        is_first_wave,
        "the cluster has no quorum: bring the other members up\n  \
         only if you are sure that they are off: {commands} here"
    );
    let was_second = request.nodes_before == Some(1) || admitted_here_as_second(node, name)?;
    let doubt = match (was_second, request.is_proven_stopped) {
        (true, true) => return Ok(Verdict::Alone),
        (false, _) => "no record of this node shows that it was alone before",
        (true, false) => "it is not proven that its corosync is stopped",
    };
    bail!(
        "the cluster has no quorum since {name:?} was admitted beside one node, and {doubt}: be sure that there is no \
         other member, stop corosync there (systemctl stop corosync), then run {commands} here"
    )
}

/// Whether this node's own journal shows that it admitted that node when it was alone.
fn admitted_here_as_second(node: &Node, name: &str) -> anyhow::Result<bool> {
    let is_it = |journal: &Journal| {
        journal.kind == admission::Request::KIND
            && journal.marks.contains_key(&format!("admitted_{name}"))
            && journal.marks.get("nodes_before").is_some_and(|count| count == "1")
            && matches!(journal.state, State::Succeeded | State::Failed)
    };
    let latest =
        Journal::all(node)?.into_iter().rev().find(|journal| journal.kind == admission::Request::KIND);
    Ok(latest.is_some_and(|latest| is_it(&latest)))
}

/// Whether something is left of a node that never came up, as where it took itself off the list over the API.
pub fn has_traces(node: &Node, name: &str) -> anyhow::Result<bool> {
    let is_there =
        node.exists(&format!("/etc/pve/nodes/{name}")) || admission::turn::is_taken_by(node, name)?;
    Ok(is_there && !node.exists(&certificate_path(name)) && observe::guests(node, name)?.is_empty())
}

fn clear_traces(run: &mut Run<'_>, name: &str) -> anyhow::Result<()> {
    run.step("remove its files", |run| {
        let dir = format!("/etc/pve/nodes/{name}");
        run.node.remove_tree(&dir).with_context(|| format!("cannot remove {dir:?}"))?;
        admission::turn::end(run.node, name, run.deadline)?;
        Ok(((), dir))
    })?;
    run.step("restore what was taken out for it", |run| {
        let lines = admission::outgrown::put_back(run)?;
        Ok(((), lines.unwrap_or_else(|| "nothing".to_owned())))
    })
}

/// Gives the one node that runs its quorum back.
fn expect_one(run: &Run<'_>, request: &Request) -> anyhow::Result<((), String)> {
    let output = run.node.run(&Cmd::new("pvecm", ["expected", "1"], Duration::from_secs(30)))?;
    observe::wait_until_quorate(run.node, &request.cluster_name, &[], run.deadline)
        .with_context(|| format!("pvecm expected 1 gave no quorum: {}", output.tail()))?;
    observe::wait_until_writable(run.node, run.deadline)?;
    Ok(((), "quorate with this node alone".to_owned()))
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "withdraw";

    fn target(&self) -> String {
        format!("{} from {:?}", self.name, self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, vec![self.name.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        let name = self.name.clone();
        let verdict = decide(run.node, &self)?;
        if verdict == Verdict::NotListed && !has_traces(run.node, &name)? {
            return Ok(json!({ "removed": [] }));
        }
        if verdict == Verdict::Alone {
            run.step("expect one vote", |run| expect_one(run, &self))?;
        }
        let deadline = run.deadline.within(run.node, Duration::from_secs(30));
        let lock = ClusterLock::acquire_for(run, LOCK, deadline)?;
        // It may have come up, or have gone, while the lock was waited for.
        if decide(run.node, &self)? == Verdict::NotListed {
            if has_traces(run.node, &name)? {
                clear_traces(run, &name)?;
            }
            return Ok(json!({ "removed": [] }));
        }
        run.step(&format!("remove {name} from the cluster"), |run| {
            let message = delist::remove(run, &name)?;
            let what = format!("{name:?} to disappear from corosync.conf");
            run.deadline
                .within(run.node, Duration::from_secs(15))
                .wait(run.node, &what, Duration::from_millis(100), || {
                    Ok(match observe::shared_conf(run.node)?.and_then(|conf| conf.node(&name)) {
                        None => Progress::Done(()),
                        Some(_) => Progress::Pending("it is listed".to_owned()),
                    })
                })
                .with_context(|| format!("pvecm delnode did not remove it: {message}"))?;
            reload::wait_until_loaded(run.node, run.deadline.within(run.node, Duration::from_secs(30)))?;
            Ok(((), message))
        })?;
        // With the new list corosync counts its nodes again, of which more may be stopped.
        let conf = observe::shared_conf(run.node)?.context("this node is not in a cluster")?;
        if verdict == Verdict::Alone && !MembershipState::query(run.node, &conf)?.is_quorate {
            run.step("expect one vote once more", |run| expect_one(run, &self))?;
        }
        clear_traces(run, &name)?;
        drop(lock);
        Ok(json!({ "removed": [name] }))
    }
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};
    use operation::perform;

    use super::*;

    #[test]
    fn the_first_node_keeps_quorum_while_the_others_go_one_by_one() {
        let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        let fake = Fake::member("pve1", "10.88.0.11", &conf);
        fake.machine().online = Some([].into());
        for (name, other) in [("pve2", "pve3"), ("pve3", "pve2")] {
            let request = Request {
                cluster_name: "oracle".to_owned(),
                own_name: "pve1".to_owned(),
                name: name.to_owned(),
                is_proven_stopped: true,
                nodes_before: Some(1),
                also_stopped: vec![other.to_owned()],
            };
            perform(&fake.node(), request, Duration::from_secs(60)).unwrap();
            let conf = observe::shared_conf(&fake.node()).unwrap().unwrap();
            assert!(conf.node(name).is_none());
            assert!(MembershipState::query(&fake.node(), &conf).unwrap().is_quorate, "without {name}");
        }
    }
}
