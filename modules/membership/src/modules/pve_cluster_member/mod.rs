//! `pve_cluster_member`: admits nodes on a member, and takes nodes off the list.

mod absent;
mod plan;
pub mod spec;

use ansible_module::{Diff, Failure, Module, Outcome};
use host::Node;
use module_support::session::Session;
use operation::Operation;
use serde_json::{Map, Value};

use crate::admission::{self, Request};
use crate::credential::seal;
use spec::{Args, State};

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    for key in args.nodes.iter().filter_map(|asked| asked.public_key.as_ref()) {
        seal::parse_public_key(key)?;
    }
    match args.state {
        State::Present | State::Prepared => admit(node, is_check, &args),
        State::Absent => absent::remove(node, is_check, &args),
    }
}

fn admit(node: &Node, is_check: bool, args: &Args) -> Result<Outcome, Failure> {
    let nodes = args.nodes.iter().map(spec::Asked::newcomer).collect();
    let for_pvecm = args.state == State::Prepared;
    let request = Request { cluster_name: args.cluster_name.clone(), nodes, asked_by: None, for_pvecm };
    let target = request.target();
    let mut session = Session::begin(node, args.timeout, is_check, Request::KIND, |_| target)?;
    session.audit = args.audit;
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    let cluster = &args.cluster_name;
    session.describe_attempt(cluster, None, request.names());
    let what =
        format!("member {:?} can't admit {} to {cluster:?}", session.facts.node, request.names().join(", "));
    let plan = plan::plan(&session.facts, args).map_err(|faults| session.refusal(&what, &faults))?;
    let decision = plan.decision;
    if for_pvecm && decision.outgrown.is_empty() {
        return Ok(session.outcome(false, format!("corosync.conf of {cluster:?} fits more nodes as it is")));
    }
    let is_needed = !decision.admit.is_empty();
    if is_check {
        let msg = sentence(&decision, cluster, ["would be admitted", "would be removed from"], for_pvecm);
        let outcome = session.outcome(is_needed, msg);
        let outcome = if is_needed { outcome.diff(conf_diff(plan.before, plan.after)) } else { outcome };
        return Ok(with_decision(outcome, &decision, Map::new()));
    }
    if is_needed {
        session.perform(request)?;
    }
    let mut material = Map::new();
    let admitted = decision.admit.iter().map(|newcomer| &newcomer.name);
    let joiners = Vec::from_iter(admitted.chain(&decision.pending).cloned());
    // A node that is online may have been cut off in its join, and must then begin it again: who has a key gets material.
    for (asked, key) in args.nodes.iter().filter_map(|asked| Some((asked, asked.public_key.as_deref()?))) {
        let sealed = session.inspect("seal join material", |node| {
            admission::sealed_material_among(node, &asked.name, key, &joiners)
        })?;
        material.insert(asked.name.clone(), Value::String(sealed));
    }
    let after = observe::shared_conf(node)?;
    let version = after.as_ref().and_then(formats::corosync_conf::CorosyncConf::config_version);
    let changed = is_needed || session.attached.is_some();
    let mut outcome =
        session.outcome(changed, sentence(&decision, cluster, ["admitted", "taken out of"], for_pvecm));
    if is_needed {
        let after = after.map(|conf| conf.render()).unwrap_or_default();
        outcome = outcome.diff(conf_diff(plan.before, after));
    }
    Ok(with_decision(outcome, &decision, material).with("config_version", version))
}

fn conf_diff(before: String, after: String) -> Diff {
    Diff::text("/etc/pve/corosync.conf", before, after)
}

fn with_decision(outcome: Outcome, decision: &admission::Decision, material: Map<String, Value>) -> Outcome {
    let admitted: Vec<&String> = decision.admit.iter().map(|newcomer| &newcomer.name).collect();
    outcome
        .with("admitted", admitted)
        .with("pending", &decision.pending)
        .with("online", &decision.online)
        .with("absent", &decision.absent)
        .with("join_material", material)
}

/// `verbs`: of the nodes, and of the options that go for them.
fn sentence(decision: &admission::Decision, cluster: &str, verbs: [&str; 2], for_pvecm: bool) -> String {
    let admitted = decision.admit.iter().map(|newcomer| newcomer.name.as_str()).filter(|_| !for_pvecm);
    let admitted: Vec<&str> = admitted.collect();
    let absent = match decision.absent.as_slice() {
        [] => String::new(),
        absent => {
            absent.join(", ")
                + " not online: sddc.pve.site gives them the new corosync.conf when they are back"
        }
    };
    let parts = [
        (decision.outgrown.join(", "), format!(" {} corosync.conf", verbs[1])),
        (admitted.join(", "), format!(" {}", verbs[0])),
        (decision.pending.join(", "), " listed already, not online yet".to_owned()),
        (decision.online.join(", "), " online already".to_owned()),
        (absent, String::new()),
    ];
    let parts = parts.into_iter().filter(|(names, _)| !names.is_empty()).map(|(names, what)| names + &what);
    format!("cluster {cluster:?}: {}", parts.collect::<Vec<_>>().join("; "))
}

#[cfg(test)]
mod tests;
