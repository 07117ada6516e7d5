//! `pve_site`: the steps that the `cluster` and `node_prepare` roles run between their calls to the public modules. One
//! step creates the plan. In the other steps, a node carries out its part of the plan and shares the data that the next
//! step needs. The roles define the order of the steps.

mod admit;
mod call;
mod check;
mod close;
mod fields;
mod inspect;
mod lock;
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
use spec::{Args, StepName};
use step::Step;

/// The module's specification and entry point.
pub static MODULE: Module = Module {
    spec: &SPEC,
    run: |invocation| {
        let node = Node::real();
        run(&node, invocation, &mut &node)
    },
};

/// Runs one step on a node. `caller` runs the modules that the step calls.
pub fn run(node: &Node, invocation: &Invocation, caller: &mut dyn Caller) -> Result<Outcome, Failure> {
    let args: Args = invocation.args()?;
    let mut step = Step::new(&args, invocation, caller);
    let result = match args.step {
        StepName::Begin => {
            Err(Failure::new("the step \"begin\" runs on the controller: call it through Ansible"))
        }
        StepName::Look => inspect::inspect_node(node, &mut step),
        StepName::Plan => planner::plan(&mut step),
        StepName::Disarm => resume::disarm(&mut step),
        StepName::Settle => resume::recover(&mut step),
        StepName::Arm => resume::arm(&mut step),
        StepName::Try => check::test_sources_and_password(node, &mut step),
        StepName::Judge => check::evaluate(&mut step),
        StepName::Prepare => prepare::prepare(&mut step),
        StepName::Return => resume::update_stale_member(&mut step),
        StepName::Claim => lock::lock_node(node, &mut step),
        StepName::Measure => probe::measure(&mut step),
        StepName::Recheck => inspect::inspect_again(node, &mut step),
        StepName::Renew => admit::renew(&mut step),
        StepName::Admit => admit::admit(&mut step),
        StepName::Stop => close::stop(&mut step),
        StepName::Close => close::close(&mut step),
        StepName::Release => lock::release(&mut step),
        StepName::Keep => validate::try_fast_path(&mut step),
        StepName::Trust => validate::repair_trust(&mut step),
        StepName::Compare => validate::compare(&mut step),
        StepName::Summarise => summary::summarise(&mut step),
    };
    step.finish(result)
}

#[cfg(test)]
mod tests;
