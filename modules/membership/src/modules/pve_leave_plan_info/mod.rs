//! `pve_leave_plan_info`: plans the steps for each host when nodes leave a cluster. It uses only its arguments and
//! performs no I/O.

mod plan;
pub mod spec;

use ansible_module::{Module, ModuleResult, Outcome};

use spec::{Args, Output};

pub(crate) use plan::disarm_duration;

/// Entry point and specification of the module.
pub static MODULE: Module<host::Node, Output> =
    Module { spec: &spec::SPEC, run: |_, call| run(call.args()?) };

/// Runs the module with validated arguments.
pub fn run(args: Args) -> ModuleResult<Output> {
    let plan = plan::plan(&args)?;
    let names: Vec<&str> = plan.departures.iter().map(|departure| departure.name.as_str()).collect();
    let mut outcome = Outcome::unchanged(format!("nodes leave in this order: {}", names.join(", ")));
    if !args.returns && !plan.unreachable_members.is_empty() {
        outcome = outcome.warn(format!(
            "root's local key files were not checked on {}, so the removed nodes may still be able to log in there. Once \
             every member is online and in the inventory, run sddc.pve.remove -e pve_remove={} again, without --limit",
            plan.unreachable_members.join(", "),
            names.join(",")
        ));
    }
    if !plan.blocking_device.is_empty() {
        outcome = outcome.warn(format!(
            "the remaining nodes need the quorum device, but it is not added without {}. Once every member is online, run \
             sddc.pve.qdevice, without --limit",
            plan.blocking_device.join(", ")
        ));
    }
    Ok(outcome.returning(Output { plan }))
}

#[cfg(test)]
mod tests;
