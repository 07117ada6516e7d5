//! The claim on the nodes. Another controller that forms the same cluster at the same moment would find no cluster either, and make
//! one of its own: only the one that has claimed all nodes goes on.

use ansible_module::Failure;
use host::Node;
use membership::modules::pve_cluster_create::spec::{Args, State};

use super::fields::Fields;
use super::password::{self, Trial};
use super::plan::{Part, Standing};
use super::step::Step;
use super::{probe, resume};

/// Claims this node, and begins the probe of the links unless another controller has changed the node meanwhile.
pub(crate) fn claim(node: &Node, step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.part()?;
    // Only where the member's API could not be reached before the nodes were prepared.
    if let Trial::Refused(reason) = password::try_it(node, step)? {
        return Err(Failure::new(reason));
    }
    take(step, part)?;
    step.say("claimed for this run");
    let is_outdated = Standing::of(&step.facts()) != part.standing;
    let measured = probe::listen(step, is_outdated)?;
    Ok(step.sharing(measured))
}

pub(crate) fn take(step: &mut Step<'_>, part: &Part) -> Result<(), Failure> {
    set(step, part, State::Locked)
}

/// A claim is short, so that the next run need not wait long for a controller that has died. Where this was late, another controller
/// may have the node by now: then this one can't create a cluster, and their joins go side by side.
pub(crate) fn renew(step: &mut Step<'_>, part: &Part) {
    if let Err(failure) = take(step, part) {
        step.say(&failure.msg);
    }
}

/// Ends the formation on this node, however it went. A node that did not join fails here.
pub(crate) fn release(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.part()?;
    // Each is tried, whatever comes of the others.
    let stopped = probe::stop_listening(step);
    let armed = resume::arm(step);
    let released = set(step, part, State::Unlocked);
    if let Some(failure) = part.failure() {
        return Err(Failure::new(failure));
    }
    armed.and(stopped).and(released).map(|()| Fields::new())
}

fn set(step: &mut Step<'_>, part: &Part, state: State) -> Result<(), Failure> {
    if step.is_check {
        return Ok(());
    }
    let plan = step.plan()?;
    let args = Args {
        cluster_name: plan.cluster_name.clone(),
        state,
        claim: step.args.run_id.clone(),
        // It is renewed before every wave.
        lifetime: 60 + 2 * plan.hosts.len() as u64,
        audit: part.variables()?.pve_audit,
        ..step.defaults()?
    };
    step.ask(args).map(drop)
}
