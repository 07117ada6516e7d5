//! `pve_site`: the steps of the roles `cluster` and `node_prepare`. One of them makes the plan; in the others a node does its part of
//! it by calling modules, and shares what the next step needs. The order of the steps is the roles'.

mod check;
mod claim;
mod join;
mod look;
mod password;
mod plan;
mod prepare;
mod probe;
mod spec;
mod step;
mod summary;
mod validate;

use ansible_module::{Failure, Invocation, Module, Outcome};
use pve::Node;
use serde_json::json;

use plan::Job;
pub use spec::SPEC;
use spec::{Args, Name};
use step::{Caller, Fields, Step};

/// The module.
pub static MODULE: Module = Module {
    spec: &SPEC,
    run: |call| run(&Node::real(), call, &mut |module, args, is_check| call.call(module, args, is_check)),
};

/// Runs a step on a node; the caller runs the modules that it calls.
pub fn run(node: &Node, call: &Invocation, caller: &mut Caller<'_>) -> Result<Outcome, Failure> {
    let args: Args = call.args()?;
    let mut step = Step::new(&args, call.check_mode, caller);
    let ended = match args.step {
        Name::Begin => {
            Err(Failure::new("the step \"begin\" runs on the controller: call it through Ansible"))
        }
        Name::Look => look::look(node, &mut step),
        Name::Plan => plan::plan(&mut step),
        Name::Disarm => single(&mut step, &[Job::Disarm]),
        Name::Settle => single(&mut step, &[Job::SettleCreation, Job::SettleJoin]),
        Name::Arm => single(&mut step, &[Job::Arm]),
        Name::Check => check::check(node, &mut step),
        Name::Judge => check::judge(&mut step),
        Name::Prepare => prepare::prepare(&mut step),
        Name::Return => prepare::bring_back(&mut step),
        Name::Claim => claim::claim(node, &mut step),
        Name::Measure => probe::measure(&mut step),
        Name::Recheck => look::look_again(node, &mut step),
        Name::Create => single(&mut step, &[Job::Create]),
        Name::Admit => join::admit(&mut step),
        Name::Join => join::join(&mut step),
        Name::Close => join::close(&mut step),
        Name::Release => join::release(&mut step),
        Name::Keep => validate::keep(&mut step),
        Name::Trust => validate::trust(&mut step),
        Name::Validate => validate::validate(&mut step),
        Name::Compare => validate::compare(&mut step),
        Name::Summarise => summary::summarise(&mut step),
    };
    step.end(ended)
}

/// A step that is one call, with the arguments that the plan has.
fn single(step: &mut Step<'_>, jobs: &[Job]) -> Result<Fields, Failure> {
    let part = step.part()?;
    let mut fields = Fields::new();
    for job in jobs {
        fields.extend(step.apply(part, *job, json!({}))?.unwrap_or_default());
    }
    Ok(fields)
}

#[cfg(test)]
mod tests;
