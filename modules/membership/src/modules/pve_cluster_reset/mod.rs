//! `pve_cluster_reset`: separates this node from its cluster.

mod plan;
pub mod spec;

use ansible_module::{Diff, Failure, Module, Outcome};
use host::Node;
use module_support::session::Session;
use module_support::shared_spec::SIDE_EFFECTS;
use operation::Operation;
use serde_json::{Value, json};

use crate::dependents;
use crate::leave::reset;
use plan::Plan;
pub use plan::REFUSALS;
use spec::Args;

/// What the separation changes besides corosync.conf and the storages.
const SEPARATION_EFFECTS: &str = "\
    /etc/pve/: loses the other nodes' directories and SSH keys, their HA resources, the HA rules and the join tokens\n\
    /etc/pve/: gets a new CA, new ticket keys and a new pve-ssl.pem; the node keeps its custom certificate\n\
    /etc/corosync/: is emptied, and corosync is stopped\n\
    pve-cluster and the HA services are restarted, and pvedaemon and pveproxy are reloaded\n";

/// Entry point and specification of the module.
pub static MODULE: Module<Node> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, mut args: Args, check_mode: bool) -> Result<Outcome, Failure> {
    // Check mode may assume that HA will be disarmed first. A real separation must not.
    args.ignore.retain(|id| check_mode || id != "ha-active");
    let cluster = args.confirm.clone();
    let target = |own_name: &str| reset::target(own_name, &cluster);
    let mut session = Session::begin(node, args.timeout, check_mode, reset::Request::KIND, target)?;
    let name = session.facts.node.clone();
    if let Some(text) = session.unfinished.take() {
        let result_fields = json!({ "node": name, "members": plan::online_members(&session.facts) });
        return Ok(with_result(session.outcome(true, text), &result_fields));
    }
    let context = format!("node {name:?} cannot be reset");
    let others_stay = args.scope == spec::Scope::Leaving;
    let dependents = match session.facts.pmxcfs.mounted {
        true => {
            dependents::find(node, &session.facts, others_stay).map_err(|error| session.failure(error))?
        }
        // The plan refuses a node without pmxcfs, and reports the remedy.
        false => dependents::Dependents::default(),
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
        let result_fields = json!({ "node": name, "fingerprint": session.facts.fingerprint });
        let msg = format!("node {name:?} is not in a cluster and has no leftovers from one");
        return Ok(with_result(session.outcome(session.attached.is_some(), msg), &result_fields));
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
    diffs.push(Diff::text(SIDE_EFFECTS, "", SEPARATION_EFFECTS));
    if check_mode {
        let msg = format!("node {name:?} would leave cluster {cluster:?}");
        let result_fields =
            json!({ "node": name, "cluster": cluster, "members": plan::online_members(&session.facts) });
        return Ok(with_result(with_diffs(session.outcome(true, msg), diffs), &result_fields));
    }
    let result = session.perform(request)?;
    let msg = format!("node {name:?} left cluster {cluster:?} and can join again");
    Ok(with_result(with_diffs(session.outcome(true, msg), diffs), &result))
}

fn with_diffs(outcome: Outcome, diffs: Vec<Diff>) -> Outcome {
    diffs.into_iter().fold(outcome, Outcome::diff)
}

fn with_result(outcome: Outcome, result: &Value) -> Outcome {
    let keys = ["node", "cluster", "members", "copy", "fingerprint"];
    keys.into_iter()
        .filter(|key| !result[*key].is_null())
        .fold(outcome, |outcome, key| outcome.with(key, &result[key]))
}

#[cfg(test)]
mod tests;
