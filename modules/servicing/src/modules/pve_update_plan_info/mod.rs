//! `pve_update_plan_info`: decides which nodes a rolling update takes out of service, and in which order. Uses only its
//! arguments.

mod plan;
pub mod spec;

use ansible_module::{Module, ModuleResult, Outcome};

use spec::{Args, Output};

/// Entry point and specification of the module.
pub static MODULE: Module<host::Node, Output> =
    Module { spec: &spec::SPEC, run: |_, call| run(call.args()?) };

/// Runs the module with validated arguments.
pub fn run(args: Args) -> ModuleResult<Output> {
    let plan = plan::plan(&args)?;
    let msg = match plan.order.as_slice() {
        [] => "no node needs to be updated".to_owned(),
        order => format!("nodes will be updated in this order: {}", order.join(", ")),
    };
    Ok(Outcome::unchanged(msg).returning(plan))
}
