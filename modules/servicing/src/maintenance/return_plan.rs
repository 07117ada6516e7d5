//! Decides which guests can migrate back to their original node, using the same checks as for the outbound migration.
//! Performs no I/O.

use tools::guests::Kind;

use super::budget::Budget;
use super::destination::{PROCESSOR_FORECAST, SPACE_FORECAST, ZFS_FORECAST};
use super::obstacles::Candidate;
use super::{Facts, MovedGuest, Plan, Request};

/// Plans the return of the guests that were migrated from `original_node` to this node. Memory is not checked, because
/// the guests ran there before.
pub fn plan_return(facts: &Facts, request: &Request, original_node: &str, guests: &[MovedGuest]) -> Plan {
    let (mut plan, mut budget) = (Plan::default(), Budget(facts.capabilities.capacities.clone()));
    for moved in guests {
        // A guest that has been stopped in the meantime is migrated offline.
        let Some(guest) = facts.guests.iter().find(|guest| guest.vmid == moved.vmid) else { continue };
        let candidate = Candidate::new(facts, guest);
        let (mut reasons, mut missing, copy_sizes) = (
            candidate.obstacles(),
            candidate.missing_on(original_node),
            candidate.copy_sizes_for(original_node),
        );
        if request.is_ignored(PROCESSOR_FORECAST) {
            let accepted = facts.capabilities.missing_cpu_features(
                candidate.hosted_guest(),
                &facts.own_name,
                original_node,
            );
            missing.retain(|requirement| Some(requirement) != accepted.as_ref());
        }
        if !missing.is_empty() {
            reasons.push(format!("{original_node} lacks {}", missing.join(", ")));
        }
        if !candidate.replication_allows(original_node) {
            reasons.push(format!(
                "it is replicated, but not to {original_node}: add a replication job for that node"
            ));
        }
        reasons.extend(candidate.leftover_drive(original_node));
        reasons.extend(candidate.unhealthy_pool(original_node).filter(|_| !request.is_ignored(ZFS_FORECAST)));
        if guest.kind == Kind::Qemu && !copy_sizes.is_empty() && !request.local_disks {
            reasons.push(
                "it has disks on local storage: set pve_maintenance_local_disks=true to copy them".to_owned(),
            );
        }
        let space_shortfall = budget
            .space_shortfall(original_node, &copy_sizes)
            .filter(|_| !request.is_ignored(SPACE_FORECAST));
        reasons.extend(
            space_shortfall
                .map(|text| format!("{text} (accept the risk with pve_ignore_checks={SPACE_FORECAST})")),
        );
        if reasons.is_empty() {
            budget.reserve_space(original_node, &copy_sizes);
            plan.report.push(format!("{} migrates back to {original_node}", guest.display_name()));
        } else {
            plan.remaining_guests.push(guest.vmid);
            plan.obstacles.push(format!(
                "{} stays on {}: {}",
                guest.display_name(),
                facts.own_name,
                reasons.join("; ")
            ));
        }
    }
    plan
}
