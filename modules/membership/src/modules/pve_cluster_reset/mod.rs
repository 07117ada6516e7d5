//! `pve_cluster_reset`: separates this node from its cluster.

mod plan;
pub mod spec;

use ansible_module::{Diff, Module, ModuleResult, Outcome};
use formation::separation;
use host::Node;
use module_support::session::Session;
use module_support::shared_spec::SIDE_EFFECTS;
use operation::Operation;

use crate::leave::{dependents, reset};
use plan::Plan;
pub use plan::REFUSALS;
use spec::{Args, Output};

/// What the separation changes besides corosync.conf and the storages.
const SEPARATION_EFFECTS: &str = "\
    /etc/pve/: loses the other nodes' directories and SSH keys, their HA resources, the HA rules and the join tokens\n\
    /etc/pve/: gets a new CA, new ticket keys and a new pve-ssl.pem; the node keeps its custom certificate\n\
    /etc/pve/cluster-id: gets a new ID, if this version of Proxmox VE has the file\n\
    /etc/corosync/: is emptied, and corosync is stopped\n\
    pve-cluster and the HA services are restarted, and pvedaemon and pveproxy are reloaded\n";

/// Entry point and specification of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, mut args: Args, check_mode: bool) -> ModuleResult<Output> {
    // Check mode may assume that HA will be disarmed first. A real separation must not.
    args.ignore.retain(|id| check_mode || id != "ha-active");
    let cluster = args.confirm.clone();
    let target = |own_name: &str| separation::reset_target(own_name, &cluster);
    let mut session = Session::begin(node, args.timeout, check_mode, reset::Request::KIND, target)?;
    let name = session.facts.node.clone();
    if let Some(text) = session.unfinished.take() {
        let output =
            Output { node: name, members: Some(plan::online_members(&session.facts)), ..Output::default() };
        return Ok(session.outcome(true, text).returning(output));
    }
    session.facts.guests.retain(|guest| !(check_mode && args.moving_guests.contains(&guest.vmid)));
    let context = format!("node {name:?} cannot be reset");
    let others_stay = args.scope == spec::Scope::Leaving;
    let dependents = if session.facts.pmxcfs.mounted {
        dependents::find(node, &session.facts, others_stay).map_err(|error| session.failure(error))?
    } else {
        // The plan refuses a node without pmxcfs, and reports the remedy.
        dependents::Dependents::default()
    };
    let plan = plan::plan(&session.facts, &dependents, &args)
        .map_err(|problems| session.refusal(&context, &problems))?;
    // Once the cluster configuration is removed, only the journal of a failed reset still lists the other nodes.
    let failed_request = match session.facts.cluster {
        Some(_) => None,
        None => {
            session.inspect("check for a failed reset", |node| reset::failed_request(node, &target(&name)))?
        }
    };
    let planned_request = match plan {
        Plan::Reset(request) => Some(request),
        Plan::Unchanged => None,
    };
    let Some(request) = failed_request.or(planned_request) else {
        let msg = format!("node {name:?} is not in a cluster and has no leftovers from one");
        let output =
            Output { node: name, fingerprint: session.facts.fingerprint.clone(), ..Output::default() };
        return Ok(session.outcome(session.attached.is_some(), msg).returning(output));
    };
    session.warnings.extend(plan::warnings(&dependents, &args));
    let unknown_files = reset::unknown_files_warning(node).map_err(|error| session.failure(error))?;
    session.warnings.extend(unknown_files);
    let before = session.facts.cluster.as_ref().map_or(String::new(), |cluster| cluster.text.clone());
    let mut diffs = vec![Diff::text("/etc/pve/corosync.conf", before, "")];
    let storage_edit = reset::shared_storages::plan_edit(node, &request.storages);
    if let Some((before, after)) = storage_edit.map_err(|error| session.failure(error))? {
        diffs.push(Diff::text(&format!("storage.cfg of {name}"), before, after));
    }
    if request.drops_replication && node.exists(formats::replication::JOBS) {
        let jobs = session
            .inspect("read the replication jobs", |node| node.read_bytes(formats::replication::JOBS))?;
        let jobs = formats::encoding::decode(&jobs.unwrap_or_default());
        diffs.push(Diff::text(&format!("replication.cfg of {name}"), jobs, ""));
    }
    diffs.push(Diff::text(SIDE_EFFECTS, "", SEPARATION_EFFECTS));
    if check_mode {
        let msg = format!("node {name:?} would leave cluster {cluster:?}");
        let members = Some(plan::online_members(&session.facts));
        let output = Output { node: name, cluster: Some(cluster), members, ..Output::default() };
        return Ok(Outcome { diff: diffs, ..session.outcome(true, msg) }.returning(output));
    }
    let result = session.perform(request)?;
    let output = Output {
        node: result.node,
        cluster: Some(result.cluster),
        members: None,
        copy: Some(result.copy),
        fingerprint: Some(result.fingerprint),
    };
    let msg = format!("node {name:?} left cluster {cluster:?} and can join again");
    Ok(Outcome { diff: diffs, ..session.outcome(true, msg) }.returning(output))
}

#[cfg(test)]
mod tests;
