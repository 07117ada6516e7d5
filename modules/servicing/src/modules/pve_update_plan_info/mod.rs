//! `pve_update_plan_info`: decides which nodes a rolling update takes out of service, and in which order. Uses only its
//! arguments.

mod plan;
pub mod spec;

use ansible_module::{Failure, Module, Outcome};

use spec::Args;

/// Entry point and specification of the module.
pub static MODULE: Module<host::Node> = Module { spec: &spec::SPEC, run: |_, call| run(call.args()?) };

/// Runs the module with validated arguments.
pub fn run(args: Args) -> Result<Outcome, Failure> {
    let plan = plan::plan(&args)?;
    let msg = match plan.order.as_slice() {
        [] => "no node needs to be updated".to_owned(),
        order => format!("nodes will be updated in this order: {}", order.join(", ")),
    };
    Ok(Outcome::new(false, msg)
        .with("order", plan.order)
        .with("ignore", plan.ignore)
        .with("may_reboot", plan.may_reboot)
        .with("report", plan.report))
}
