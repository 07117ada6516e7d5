//! `pve_leave_plan_info`: who does what when nodes leave a cluster. Pure: looks at nothing but its arguments.

mod plan;
pub mod spec;

use ansible_module::{Failure, Module, Outcome};

use spec::Args;

pub(crate) use plan::lifetime;

/// The module.
pub static MODULE: Module = Module { spec: &spec::SPEC, run: |call| run(call.args()?) };

/// What the module does, given arguments that are within their ranges.
pub fn run(args: Args) -> Result<Outcome, Failure> {
    let plan = plan::plan(&args)?;
    let names: Vec<&str> = plan.turns.iter().map(|turn| turn.name.as_str()).collect();
    let outcome =
        Outcome::unchanged(format!("nodes leave in this order: {}", names.join(", "))).with_fields(&plan);
    if args.returns || plan.unreached.is_empty() {
        return Ok(outcome);
    }
    Ok(outcome.warn(format!(
        "root's own key files are not checked on {}, so the removed nodes may still log in there. Once every member is online and in \
         the inventory, run sddc.pve.remove -e pve_remove={} again, without --limit",
        plan.unreached.join(", "),
        names.join(",")
    )))
}

#[cfg(test)]
mod tests;
