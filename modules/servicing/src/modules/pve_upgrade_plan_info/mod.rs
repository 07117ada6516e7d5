//! `pve_upgrade_plan_info`: all that prevents a major upgrade, or its order. Pure: looks at nothing but its arguments.

mod plan;
pub mod spec;

use ansible_module::{Failure, Module, Outcome};

use spec::Args;

/// The module.
pub static MODULE: Module = Module { spec: &spec::SPEC, run: |call| run(call.args()?) };

/// What the module does, given arguments that are within their ranges.
pub fn run(args: Args) -> Result<Outcome, Failure> {
    let plan = plan::plan(&args)?;
    if !plan.refusals.is_empty() {
        let text =
            format!("the upgrade does not go on, and nothing was changed:\n{}", plan.refusals.join("\n"));
        return Err(plan
            .warnings
            .iter()
            .fold(Failure::new(text), Failure::warn)
            .with("refusals", &plan.refusals));
    }
    let msg = match plan.order.as_slice() {
        [] if !plan.ceph.is_empty() => "only Ceph is upgraded".to_owned(),
        [] => "no node has to be upgraded".to_owned(),
        order => format!("nodes are upgraded in this order: {}", order.join(", ")),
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
