//! The end of an upgrade: the remaining manual steps for a node and for the cluster, and the wait for HA to convert its
//! groups.

use std::time::Duration;

use host::{Deadline, Node, Progress};
use tools::lrm::ManagerStatus;

use super::record::Record;
use super::releases::Release;
use super::{ceph, checklist, conffiles};

/// The poll interval. The HA manager attempts the conversion once a minute.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the manual steps that remain on this node after its upgrade.
pub fn manual_steps_on_node(
    node: &Node,
    release: &Release,
    timeout: Duration,
) -> anyhow::Result<Vec<String>> {
    let mut steps = Vec::new();
    for program in super::checklists(node, release)? {
        match tools::upgrade_checklist::run(node, program, false, timeout) {
            Ok(messages) => {
                let findings = checklist::findings(release, program, &messages, &[]);
                steps.extend(findings.iter().map(|finding| format!("{program}: {}", finding.finding)));
            }
            Err(error) => {
                steps.push(format!("Run {program} manually, because it failed during this run: {error:#}"))
            }
        }
    }
    for packaged_path in conffiles::unmerged(node)? {
        steps.push(format!("Compare {packaged_path} with the file that was kept, then delete it."));
    }
    Ok(steps)
}

/// Closes the upgrade once the node is back in service. Returns whether an upgrade was in progress.
pub fn close(node: &Node) -> anyhow::Result<bool> {
    super::ensure_not_in_progress(node)?;
    Record::remove(node)
}

/// Returns the manual steps that remain for the cluster after all nodes have been upgraded.
pub fn manual_steps_in_cluster(node: &Node, release: &Release) -> anyhow::Result<Vec<String>> {
    let steps = release.manual_steps.iter().copied().chain(ceph::insecure_keys_step(node)?);
    Ok(steps.map(str::to_owned).collect())
}

/// Waits until the HA manager has converted its groups to rules. It does so once all nodes are online with the new
/// release and none is in maintenance mode. Without HA resources, no manager is active (PVE/HA/Manager.pm,
/// `try_persistent_group_migration`). Returns a manual step if the administrator's maintenance delays the conversion.
pub fn wait_for_rules(node: &Node, release: &Release, deadline: Deadline) -> anyhow::Result<Option<String>> {
    let description =
        "HA to convert its groups to rules (see the HA master's log for the cause of the delay)";
    deadline.wait(node, description, POLL_INTERVAL, || {
        let config = ha::Config::read(node)?;
        let in_maintenance = ManagerStatus::read(node)?.nodes_in_maintenance().collect::<Vec<_>>().join(", ");
        Ok(match !release.converts_ha_groups || config.groups.is_empty() || config.resources.is_empty() {
            true => Progress::Done(None),
            false if !in_maintenance.is_empty() => Progress::Done(Some(format!(
                "HA converts its groups to rules only after you have ended the maintenance of {in_maintenance}."
            ))),
            false => Progress::Pending(format!(
                "{} still contains {} group(s)",
                ha::GROUPS_FILE,
                config.groups.len()
            )),
        })
    })
}
