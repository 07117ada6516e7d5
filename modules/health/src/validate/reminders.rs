//! Finds what an administrator may have forgotten: a node in maintenance, and replicated guests that HA does not look
//! after. Each can be intended, so these are warnings that only a report has.

use std::collections::BTreeSet;

use formats::check::{Check, names_node};
use formats::facts::ClusterConfig;
use formats::finding::Finding;
use formats::replication::{self, Job};
use ha::awaiting_disks;
use host::Node;
use observe::replicas;
use operation::{hold, maintenance_record};
use tools::guests::{self, Kind};

use crate::ignoring::NODE_OFF;

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// The ID of the check whose remedy is needed while a node is off, and so while there are errors.
pub(crate) const GUESTS_AVAILABLE: &str = "guests-available";

/// The checks, in the order of the report.
pub(super) const CHECKS: &[Check<CheckFn>] = &[
    Check::warning(
        "no-maintenance",
        "No node is in maintenance, or still waits for its guests. Runs only with the option C(check_backups), which \
         C(sddc.pve.check) sets.",
        "[Return the node to service](maintenance.md#return-the-node-to-service).",
        no_maintenance,
    ),
    Check::warning(
        GUESTS_AVAILABLE,
        "No replicated guest without HA is on a node that is off, unless that node is in maintenance or is allowed to \
         be off. Runs only with the option C(check_backups).",
        "Power the node on, or [start the guest from its replica](zfs.md#a-node-is-lost).",
        guests_available,
    ),
    Check::warning(
        "replication-enabled",
        "No replication job of a guest without HA is disabled. C(ha-guests) covers the other guests. Runs only with \
         the option C(check_backups).",
        "Run `pvesr enable JOB`, unless the copy on the job's target has data that you need. Or delete the job.",
        replication_enabled,
    ),
];

/// The input to the checks.
pub(super) struct Subject<'a> {
    pub node: &'a Node,
    pub cluster: &'a ClusterConfig,
    /// The accepted findings, each as `ID` or `ID:NODE`.
    pub ignore: &'a [String],
}

fn no_maintenance(&Subject { node, cluster, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let out_of_service = maintenance_record::out_of_service(node)?;
    let mut names: BTreeSet<String> = maintenance_record::all(node)?.into_iter().collect();
    names.extend(out_of_service.iter().cloned());
    names.retain(|name| cluster.node(name).is_some());
    if names.is_empty() {
        return Finding::passed("all nodes are in service");
    }
    let awaiting_disks = awaiting_disks::in_service(node)?;
    let Some(first) = names.difference(&awaiting_disks).next() else {
        let names: Vec<String> = names.into_iter().collect();
        let problem = awaiting_disks::describe(&names.join(", "));
        return Finding::failed_due_to(problem, awaiting_disks::REMEDY.to_owned(), names);
    };
    let describe = |name: &String| {
        if out_of_service.contains(name) {
            format!("{name} is in maintenance")
        } else {
            format!("{name} has not got all of its guests back after its maintenance")
        }
    };
    Finding::failed_due_to(
        names.iter().map(describe).collect::<Vec<_>>().join("; "),
        format!(
            "to end the maintenance, run sddc.pve.maintenance -e pve_maintenance={first} -e pve_maintenance_state=absent"
        ),
        names.iter().cloned().collect(),
    )
}

fn guests_available(&Subject { node, cluster, ignore }: &Subject<'_>) -> anyhow::Result<Finding> {
    let offline = cluster.offline();
    let out_of_service = maintenance_record::out_of_service(node)?;
    let mut problems = Vec::new();
    for Replicated { sid, owner, jobs } in unmanaged_guests(node)? {
        let is_lost = offline.contains(&owner)
            && !out_of_service.contains(&owner)
            && !names_node(ignore, NODE_OFF, &owner);
        let mut targets: Vec<&str> = jobs.iter().map(|job| job.target_from(&owner)).collect();
        targets.retain(|target| !offline.iter().any(|name| name == target));
        if is_lost && !targets.is_empty() {
            problems.push(format!(
                "{sid} is down with {owner}, has no HA, and is replicated to {}",
                targets.join(", ")
            ));
        }
    }
    Finding::failed_if_any(
        &problems,
        "power the node on. If its repair takes long, start the guest from its replica with the module \
         sddc.pve.pve_failover",
    )
}

fn replication_enabled(&Subject { node, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    if hold::is_holding(node) {
        return Finding::skipped("the jobs are held until sddc.pve.start has run");
    }
    let removed =
        replication::being_removed(&node.pmxcfs().read_bytes(replication::JOBS)?.unwrap_or_default());
    let mut problems = Vec::new();
    let mut commands = Vec::new();
    for Replicated { sid, owner, jobs } in unmanaged_guests(node)? {
        for job in jobs.iter().filter(|job| !job.is_enabled && !removed.contains(&job.id)) {
            problems.push(format!(
                "replication job {} of {sid} to {} is disabled",
                job.id,
                job.target_from(&owner)
            ));
            commands.push(format!("\"pvesr enable {}\"", job.id));
        }
    }
    let hint = format!("if the copy on the target may be overwritten, run {}", commands.join(" and "));
    Finding::failed_if_any(&problems, &hint)
}

/// A guest that has replication jobs.
struct Replicated {
    sid: String,
    owner: String,
    jobs: Vec<Job>,
}

/// Returns the replicated guests that HA does not manage, apart from templates.
fn unmanaged_guests(node: &Node) -> anyhow::Result<Vec<Replicated>> {
    let all_jobs = replicas::jobs(node)?;
    if all_jobs.is_empty() {
        return Ok(Vec::new());
    }
    let resources = ha::Config::read(node)?.resources;
    let managed: BTreeSet<String> = resources
        .iter()
        .filter(|resource| resource.state() != "ignored")
        .map(|resource| resource.sid())
        .collect();
    let mut found = Vec::new();
    for (owner, owned) in observe::all_guests(node)? {
        for guest in owned {
            let kind = Kind::from_vmlist(&guest.kind);
            let sid = kind.sid(guest.vmid);
            let jobs: Vec<Job> = all_jobs.iter().filter(|job| job.vmid == guest.vmid).cloned().collect();
            if !jobs.is_empty()
                && !managed.contains(&sid)
                && !guests::config(node, &owner, kind, guest.vmid)?.is_template
            {
                found.push(Replicated { sid, owner: owner.clone(), jobs });
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use fake::{Fake, golden};
    use formats::check::Selection;
    use observe::gather::gather;

    use super::*;

    /// Returns pve1 of a cluster in which pve3 has two replicated containers, of which HA manages the first.
    fn member(job_settings: &str) -> Fake {
        let fake = Fake::member(
            "pve1",
            "10.88.0.11",
            &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"),
        );
        for vmid in [100, 102] {
            fake.machine().put_guest(vmid, "lxc", "pve3", "rootfs: tank:a\n");
        }
        fake.write("/etc/pve/ha/resources.cfg", "ct: 100\n");
        let job = |vmid: u32| format!("local: {vmid}-0\n\ttarget pve2\n{job_settings}\n");
        fake.write(replication::JOBS, job(100) + &job(102));
        fake
    }

    fn warnings(fake: &Fake, ignore: &[String]) -> Vec<String> {
        let node = fake.node();
        let cluster = gather(&node, Duration::from_secs(1)).cluster.unwrap();
        let findings = Selection::default().run(CHECKS, &Subject { node: &node, cluster: &cluster, ignore });
        assert!(!findings.iter().any(Finding::is_fatal), "{findings:?}");
        findings.into_iter().filter(Finding::is_unmet).map(|finding| finding.finding).collect()
    }

    #[test]
    fn healthy_cluster_is_silent() {
        assert_eq!(warnings(&member(""), &[]), [""; 0]);
    }

    #[test]
    fn guest_without_ha_is_mentioned_only_if_its_node_is_off_unexpectedly() {
        let fake = member("");
        fake.machine().online = Some(["pve2".to_owned()].into());
        assert_eq!(warnings(&fake, &[]), ["ct:102 is down with pve3, has no HA, and is replicated to pve2"]);
        assert_eq!(warnings(&fake, &["node-off:pve3".to_owned()]), [""; 0]);
        fake.write("/etc/pve/ha/manager_status", r#"{"node_status": {"pve3": "maintenance"}}"#);
        assert_eq!(warnings(&fake, &[]), ["pve3 is in maintenance"]);
    }

    #[test]
    fn node_that_waits_for_disks_is_reported_but_silences_no_alert() {
        let fake = member("");
        fake.write("/etc/pve/ha/manager_status", r#"{"node_status": {"pve2": "maintenance"}}"#);
        assert_eq!(crate::monitor::nodes_out_of_service(&fake.node()).unwrap(), ["pve2".to_owned()].into());
        fake.write(&format!("{}/pve2", host::paths::AWAITING_DISKS), "requested\n");
        assert_eq!(warnings(&fake, &[]), [awaiting_disks::describe("pve2")]);
        assert_eq!(crate::monitor::nodes_out_of_service(&fake.node()).unwrap(), BTreeSet::new());
    }

    #[test]
    fn disabled_job_is_mentioned_unless_it_is_being_removed() {
        assert_eq!(
            warnings(&member("\tdisable 1\n"), &[]),
            ["replication job 102-0 of ct:102 to pve2 is disabled"]
        );
        assert_eq!(warnings(&member("\tremove_job full\n"), &[]), [""; 0]);
    }
}
