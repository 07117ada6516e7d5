//! `pve_update_plan_info`: which nodes a rolling update takes out of service, in which order. Pure: looks at nothing but its arguments.

mod plan;
pub mod spec;

use ansible_module::{Failure, Module, Outcome};

use spec::Args;

/// The module.
pub static MODULE: Module = Module { spec: &spec::SPEC, run: |call| run(call.args()?) };

/// What the module does, given arguments that are within their ranges.
pub fn run(args: Args) -> Result<Outcome, Failure> {
    let plan = plan::plan(&args)?;
    let msg = match plan.order.as_slice() {
        [] => "no node has to be updated".to_owned(),
        order => format!("nodes are updated in this order: {}", order.join(", ")),
    };
    Ok(Outcome::new(false, msg)
        .with("order", plan.order)
        .with("ignore", plan.ignore)
        .with("may_reboot", plan.may_reboot)
        .with("report", plan.report))
}
