//! Starts the replicated guests of a lost node on the node with their newest replica, as in pvesr(1), "Error Handling". HA
//! does this itself for its own guests.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::dates::format_utc;
use host::Node;
use membership::conf_guard;
use membership::leave::removal::responding_addresses;
use observe::membership_state::MembershipState;
use servicing::maintenance::StoppedGuest;
use servicing::outage::replicas::{self, Comparison, Verdict};
use tools::guests::Kind;
use tools::{member_ssh, quorumtool};

const TOOL_TIMEOUT: Duration = Duration::from_secs(60);

/// A replicated guest of the lost node that HA does not manage.
pub(crate) struct Stranded {
    pub(crate) guest: StoppedGuest,
    comparison: Comparison,
}

/// Returns the node's replicated guests that HA does not manage. If the node is online, its own disks are compared too.
pub(crate) fn stranded_guests(node: &Node, lost: &str, is_online: bool) -> anyhow::Result<Vec<Stranded>> {
    let (resources, jobs) = (ha::Config::read(node)?.resources, observe::replicas::jobs(node)?);
    let is_managed = |vmid: u32| {
        resources.iter().any(|resource| resource.id == vmid.to_string() && resource.state() != "ignored")
    };
    let mut guests = guests_on(node, lost)?;
    guests.retain(|guest| !is_managed(guest.vmid) && jobs.iter().any(|job| job.vmid == guest.vmid));
    let mut comparisons = replicas::compare(node, lost, !is_online, &guests)?;
    Ok(guests
        .into_iter()
        .filter_map(|guest| Some(Stranded { comparison: comparisons.remove(&guest.vmid)?, guest }))
        .collect())
}

pub(crate) fn guests_on(node: &Node, name: &str) -> anyhow::Result<Vec<StoppedGuest>> {
    let guests = observe::all_guests(node)?.remove(name).unwrap_or_default();
    Ok(guests
        .iter()
        .map(|guest| StoppedGuest { vmid: guest.vmid, kind: Kind::from_vmlist(&guest.kind) })
        .collect())
}

impl Stranded {
    /// Returns the node with the newest replica and the replica's time, or the reason why no replica should be started.
    pub(crate) fn newest_replica(&self) -> Result<(&str, u64), String> {
        let Comparison { verdict, jobs, replicas, incomplete, unreplicated_disks, .. } = &self.comparison;
        let unknown = |reason: &String| format!("it is unknown which copy is the newest, because {reason}");
        let target = match (verdict, jobs.iter().find_map(|(_, reason)| reason.as_ref())) {
            (Verdict::Ambiguous(reason), _) | (_, Some(reason)) => return Err(unknown(reason)),
            (Verdict::NewestOn(target), _) => target,
            (Verdict::NoneNewer, _) if replicas.is_empty() => return Err("no node has a replica".to_owned()),
            (Verdict::NoneNewer, _) => {
                return Err("no replica is newer than the disks on its own node".to_owned());
            }
        };
        match (incomplete.get(target), replicas.get(target)) {
            (Some(dataset), _) => Err(format!("the newest replica, on {target}, lacks {dataset}")),
            _ if !unreplicated_disks.is_empty() => {
                Err(format!("replication does not cover {}", unreplicated_disks.join(", ")))
            }
            (None, Some(time)) => Ok((target, *time)),
            (None, None) => Err("no node has a replica".to_owned()),
        }
    }

    /// Returns whether the guest's node has its disks, and no other node has newer ones.
    pub(crate) fn is_intact(&self) -> bool {
        let Comparison { verdict, jobs, replicas, .. } = &self.comparison;
        *verdict == Verdict::NoneNewer
            && !replicas.is_empty()
            && jobs.iter().all(|(_, reason)| reason.is_none())
    }

    /// Names the guest, its newest replica and that replica's age.
    pub(crate) fn describe(&self, node: &Node) -> String {
        let name = self.guest.display_name();
        let replica = |target: &str, time: u64| {
            format!("{target} from {} ({})", format_utc(time), observe::replicas::age(node, time))
        };
        match self.newest_replica() {
            Ok((target, time)) => format!("{name} has its newest replica on {}", replica(target, time)),
            Err(reason) => {
                let replicas = self
                    .comparison
                    .replicas
                    .iter()
                    .map(|(target, time)| format!("; there is a replica on {}", replica(target, *time)));
                format!("{name} cannot be started from a replica: {reason}{}", String::from_iter(replicas))
            }
        }
    }
}

/// Fails if an offline node could still be running its guests, or if this node cannot change the cluster.
pub(crate) fn ensure_powered_off(
    node: &Node,
    lost: &str,
    membership: &MembershipState,
    may_respond: bool,
) -> anyhow::Result<()> {
    let conf = observe::shared_conf(node)?.unwrap_or_default();
    let quorum = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().quorum;
    ensure!(
        membership.is_quorate && !conf_guard::is_quorum_forced(&conf, &quorum, &[]),
        "the members that are online have no majority: run sddc.pve.recover, which shows the next step"
    );
    if membership.online.contains(lost) || may_respond {
        return Ok(());
    }
    let addresses = Vec::from_iter(conf.node(lost).into_iter().flat_map(|entry| entry.links.into_values()));
    let responding = responding_addresses(node, &addresses);
    ensure!(
        responding.is_empty(),
        "a host responds at {}, so {lost} may still be running its guests: power it off",
        responding.join(", ")
    );
    Ok(())
}

/// Moves a guest's configuration to another node. Proxmox VE then reverses its replication job.
pub(crate) fn move_config(node: &Node, guest: &StoppedGuest, from: &str, to: &str) -> anyhow::Result<()> {
    let [source, target] = [from, to]
        .map(|name| format!("/etc/pve/nodes/{name}/{}/{}.conf", guest.kind.directory(), guest.vmid));
    node.files().rename(&source, &target).with_context(|| format!("cannot move {source} to {target}"))
}

/// Returns whether a guest is running on the member.
pub(crate) fn is_running(node: &Node, guest: &StoppedGuest, member: &str) -> anyhow::Result<bool> {
    let command = [guest.kind.program(), "status", &guest.vmid.to_string()];
    let output = member_ssh::run_on(node, member, &command, TOOL_TIMEOUT)?;
    match output.stdout.lines().find_map(|line| line.strip_prefix("status: ")) {
        Some(state) => Ok(state.trim() != "stopped"),
        None => {
            bail!("{member} did not report whether {} is running: {}", guest.display_name(), output.tail())
        }
    }
}

/// Starts a guest on the member, and verifies that it is running.
pub(crate) fn start(
    node: &Node,
    guest: &StoppedGuest,
    member: &str,
    timeout: Duration,
) -> anyhow::Result<()> {
    let output =
        member_ssh::run_on(node, member, &[guest.kind.program(), "start", &guest.vmid.to_string()], timeout)?;
    ensure!(
        is_running(node, guest, member)?,
        "{} is now on {member}, but did not start ({}): fix the cause and run this again",
        guest.display_name(),
        output.tail().replace('\n', " | ")
    );
    Ok(())
}

/// Deletes a job without cleaning up its target, which no longer exists.
pub(crate) fn delete_job(node: &Node, id: &str) -> anyhow::Result<()> {
    let output = tools::pvesh::Change::new("", "delete", format!("/cluster/replication/{id}"))
        .with("force", "1")
        .run(node)?;
    let exists = observe::replicas::jobs(node)?.iter().any(|job| job.id == id);
    ensure!(!exists, "Proxmox VE failed to delete replication job {id}: {}", tools::pvesh::reason(&output));
    Ok(())
}
