//! The checks of a cluster with resources of high availability: whether its manager is at work, and whether what was looked at before it
//! was switched on still holds.

use std::time::Duration;

use formats::check::{Check, describe};
use formats::facts::{ClusterConfig, NodeFacts};
use formats::finding::Finding;
use formats::capacity::NodeCapacity;
use ha::checks::{CHECKS, Subject};
use ha::{Config, disarm};
use host::Node;
use tools::lrm::ManagerStatus;

use super::{Expected, View};

type Look = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// What can only be checked once high availability is in use.
const MANAGER: Check<Look> = Check::error(
    "ha-manager",
    "The HA manager is active and armed, and manages every resource. No resource has failed or is frozen on \
     an offline node.",
    "If a node is offline, see [frozen HA resources](trouble.md#frozen-ha-resources). Otherwise, if HA is \
     disarmed, run `ha-manager crm-command arm-ha`. Repair a failed resource, then set its state to disabled \
     and back to started.",
    manager,
);

/// What is checked.
pub(super) fn checks() -> Vec<Check> {
    describe(&table())
}

/// Runs all of them; none where high availability has no resources, or all are to be skipped.
pub(super) fn run(
    node: &Node,
    facts: &NodeFacts,
    cluster: &ClusterConfig,
    expected: &Expected,
    timeout: Duration,
) -> Vec<Finding> {
    let (selection, table) = (expected.selection(), table());
    if selection.skips_all(&table) {
        return Vec::new();
    }
    let config = match Config::read(node) {
        Ok(config) if config.resources.is_empty() => return Vec::new(),
        Ok(config) => config,
        Err(error) => return vec![selection.evaluate(&MANAGER, Err(error))],
    };
    let views = expected.views.iter().flatten();
    let room =
        |view: &View| view.room.clone().unwrap_or(NodeCapacity { memory: view.memory_available, ..NodeCapacity::default() });
    let rooms = views.map(|view| (view.node.clone(), room(view))).collect();
    selection.run(&table, &Subject { node, facts, cluster, config: &config, capacities: rooms, timeout })
}

fn table() -> Vec<Check<Look>> {
    [&[MANAGER], CHECKS].concat()
}

fn manager(&Subject { node, cluster, config, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let manager = ManagerStatus::read(node)?;
    let offline = cluster.offline();
    if manager.is_disarmed() && node.exists(host::paths::OUTAGE) {
        return Finding::failed(
            "high availability is still disarmed since the shutdown: nothing is started elsewhere when a node fails",
            "sddc.pve.start arms it once its guests run, and shows those that do not",
        );
    }
    if manager.is_disarmed() {
        let mut unwatched = offline;
        unwatched.retain(|name| !manager.placed_on(name).is_empty());
        let hint = match unwatched.is_empty() {
            true => "ha-manager crm-command arm-ha".to_owned(),
            false => {
                format!("{} may still run guests: {}", unwatched.join(", "), disarm::offline_remedy(&manager))
            }
        };
        return Finding::failed(
            "high availability is disarmed: nothing is started elsewhere when a node fails",
            hint,
        );
    }
    // Not attributed to the offline node, since the report would then omit the resources and this remedy.
    if let Some(frozen) = disarm::describe_frozen(&manager, &offline) {
        return Finding::failed(frozen, disarm::offline_remedy(&manager));
    }
    if !manager.has_active_master(node) {
        return Finding::failed(
            "no manager of high availability is active",
            "it begins some 20 s after the first resource: see \"systemctl status pve-ha-crm\" on each node",
        );
    }
    let managed = config.resources.iter().filter(|resource| resource.state() != "ignored");
    let (mut waiting, mut given_up) = (Vec::new(), Vec::new());
    for sid in managed.map(formats::ha_config::Section::sid) {
        match manager.state_of(&sid) {
            None => waiting.push(sid),
            Some(state @ ("error" | "recovery")) => given_up.push(format!("{sid} ({state})")),
            Some(_) => {}
        }
    }
    if !given_up.is_empty() {
        return Finding::failed_by(
            format!("it can't run {}", given_up.join(", ")),
            "see \"journalctl -u pve-ha-lrm\" on its node; once the cause is repaired, set the resource's state to \
             disabled, then to started",
            cluster.offline(),
        );
    }
    if !waiting.is_empty() {
        return Finding::failed(
            format!("the manager has not picked up {}", waiting.join(", ")),
            "it does so every 10 s: see \"journalctl -u pve-ha-crm\" on the master",
        );
    }
    Finding::passed(format!("{} resources", config.resources.len()))
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};
    use observe::gather::gather;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(9);
    const NOW: u64 = 1_795_359_600;

    fn member() -> Fake {
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"))
    }

    fn look(resources: &str, status: &str, expected: &Expected) -> Vec<Finding> {
        look_on(&member(), resources, status, expected)
    }

    fn look_on(fake: &Fake, resources: &str, status: &str, expected: &Expected) -> Vec<Finding> {
        fake.machine().put_guest(100, "lxc", "pve1", "memory: 900\n");
        fake.write("/etc/pve/ha/resources.cfg", resources);
        fake.write("/etc/pve/ha/manager_status", status);
        let node = fake.node();
        let facts = gather(&node, LIMIT);
        run(&node, &facts, facts.cluster.as_ref().unwrap(), expected, LIMIT)
    }

    #[test]
    fn without_resources_nothing_is_asked() {
        assert!(look("", "", &Expected::default()).is_empty());
    }

    #[test]
    fn the_manager_is_at_work_on_every_resource() {
        let status = |rest: &str, time: u64| format!(r#"{{"master_node":"pve2","timestamp":{time}{rest}}}"#);
        let service =
            |state: &str| format!(r#","service_status":{{"ct:100":{{"node":"pve1","state":"{state}"}}}}"#);
        let disarmed = r#","disarm":{"mode":"freeze","state":"disarmed"}"#;
        for (status, text) in [
            (status(&service("started"), NOW), ""),
            (String::new(), "no manager"),
            (status(&service("started"), NOW - 130), "no manager"),
            (status("", NOW), "has not picked up ct:100"),
            (status(&service("error"), NOW), "can't run ct:100 (error)"),
            (status(disarmed, NOW), "is disarmed"),
        ] {
            let check = look("ct: 100\n\n", &status, &Expected::default()).remove(0);
            assert_eq!(check.is_fatal(), !text.is_empty(), "{check:?}");
            assert!(check.finding.contains(text), "{text}: {check:?}");
        }
    }

    #[test]
    fn who_compares_views_knows_how_much_memory_is_left() {
        let view = |name: &str, memory| View {
            node: name.into(),
            memory_available: Some(memory),
            ..View::default()
        };
        let memory = |views| {
            let expected = Expected { views, ..Expected::default() };
            let checks = look("ct: 100\n\n", "", &expected);
            checks.into_iter().find(|check| check.id == "ha-memory").unwrap().finding
        };
        assert!(memory(None).contains("not known"));
        assert_eq!(memory(Some(vec![view("pve2", 1000)])), "");
        assert!(memory(Some(vec![view("pve2", 800)])).contains("no room for ct:100 (900 MiB)"));
    }

    #[test]
    fn frozen_resources_of_an_offline_node_are_a_finding_of_their_own() {
        let check = |home: &str, disarm: &str| {
            let fake = member();
            fake.machine().online = Some(["pve2".to_owned()].into());
            let services = format!(r#""service_status":{{"ct:100":{{"node":"{home}","state":"freeze"}}}}"#);
            let status = format!(r#"{{"timestamp":{NOW},{services}{disarm}}}"#);
            look_on(&fake, "ct: 100\n\n", &status, &Expected::default()).remove(0)
        };
        assert!(!check("pve2", "").is_fatal());
        let frozen = check("pve3", "");
        assert!(
            frozen.finding.contains("ct:100 on pve3") && frozen.hint.contains("--state ignored"),
            "{frozen:?}"
        );
        // With a node to blame, the report would fold it into that node's failure.
        assert!(frozen.is_fatal() && frozen.about.is_empty());
        let disarmed = check("pve3", r#","disarm":{"mode":"freeze","state":"disarmed"}"#);
        assert!(disarmed.hint.contains("Only if it is powered off"), "{disarmed:?}");
    }
}
