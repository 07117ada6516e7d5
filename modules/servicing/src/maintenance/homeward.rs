//! Which guests can go back to the node that they came from: it is asked what was asked on the way out. Pure.

use tools::guests::Kind;

use super::budget::Budget;
use super::destination::{PROCESSOR_FORECAST, SPACE_FORECAST};
use super::obstacles::Case;
use super::{Facts, Moved, Plan, Request};

/// The plan for guests of `home` that are on this node. Memory is not asked for: they ran there before.
pub fn plan_return(facts: &Facts, request: &Request, home: &str, guests: &[Moved]) -> Plan {
    let (mut plan, mut budget) = (Plan::default(), Budget(facts.supplies.rooms.clone()));
    for moved in guests {
        // One that is off meanwhile moves as such.
        let Some(guest) = facts.guests.iter().find(|guest| guest.vmid == moved.vmid) else { continue };
        let case = Case::new(facts, guest);
        let (mut why, mut lacks, copies) = (case.anywhere(), case.lacks(home), case.copied(home));
        if request.is_ignored(PROCESSOR_FORECAST) {
            let accepted = facts.supplies.lacks_of_processor(case.resident(), &facts.own, home);
            lacks.retain(|lack| Some(lack) != accepted.as_ref());
        }
        if !lacks.is_empty() {
            why.push(format!("{home} lacks {}", lacks.join(", ")));
        }
        if !case.is_let(home) {
            why.push(format!("it is replicated, but not to {home}: add such a job"));
        }
        if guest.kind == Kind::Qemu && !copies.is_empty() && !request.local_disks {
            why.push(
                "it has disks on a local storage: pve_maintenance_local_disks=true copies them".to_owned(),
            );
        }
        let full = budget.lacks_space(home, &copies).filter(|_| !request.is_ignored(SPACE_FORECAST));
        why.extend(full.map(|text| format!("{text} (pve_maintenance_ignore={SPACE_FORECAST} accepts that)")));
        if why.is_empty() {
            budget.take_space(home, &copies);
            plan.report.push(format!("{} migrates back to {home}", guest.title()));
        } else {
            plan.stays.push(guest.vmid);
            plan.obstacles.push(format!("{} stays on {}: {}", guest.title(), facts.own, why.join("; ")));
        }
    }
    plan
}
