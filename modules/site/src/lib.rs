//! `pve_site`: what the roles `cluster` and `node_prepare` do between their tasks of the public modules. One step makes the plan; in
//! the others a node does its part of it, and shares what the next step needs. The order of the steps is the roles'.

mod admit;
mod call;
mod check;
mod claim;
mod close;
mod fields;
mod look;
mod password;
mod plan;
mod planner;
mod prepare;
mod probe;
mod resume;
mod spec;
mod step;
mod summary;
mod validate;

use ansible_module::{Failure, Invocation, Module, Outcome};
use host::Node;

pub use call::{Call, Caller};
pub use spec::SPEC;
use spec::{Args, Name};
use step::Step;

/// The module.
pub static MODULE: Module = Module {
    spec: &SPEC,
    run: |invocation| {
        let node = Node::real();
        run(&node, invocation, &mut &node)
    },
};

/// Runs a step on a node; the caller runs the modules that it calls.
pub fn run(node: &Node, invocation: &Invocation, caller: &mut dyn Caller) -> Result<Outcome, Failure> {
    let args: Args = invocation.args()?;
    let mut step = Step::new(&args, invocation, caller);
    let ended = match args.step {
        Name::Begin => {
            Err(Failure::new("the step \"begin\" runs on the controller: call it through Ansible"))
        }
        Name::Look => look::look(node, &mut step),
        Name::Plan => planner::plan(&mut step),
        Name::Disarm => resume::disarm(&mut step),
        Name::Settle => resume::settle(&mut step),
        Name::Arm => resume::arm(&mut step),
        Name::Try => check::try_first(node, &mut step),
        Name::Judge => check::judge(&mut step),
        Name::Prepare => prepare::prepare(&mut step),
        Name::Return => resume::bring_back(&mut step),
        Name::Claim => claim::claim(node, &mut step),
        Name::Measure => probe::measure(&mut step),
        Name::Recheck => look::look_again(node, &mut step),
        Name::Renew => admit::stay_ready(&mut step),
        Name::Admit => admit::admit(&mut step),
        Name::Stop => close::stop(&mut step),
        Name::Close => close::close(&mut step),
        Name::Release => claim::release(&mut step),
        Name::Keep => validate::keep(&mut step),
        Name::Trust => validate::trust(&mut step),
        Name::Compare => validate::compare(&mut step),
        Name::Summarise => summary::summarise(&mut step),
    };
    step.end(ended)
}

#[cfg(test)]
mod tests;
