//! `pve_upgrade_plan_info`: reports everything that prevents a major upgrade or, if nothing does, the order of the
//! upgrade. Uses only its arguments.

mod plan;
pub mod spec;

use ansible_module::{Failure, Module, Outcome};

use spec::Args;

/// The module's specification and entry point.
pub static MODULE: Module<host::Node> = Module { spec: &spec::SPEC, run: |_, call| run(call.args()?) };

/// Runs the module with validated arguments.
pub fn run(args: Args) -> Result<Outcome, Failure> {
    let plan = plan::plan(&args)?;
    if !plan.refusals.is_empty() {
        let text =
            format!("the upgrade cannot proceed, and nothing was changed:\n{}", plan.refusals.join("\n"));
        return Err(plan
            .warnings
            .iter()
            .fold(Failure::new(text), Failure::warn)
            .with("refusals", &plan.refusals));
    }
    let msg = match plan.order.as_slice() {
        [] if !plan.ceph.is_empty() => "only Ceph will be upgraded".to_owned(),
        [] => "no node needs to be upgraded".to_owned(),
        order => format!("the nodes will be upgraded in this order: {}", order.join(", ")),
    };
    Ok(plan
        .warnings
        .iter()
        .fold(Outcome::unchanged(msg), Outcome::warn)
        .with("order", plan.order)
        .with("ceph", plan.ceph)
        .with("is_last", plan.is_last)
        .with("report", plan.report))
}
