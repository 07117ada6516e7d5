//! `pve_upgrade_plan_info`: reports everything that prevents a major upgrade or, if nothing does, the order of the
//! upgrade. Uses only its arguments.

mod plan;
pub mod spec;

use ansible_module::{Failure, Module, ModuleResult, Outcome};

use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<host::Node, Output> =
    Module { spec: &spec::SPEC, run: |_, call| run(call.args()?) };

/// Runs the module with validated arguments.
pub fn run(args: Args) -> ModuleResult<Output> {
    let plan = plan::plan(&args)?;
    let warnings = plan.warnings.clone();
    if !plan.refusals.is_empty() {
        let text =
            format!("the upgrade cannot proceed, and nothing was changed:\n{}", plan.refusals.join("\n"));
        let output = Output { plan: None, refusals: Some(plan.refusals) };
        return Err(Failure { warnings, ..Failure::new(text) }.returning(output));
    }
    let msg = match plan.order.as_slice() {
        [] if !plan.ceph.is_empty() => "only Ceph will be upgraded".to_owned(),
        [] => "no node needs to be upgraded".to_owned(),
        order => format!("the nodes will be upgraded in this order: {}", order.join(", ")),
    };
    Ok(Outcome { warnings, ..Outcome::unchanged(msg) }.returning(Output { plan: Some(plan), refusals: None }))
}
