//! Finds the replicated guests of a lost node, and moves them to a node with a replica, as in pvesr(1), "Error Handling". HA
//! does this itself for its own guests.

pub(crate) mod choice;
mod leftovers;
mod runs;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, bail, ensure};
use formats::corosync_conf::CorosyncConf;
use formats::guest_config::GuestConfig;
use formats::replication::{JOBS, Job};
use ha::eligibility::{HostedGuest, NodeCapabilities};
use host::{Deadline, Node, Progress};
use observe::gather::other_member;
use observe::membership_state::MembershipState;
use observe::presence::KnownAddresses;
use servicing::maintenance::StoppedGuest;
use servicing::outage::replicas::{self, Comparison, Verdict};
use tools::guests::{self, Kind};
use tools::lrm::ManagerStatus;
use tools::{member_ssh, quorumtool, zfs, zfs_transfers};

use choice::{Evidence, Options};

const TOOL_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A replicated guest of the lost node that HA does not recover.
pub(crate) struct Stranded {
    pub(crate) guest: StoppedGuest,
    pub(crate) lost: String,
    pub(crate) options: Options,
    /// Whether the guest's node has its disks, and no other node has newer ones.
    pub(crate) is_intact: bool,
}

/// Returns the node's replicated guests that HA does not recover. If the node is online, its own disks are compared too.
pub(crate) fn stranded_guests(
    node: &Node,
    lost: &str,
    online: &BTreeSet<String>,
) -> anyhow::Result<Vec<Stranded>> {
    let is_online = online.contains(lost);
    let mut capabilities = NodeCapabilities::read(node, BTreeMap::new())?;
    let mut guests = Vec::new();
    for guest in guests_on(node, lost)? {
        let has_job = capabilities.jobs.iter().any(|job| job.vmid == guest.vmid);
        if has_job && ha_role(node, &guest)? != HaRole::Managed {
            guests.push(guest);
        }
    }
    let mut comparisons = replicas::compare(node, lost, !is_online, &guests)?;
    let configs = guests.iter().map(|guest| guests::config(node, lost, guest.kind, guest.vmid));
    let configs = configs.collect::<anyhow::Result<Vec<GuestConfig>>>()?;
    let (mut finder, mut leftovers) = (leftovers::Finder::new(node)?, BTreeMap::new());
    for (StoppedGuest { vmid, .. }, config) in guests.iter().zip(&configs) {
        let Some(comparison) = comparisons.get(vmid) else { continue };
        let members = online.iter().filter(|name| *name != lost && !comparison.copies.contains_key(*name));
        let disks = zfs::replicated_datasets(&capabilities.storages, *vmid, config);
        leftovers.insert(*vmid, finder.find(members, *vmid, &disks));
    }
    let copies =
        comparisons.values().map(|comparison| &comparison.copies).chain(leftovers.values()).flatten();
    let targets: BTreeSet<&String> = copies.filter(|(_, copy)| copy.is_ok()).map(|(name, _)| name).collect();
    let mut transfers = BTreeMap::new();
    for target in targets {
        transfers.insert(target.clone(), zfs_transfers::on_member(node, target)?);
        capabilities.capacities.insert(target.clone(), other_member::capacity_for(node, target, &configs)?);
    }
    let mut stranded = Vec::new();
    for (guest, config) in guests.into_iter().zip(configs) {
        let Some(comparison) = comparisons.remove(&guest.vmid) else { continue };
        let hosted = HostedGuest { vmid: guest.vmid, kind: guest.kind, config: &config, current_node: lost };
        let leftovers = &leftovers[&guest.vmid];
        // The copy of a disabled or deleted job counts too, because the copies themselves are compared.
        let job_to = |target: &String| Job {
            vmid: guest.vmid,
            target: target.clone(),
            is_enabled: true,
            ..Job::default()
        };
        capabilities.jobs = comparison.copies.keys().chain(leftovers.keys()).map(job_to).collect();
        let config_path = config_path(&guest, lost);
        let evidence = Evidence {
            guest: hosted,
            comparison: &comparison,
            leftovers,
            capabilities: &capabilities,
            transfers: &transfers,
            is_node_online: is_online,
            config_changed_at: changed_at(node, &config_path)?,
            jobs_changed_at: changed_at(node, JOBS)?,
            config_path: &config_path,
            now: node.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs(),
        };
        stranded.push(Stranded {
            options: evidence.options(),
            is_intact: is_online && is_intact(&comparison),
            lost: lost.to_owned(),
            guest,
        });
    }
    Ok(stranded)
}

/// Describes what still threatens the disks of the guests that HA has recovered from the lost nodes.
pub(crate) fn threats_to_recovered_guests(
    node: &Node,
    lost_nodes: &[String],
    online: &BTreeSet<String>,
) -> anyhow::Result<Vec<String>> {
    let mut jobs = observe::replicas::jobs(node)?;
    jobs.retain(|job| job.source.iter().chain([&job.target]).any(|name| lost_nodes.contains(name)));
    let mut threats = Vec::new();
    for member in online.iter().filter(|name| !lost_nodes.contains(name)) {
        let guests: Vec<u32> = observe::guests(node, member)?.into_iter().collect();
        if jobs.iter().any(|job| guests.contains(&job.vmid)) {
            threats.extend(
                zfs_transfers::threats_to(node, member, &guests)
                    .unwrap_or_else(|error| vec![format!("{error:#}")]),
            );
        }
    }
    Ok(threats)
}

fn is_intact(comparison: &Comparison) -> bool {
    let Comparison { verdict, jobs, replicas, .. } = comparison;
    *verdict == Verdict::NoneNewer && !replicas.is_empty() && jobs.iter().all(|(_, reason)| reason.is_none())
}

fn changed_at(node: &Node, path: &str) -> anyhow::Result<u64> {
    let metadata = node.files().metadata(path).with_context(|| format!("cannot read {path}"))?;
    Ok(metadata.modified.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs())
}

pub(crate) fn guests_on(node: &Node, name: &str) -> anyhow::Result<Vec<StoppedGuest>> {
    let guests = observe::all_guests(node)?.remove(name).unwrap_or_default();
    Ok(guests
        .iter()
        .map(|guest| StoppedGuest { vmid: guest.vmid, kind: Kind::from_vmlist(&guest.kind) })
        .collect())
}

/// What HA does with a guest whose node is lost.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HaRole {
    None,
    /// HA neither recovers nor starts the guest, and follows its configuration to another node (PVE/HA/Manager.pm,
    /// `next_state_stopped`).
    Disabled,
    Managed,
}

pub(crate) fn ha_role(node: &Node, guest: &StoppedGuest) -> anyhow::Result<HaRole> {
    let sid = guest.kind.sid(guest.vmid);
    let resources = ha::Config::read(node)?.resources;
    let resource = resources.iter().find(|resource| resource.id == guest.vmid.to_string());
    Ok(match resource.map(|resource| resource.state()) {
        None | Some("ignored") => HaRole::None,
        // A resource that was disabled after its node had failed may still be recovered.
        Some("disabled") if matches!(ManagerStatus::read(node)?.state_of(&sid), None | Some("stopped")) => {
            HaRole::Disabled
        }
        Some(_) => HaRole::Managed,
    })
}

/// Waits until the HA manager has noticed that a disabled resource has left the lost node.
pub(crate) fn wait_for_ha(node: &Node, guest: &StoppedGuest, lost: &str) -> anyhow::Result<()> {
    let sid = guest.kind.sid(guest.vmid);
    Deadline::after(node, TOOL_TIMEOUT).wait(node, "HA to notice the move", POLL_INTERVAL, || {
        let manager = ManagerStatus::read(node)?;
        if manager.has_active_master(node) && manager.placed_on(lost).contains(&sid) {
            return Ok(Progress::Pending(format!("{sid} is still placed on {lost}")));
        }
        Ok(Progress::Done(()))
    })
}

/// Fails unless the members that are online are a real majority, so that no other part of the cluster can start guests.
pub(crate) fn ensure_majority(
    node: &Node,
    conf: &CorosyncConf,
    membership: &MembershipState,
) -> anyhow::Result<()> {
    let quorum = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().quorum;
    ensure!(
        membership.is_quorate && !observe::membership_state::is_quorum_forced(conf, &quorum, &[]),
        "the members that are online have no majority: run sddc.pve.recover, which shows the next step"
    );
    Ok(())
}

/// Fails if an offline node could still be running its guests.
pub(crate) fn ensure_powered_off(
    node: &Node,
    conf: &CorosyncConf,
    lost: &str,
    inventory_addresses: &[String],
) -> anyhow::Result<()> {
    let known = KnownAddresses::collect(node, conf, lost, inventory_addresses)?;
    let responding = known.responding(node);
    ensure!(
        responding.is_empty(),
        "a host responds at {}, so {lost} may still be running its guests: power it off\n  if that is a different host, \
         disconnect it meanwhile, or run sddc.pve.remove with pve_ignore_checks=node-answers",
        responding.join(", ")
    );
    known.gap.map_or(Ok(()), |gap| bail!("it is unknown whether {lost} is off, because {gap}"))
}

/// Moves a guest's configuration to another node. Proxmox VE then reverses its replication job.
pub(crate) fn move_config(node: &Node, guest: &StoppedGuest, from: &str, to: &str) -> anyhow::Result<()> {
    let [source, target] = [from, to].map(|name| config_path(guest, name));
    node.files().rename(&source, &target).with_context(|| format!("cannot move {source} to {target}"))
}

fn config_path(guest: &StoppedGuest, owner: &str) -> String {
    format!("/etc/pve/nodes/{owner}/{}/{}.conf", guest.kind.directory(), guest.vmid)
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
