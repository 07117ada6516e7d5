//! After a wave of joins: a node whose join has failed is left in a state that is certain, and the member cleans up. The failure is
//! noted in the plan; the other nodes go on.

use ansible_module::Failure;
use membership::credential::Kind;
use membership::modules::pve_cluster_member;
use membership::modules::pve_cluster_member::spec::NodeArgs;
use membership::modules::pve_join_credential;
use serde::{Deserialize, Serialize};

use super::admit::{self, Admission};
use super::fields::{Fields, read, sharing};
use super::plan::{Part, Plan};
use super::resume;
use super::step::Step;

/// What a node shares whose join has failed.
#[derive(Deserialize, Serialize)]
struct Failed {
    reason: String,
    left: Left,
}

/// What `pve_cluster_join` shows of a node after a failure.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Left {
    /// Its corosync is stopped: a cluster that lost quorum through the admission needs to know.
    stopped: bool,
    /// No journal of the member has this of a join over its API.
    nodes_before: Option<usize>,
}

/// On a node that was not admitted, or whose join has failed. One whose process was killed may have left corosync running.
pub(crate) fn stop(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.part()?;
    let own = step.registered(&part.host)?.and_then(|join| join.reason());
    let reason =
        admission_of(step, part).and_then(|admission| admission.failure.clone()).or(own).unwrap_or_default();
    let left = match resume::settle_join(step, part) {
        // It was finished after all.
        Ok(result) if result.contains_key("operation") => return Ok(result),
        Ok(result) => result,
        // Why the join failed says more.
        Err(unsettled) => unsettled.data,
    };
    Ok(sharing(Failed { reason, left: read(&left)? }))
}

/// On the member: takes nodes that did not join off its list, revokes credentials, and returns the plan for what is left.
pub(crate) fn close(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (planned, wave) = (step.plan()?, admit::wave(step)?);
    let mut plan = planned.clone();
    let (mut lost, mut failed) = (Vec::new(), Vec::new());
    for (part, next) in planned.parts.iter().zip(&mut plan.parts) {
        next.disarms = false;
        let Some(join) = &mut next.join else { continue };
        let Some(stopped) = step.registered(&part.host)? else {
            lost.push(part.node.name.as_str());
            continue;
        };
        if wave.iter().any(|joiner| joiner.host == part.host) {
            join.needs_key = false;
            // Without a share the program did not end properly, and nothing is known of the node.
            let unknown = stopped.reason().map(|reason| Failed { reason, left: Left::default() });
            failed.extend(stopped.shared()?.or(unknown).map(|failed| (part, failed)));
        }
    }
    let is_refused =
        wave.iter().filter_map(|part| admission_of(step, part)).any(|admission| admission.is_refused);
    let undone = withdraw(step, if is_refused { &[] } else { &failed })?;
    for (part, Failed { reason, .. }) in failed {
        let name = &part.node.name;
        plan.give_up(
            name,
            format!("{name} did not join {}: {reason} (undoing the join: {undone})", plan.cluster_name),
        );
    }
    for part in wave {
        revoke(step, part)
            .map_err(|failure| Failure { msg: with_failed_joins(&failure.msg, &plan), ..failure })?;
    }
    if lost.is_empty() {
        return plan.into_fields(step.args.run_id.as_deref());
    }
    // What the other members would find wrong follows from it, and says less.
    let text = format!(
        "{} could not be reached any more while joining {}, which may list the node already: bring it up and run this again to \
         finish the join. If it is gone for good, sddc.pve.remove removes it from the cluster",
        lost.join(", "),
        plan.cluster_name
    );
    Err(Failure::new(with_failed_joins(&text, &plan)))
}

fn admission_of<'a>(step: &Step<'a>, part: &Part) -> Option<&'a Admission> {
    step.args.admissions.as_ref()?.get(&part.host)
}

/// Fails only for a temporary password: without quorum nothing else can be revoked, and it expires by itself.
fn revoke(step: &mut Step<'_>, part: &Part) -> Result<(), Failure> {
    let variables = part.variables()?;
    let id = admission_of(step, part).and_then(|admission| admission.credential.clone());
    // Nothing can end a ticket earlier than Proxmox VE does.
    let Some(kind) = variables.credential().filter(|kind| id.is_some() && *kind != Kind::Ticket) else {
        return Ok(());
    };
    let revoked = step.apply(pve_join_credential::spec::Args {
        cluster_name: step.plan()?.cluster_name.clone(),
        r#type: kind,
        state: pve_join_credential::spec::State::Absent,
        id,
        audit: variables.pve_audit,
        ..step.defaults()?
    });
    match revoked {
        Err(failure) if kind == Kind::TemporaryPassword => return Err(failure),
        Err(failure) => step.say(&failure.msg),
        Ok(_) => {}
    }
    Ok(())
}

/// A failure of the member ends the run without the new plan, so it has to say why nodes did not join.
fn with_failed_joins(text: &str, plan: &Plan) -> String {
    [text].into_iter().chain(plan.parts.iter().filter_map(Part::failure)).collect::<Vec<_>>().join("\n")
}

/// Takes nodes off the member's list, and returns what came of it: a refusal is reported with the failure of the join.
fn withdraw(step: &mut Step<'_>, failed: &[(&Part, Failed)]) -> Result<String, Failure> {
    let has_member = |part: &Part| part.join.as_ref().is_some_and(|join| join.has_member);
    let Some((first, _)) = failed.first().filter(|(part, _)| has_member(part)) else {
        return Ok("not tried".to_owned());
    };
    let asked = |(part, Failed { left, .. }): &(&Part, Failed)| NodeArgs {
        name: part.node.name.clone(),
        proven_stopped: left.stopped,
        nodes_before: left.nodes_before,
        ..NodeArgs::default()
    };
    let args = admit::member(
        step,
        first,
        pve_cluster_member::spec::State::Absent,
        failed.iter().map(asked).collect(),
    )?;
    Ok(match step.ask(pve_cluster_member::spec::Args { only_pending: true, ..args }) {
        Err(failure) => failure.msg,
        Ok(outcome) => {
            let text = outcome.msg.clone();
            step.adopt(outcome);
            text
        }
    })
}
