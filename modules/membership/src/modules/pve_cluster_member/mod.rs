//! `pve_cluster_member`: runs on a member to admit nodes to the cluster or remove them from it.

mod absent;
mod plan;
pub mod spec;

use ansible_module::{Diff, Module, ModuleResult};
use formation::admission::{self, Request};
use formation::credential::seal;
use formation::preflight::newer_release;
use host::Node;
use module_support::session::Session;
use operation::Operation;
use serde_json::{Map, Value};

use spec::{Admission, Args, Output, State};

/// Entry point and specification of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    for key in args.nodes.iter().filter_map(|requested| requested.public_key.as_ref()) {
        seal::parse_public_key(key)?;
    }
    match args.state {
        State::Present | State::Prepared => admit(node, check_mode, &args),
        State::Absent => absent::remove(node, check_mode, &args),
    }
}

fn admit(node: &Node, check_mode: bool, args: &Args) -> ModuleResult<Output> {
    let nodes = args.nodes.iter().map(spec::NodeArgs::to_new_node).collect();
    let for_pvecm = args.state == State::Prepared;
    let mut request =
        Request { cluster_name: args.cluster_name.clone(), nodes, requester_key: None, for_pvecm };
    let target = request.target();
    let mut session = Session::begin(node, args.timeout, check_mode, Request::KIND, |_| target)?;
    session.audit = args.audit;
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    let cluster = &args.cluster_name;
    session.describe_attempt(cluster, None, request.names());
    let context =
        format!("member {:?} cannot admit {} to {cluster:?}", session.facts.node, request.names().join(", "));
    let plan = plan::plan(&session.facts, args).map_err(|problems| session.refusal(&context, &problems))?;
    let decision = plan.decision;
    request.nodes = plan.nodes;
    session.warnings.extend(plan.warnings);
    if for_pvecm && decision.incompatible_options.is_empty() {
        return Ok(session
            .outcome(false, format!("corosync.conf of {cluster:?} is already suitable for more nodes")));
    }
    let needs_admission = !decision.to_admit.is_empty();
    if let Some(problem) =
        newer_release::join_problem(&session.facts).filter(|_| needs_admission && !for_pvecm)
    {
        return Err(session.refusal(&context, &[problem]));
    }
    // Otherwise the operation does this, once it has the lock.
    if needs_admission && check_mode {
        session.inspect("check that corosync.conf can be changed", |node| {
            formation::conf_change::conf_guard::ensure_none(&formation::conf_change::conf_guard::query(
                node,
                &[],
            )?)
        })?;
    }
    if needs_admission || !decision.pending.is_empty() {
        observe::node_certificate::ensure_ca_usable(node)
            .map_err(|error| session.refusal(&context, &[format!("{error:#}")]))?;
    }
    if check_mode {
        let msg = summary(&decision, cluster, ["would be admitted", "would be removed from"], for_pvecm);
        let outcome = session.outcome(needs_admission, msg);
        let outcome =
            if needs_admission { outcome.diff(conf_diff(plan.before, plan.after)) } else { outcome };
        return Ok(outcome.returning(output(decision, Map::new())));
    }
    if needs_admission {
        session.perform(request)?;
    }
    let mut join_data = Map::new();
    let admitted = decision.to_admit.iter().map(|new_node| &new_node.name);
    let joining_nodes: Vec<_> = admitted.chain(&decision.pending).cloned().collect();
    // Every node with a public key gets join data, even if it is online. Its join may have been interrupted, in which
    // case it must start over.
    for (requested, key) in
        args.nodes.iter().filter_map(|requested| Some((requested, requested.public_key.as_deref()?)))
    {
        let encrypted = session.inspect("encrypt the join data", |node| {
            admission::encrypted_join_data_in_batch(node, &requested.name, key, &joining_nodes)
        })?;
        join_data.insert(requested.name.clone(), Value::String(encrypted));
    }
    let after = observe::shared_conf(node)?;
    let version = after.as_ref().and_then(formats::corosync_conf::CorosyncConf::config_version);
    let changed = needs_admission || session.attached.is_some();
    let mut outcome =
        session.outcome(changed, summary(&decision, cluster, ["admitted", "removed from"], for_pvecm));
    if needs_admission {
        let after = after.map(|conf| conf.render()).unwrap_or_default();
        outcome = outcome.diff(conf_diff(plan.before, after));
    }
    Ok(outcome.returning(Output { config_version: Some(version), ..output(decision, join_data) }))
}

fn conf_diff(before: String, after: String) -> Diff {
    Diff::text("/etc/pve/corosync.conf", before, after)
}

fn output(decision: admission::Decision, join_data: Map<String, Value>) -> Output {
    let admission = Admission {
        join_material: join_data.clone(),
        join_data,
        admitted: decision.to_admit.into_iter().map(|new_node| new_node.name).collect(),
        pending: decision.pending,
        online: decision.online,
        absent: decision.offline_members.clone(),
        offline: decision.offline_members,
    };
    Output { admission: Some(admission), ..Output::default() }
}

/// Summarises a decision. `verbs` holds the verb for the admitted nodes, and the verb for the removed quorum options.
fn summary(decision: &admission::Decision, cluster: &str, verbs: [&str; 2], for_pvecm: bool) -> String {
    let admitted = decision.to_admit.iter().map(|new_node| new_node.name.as_str()).filter(|_| !for_pvecm);
    let admitted: Vec<&str> = admitted.collect();
    let offline = match decision.offline_members.as_slice() {
        [] => String::new(),
        offline => {
            offline.join(", ")
                + " not online: sddc.pve.site delivers the new corosync.conf once they are back online"
        }
    };
    let parts = [
        (decision.incompatible_options.join(", "), format!(" {} corosync.conf", verbs[1])),
        (admitted.join(", "), format!(" {}", verbs[0])),
        (decision.pending.join(", "), " already admitted, but not online yet".to_owned()),
        (decision.online.join(", "), " already online".to_owned()),
        (offline, String::new()),
    ];
    let parts =
        parts.into_iter().filter(|(names, _)| !names.is_empty()).map(|(names, status)| names + &status);
    format!("cluster {cluster:?}: {}", parts.collect::<Vec<_>>().join("; "))
}

#[cfg(test)]
mod tests;
