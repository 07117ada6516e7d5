//! `pve_site`: the steps that the `cluster` and `node_prepare` roles run between their calls to the public modules. One
//! step creates the plan. In the other steps, a node carries out its part of the plan and shares the data that the next
//! step needs. The roles define the order of the steps.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod admit;
mod call;
mod check;
mod cleanup;
mod deployment;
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

use ansible_module::{Failure, Invocation, Module, ModuleResult};
use host::Node;

pub use call::{Arguments, Call, Caller};
use spec::{Args, StepName};
pub use spec::{Output, SPEC};
use step::Step;

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &SPEC, run: |node, invocation| run(node, invocation, &mut &*node) };

/// Runs one step on a node. `caller` runs the modules that the step calls.
pub fn run(node: &Node, invocation: &Invocation, caller: &mut dyn Caller) -> ModuleResult<Output> {
    let args: Args = invocation.args()?;
    let mut step = Step::new(&args, invocation, caller);
    let result = match args.step {
        StepName::CheckInventory | StepName::ShowSummary | StepName::WriteLibrary => {
            Err(Failure::new("this step runs on the controller: call it through Ansible"))
        }
        StepName::InspectNode => inspect::inspect_node(node, &mut step),
        StepName::ComputePlan => planner::plan(&mut step),
        StepName::DisarmHa => resume::disarm(&mut step),
        StepName::RecoverOperation => resume::recover(&mut step),
        StepName::ArmHa => resume::arm(&mut step),
        StepName::TestSourcesAndPassword => check::test_sources_and_password(node, &mut step),
        StepName::EvaluateChecks => check::evaluate(&mut step),
        StepName::PrepareNode => prepare::prepare(&mut step),
        StepName::UpdateStaleMember => resume::update_stale_member(&mut step),
        StepName::LockNode => lock::lock_node(node, &mut step),
        StepName::MeasureLinks => probe::measure(&mut step),
        StepName::ReinspectNode => inspect::inspect_again(node, &mut step),
        StepName::RenewLockAndKey => admit::renew(&mut step),
        StepName::AdmitBatch => admit::admit(node, &mut step),
        StepName::RecoverFailedJoin => cleanup::recover_failed_join(&mut step),
        StepName::FinishBatch => cleanup::finish_batch(&mut step),
        StepName::UnlockNode => lock::unlock_node(&mut step),
        StepName::MaintainMember => validate::try_fast_path(&mut step),
        StepName::RepairTrust => validate::repair_trust(&mut step),
        StepName::CompareViews => validate::compare(&mut step),
        StepName::CompareInventory => deployment::compare(node, &mut step),
        StepName::SummariseRun => summary::summarise(&mut step),
    };
    step.finish(result)
}

#[cfg(test)]
mod tests;
