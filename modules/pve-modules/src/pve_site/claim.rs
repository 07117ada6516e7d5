//! The claim on the nodes. Another controller that forms the same cluster at the same moment would find no cluster either, and make
//! one of its own: only the one that has claimed all nodes goes on.

use ansible_module::Failure;
use pve::Node;
use serde_json::json;

use super::password::{self, Trial};
use super::plan::{Job, Part, standing};
use super::probe;
use super::step::{Fields, Step};

/// Claims this node, and begins the probe of the links unless another controller has changed the node meanwhile.
pub(super) fn claim(node: &Node, step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.part()?;
    // Only where the member's API could not be reached before the nodes were prepared.
    if let Trial::Refused(reason) = password::try_it(node, step)? {
        return Err(Failure::new(reason));
    }
    step.ask(part, Job::Claim, json!({}))?;
    step.say("claimed for this run");
    let facts = step.facts()?;
    let measured = probe::listen(step, standing(&facts) != part.standing)?;
    Ok(step.sharing(measured))
}

/// A claim is short, so that the next run need not wait long for a controller that has died. Where this was late, another controller
/// may have the node by now: then this one can't create a cluster, and their joins go side by side.
pub(super) fn renew(step: &mut Step<'_>, part: &Part) {
    if let Err(failure) = step.ask(part, Job::Claim, json!({})) {
        step.say(&failure.msg);
    }
}
