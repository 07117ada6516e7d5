//! Checks the services that guests and scheduled jobs depend on. The cluster works without them, so no playbook starts
//! one that the administrator has stopped.

use formats::finding::Finding;
use formats::vzdump_cron::{self, CronJob};
use operation::hold;
use tools::{pve_firewall, services};

use super::Subject;

const SCHEDULER: &str = "pvescheduler";
/// This unit cannot be started manually, so it only has to be enabled and must not have failed.
const GUESTS: &str = "pve-guests";
const GUESTS_REMEDY: &str =
    "move the node's guests with sddc.pve.maintenance or shut them down, and reboot the node";

pub(super) fn guest_services(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let node = subject.node;
    let facts = subject.facts;
    facts.ensure_known(&["services"])?;
    let has_vm = facts.guests.iter().any(|guest| guest.kind == "qemu");
    let cron_jobs = node.read(vzdump_cron::PATH)?.unwrap_or_default();
    let has_cron_job = cron_jobs.lines().filter_map(CronJob::parse).any(|job| job.is_enabled);
    // Each unit, whether this node needs it, and what happens without it. `guests-released` reports a held scheduler.
    let mut units = vec![
        (SCHEDULER, !hold::is_holding(node), "backup and replication jobs do not run"),
        ("cron", has_cron_job, "the backup jobs in vzdump.cron do not run"),
        (GUESTS, !facts.guests.is_empty(), "guests do not start and shut down with the node"),
        ("qmeventd", has_vm, "VMs cannot finish a shutdown or reboot"),
        ("pve-firewall", pve_firewall::is_enabled(node)?, "the firewall rules are not applied"),
    ];
    units.retain(|(_, is_needed, _)| *is_needed);
    let mut states = facts.services.clone();
    let others: Vec<_> = units.iter().map(|unit| unit.0).filter(|name| !states.contains_key(*name)).collect();
    if !others.is_empty() {
        states.extend(services::query(node, &others, subject.timeout)?);
    }
    let mut problems = Vec::new();
    let (mut commands, mut remedies) = (Vec::new(), Vec::new());
    for (name, _, consequence) in units {
        let Some(state) = states.get(name).filter(|state| state.is_installed()) else { continue };
        if name == GUESTS && state.active == "failed" {
            problems.push(format!("{name} has failed, so {consequence}"));
            remedies.push(GUESTS_REMEDY.to_owned());
        }
        // After a boot, the scheduler waits until all guests have started.
        let is_stopped = name != GUESTS
            && matches!(state.active.as_str(), "inactive" | "failed")
            && !services::is_start_queued(node, name, subject.timeout)?;
        match (is_stopped, state.is_enabled()) {
            (false, true) => continue,
            (false, false) => {
                problems.push(format!("{name} is {}, so after a reboot {consequence}", state.enabled))
            }
            (true, _) => problems.push(format!("{name} is not running, so {consequence}")),
        }
        if state.enabled.starts_with("masked") {
            commands.push(format!("\"systemctl unmask {name}\""));
        }
        commands.push(if is_stopped {
            format!("\"systemctl enable --now {name}\"")
        } else {
            format!("\"systemctl enable {name}\"")
        });
    }
    remedies.extend((!commands.is_empty()).then(|| format!("run {}", commands.join(" and "))));
    if problems.is_empty() {
        Finding::passed("the services for guests and scheduled jobs are running and enabled")
    } else {
        Finding::failed(
            format!("{}{}", subject.expected.location(&facts.node), problems.join("; ")),
            remedies.join("; "),
        )
    }
}
