//! Decides which guests can migrate back to their original node, using the same checks as for the outbound migration.
//! Performs no I/O.

use tools::guests::Kind;

use super::budget::Budget;
use super::destination::{PROCESSOR_FORECAST, SPACE_FORECAST};
use super::obstacles::Candidate;
use super::{Facts, Moved, Plan, Request};

/// Plans the return of the guests of `home` that are on this node. Memory is not checked, because the guests ran there
/// before.
pub fn plan_return(facts: &Facts, request: &Request, home: &str, guests: &[Moved]) -> Plan {
    let (mut plan, mut budget) = (Plan::default(), Budget(facts.supplies.capacities.clone()));
    for moved in guests {
        // A guest that has been stopped in the meantime is migrated offline.
        let Some(guest) = facts.guests.iter().find(|guest| guest.vmid == moved.vmid) else { continue };
        let case = Candidate::new(facts, guest);
        let (mut reasons, mut lacks, copies) = (case.obstacles(), case.missing_on(home), case.copies_to(home));
        if request.is_ignored(PROCESSOR_FORECAST) {
            let accepted = facts.supplies.missing_cpu_features(case.resident(), &facts.own, home);
            lacks.retain(|lack| Some(lack) != accepted.as_ref());
        }
        if !lacks.is_empty() {
            reasons.push(format!("{home} lacks {}", lacks.join(", ")));
        }
        if !case.replication_allows(home) {
            reasons.push(format!("it is replicated, but not to {home}: add a replication job for that node"));
        }
        if guest.kind == Kind::Qemu && !copies.is_empty() && !request.local_disks {
            reasons.push(
                "it has disks on local storage: set pve_maintenance_local_disks=true to copy them".to_owned(),
            );
        }
        let full = budget.space_shortfall(home, &copies).filter(|_| !request.is_ignored(SPACE_FORECAST));
        reasons.extend(full.map(|text| format!("{text} (accept the risk with pve_maintenance_ignore={SPACE_FORECAST})")));
        if reasons.is_empty() {
            budget.reserve_space(home, &copies);
            plan.report.push(format!("{} migrates back to {home}", guest.title()));
        } else {
            plan.stays.push(guest.vmid);
            plan.obstacles.push(format!("{} stays on {}: {}", guest.title(), facts.own, reasons.join("; ")));
        }
    }
    plan
}
