//! The end of an upgrade: what is left for a person on a node and in the cluster, and what high availability does by itself.

use std::time::Duration;

use host::{Deadline, Node, Progress};

use super::record::Record;
use super::releases::Release;
use super::{ceph, checklist, conffiles};

/// The manager tries once a minute.
const LOOK: Duration = Duration::from_secs(2);

/// What a person should see to on this node, which has the new release.
pub fn left_on_node(node: &Node, release: &Release, limit: Duration) -> anyhow::Result<Vec<String>> {
    let mut left = Vec::new();
    for program in super::checklists(node, release)? {
        match tools::upgrade_checklist::run(node, program, false, limit) {
            Ok(messages) => {
                let found = checklist::findings(release, program, &messages, &[]);
                left.extend(found.iter().map(|found| format!("{program}: {}", found.finding)));
            }
            Err(error) => left.push(format!("Run {program} yourself, which failed here: {error:#}")),
        }
    }
    for offered in conffiles::offered(node)? {
        left.push(format!("Compare {offered} with the file that was kept, then delete it."));
    }
    Ok(left)
}

/// The node is back in service. Returns whether it had an upgrade under way.
pub fn close(node: &Node) -> anyhow::Result<bool> {
    super::ensure_not_under_way(node)?;
    Record::forget(node)
}

/// What a person should see to once, when all nodes have the new release.
pub fn left_in_cluster(node: &Node, release: &Release) -> anyhow::Result<Vec<String>> {
    let left = release.afterwards.iter().copied().chain(ceph::old_keys(node)?);
    Ok(left.map(str::to_owned).collect())
}

/// Waits until the HA manager has turned its groups into rules. It does once all nodes are online with the new release and none is in
/// maintenance mode; without resources no manager is active (PVE/HA/Manager.pm, `try_persistent_group_migration`).
pub fn wait_for_rules(node: &Node, release: &Release, deadline: Deadline) -> anyhow::Result<()> {
    let what = "high availability to turn its groups into rules (its master logs why it does not)";
    deadline.wait(node, what, LOOK, || {
        let config = ha::Config::read(node)?;
        Ok(match !release.converts_ha_groups || config.groups.is_empty() || config.resources.is_empty() {
            true => Progress::Done(()),
            false => Progress::Pending(format!("{} has {} groups", ha::GROUPS, config.groups.len())),
        })
    })
}
