//! The claim on the nodes. Another controller that forms the same cluster at the same moment would find no cluster either, and make
//! one of its own: only the one that has claimed all nodes goes on.

use ansible_module::Failure;
use serde_json::json;

use super::plan::{Job, Part, standing};
use super::probe;
use super::step::{Fields, Step, sharing};

/// Claims this node, and begins the probe of the links unless another controller has changed the node meanwhile.
pub(super) fn claim(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.part()?;
    step.ask(part, Job::Claim, json!({}))?;
    step.say("claimed for this run");
    let facts = step.facts()?;
    Ok(sharing(probe::listen(step, standing(&facts) != part.standing)?))
}

/// A claim is short, so that the next run need not wait long for a controller that has died. Where this was late, another controller
/// may have the node by now: then this one can't create a cluster, and their joins go side by side.
pub(super) fn renew(step: &mut Step<'_>, part: &Part) {
    if let Err(failure) = step.ask(part, Job::Claim, json!({})) {
        step.say(&failure.msg);
    }
}
