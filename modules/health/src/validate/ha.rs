//! Checks for a cluster with HA resources: whether the HA manager is active, and whether the conditions that were
//! checked before enabling HA still hold.

use std::time::Duration;

use formats::capacity::NodeCapacity;
use formats::check::{Check, describe};
use formats::facts::{ClusterConfig, NodeFacts};
use formats::finding::Finding;
use ha::checks::{CHECKS, Subject};
use ha::{Config, disarm};
use host::Node;
use tools::lrm::ManagerStatus;

use super::{Expected, View};

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// The only check that cannot run until HA is in use.
const MANAGER_CHECK: Check<CheckFn> = Check::error(
    "ha-manager",
    "The HA manager is active and armed, and manages every resource. No resource has failed or is frozen on \
     an offline node.",
    "If a node is offline, see [frozen HA resources](troubleshooting.md#frozen-ha-resources). Otherwise, if HA is \
     disarmed, run `ha-manager crm-command arm-ha`. Repair a failed resource, then set its state to disabled \
     and back to started.",
    manager,
);

/// Returns the descriptions of the HA checks.
pub(super) fn checks() -> Vec<Check> {
    describe(&table())
}

/// Runs the HA checks. Returns nothing if there are no HA resources or all HA checks are skipped.
pub(super) fn run(
    node: &Node,
    facts: &NodeFacts,
    cluster: &ClusterConfig,
    expected: &Expected,
    timeout: Duration,
) -> Vec<Finding> {
    let selection = expected.selection();
    let table = table();
    if selection.skips_all(&table) {
        return Vec::new();
    }
    let config = match Config::read(node) {
        Ok(config) if config.resources.is_empty() => return Vec::new(),
        Ok(config) => config,
        Err(error) => return vec![selection.evaluate(&MANAGER_CHECK, Err(error))],
    };
    let views = expected.views.iter().flatten();
    let capacity_of = |view: &View| {
        view.capacity
            .clone()
            .unwrap_or(NodeCapacity { memory: view.memory_available, ..NodeCapacity::default() })
    };
    let capacities = views.map(|view| (view.node.clone(), capacity_of(view))).collect();
    selection.run(
        &table,
        &Subject { node, facts, cluster, config: &config, capacities, planned_jobs: &[], timeout },
    )
}

fn table() -> Vec<Check<CheckFn>> {
    [&[MANAGER_CHECK], CHECKS].concat()
}

fn manager(&Subject { node, cluster, config, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let manager = ManagerStatus::read(node)?;
    let offline = cluster.offline();
    if manager.is_disarmed() && node.exists(host::paths::OUTAGE) {
        return Finding::failed(
            "HA has been disarmed since the shutdown: if a node fails, its guests are not restarted elsewhere",
            "run sddc.pve.start, which arms HA once the HA guests are running and lists any that are not",
        );
    }
    if manager.is_disarmed() && node.exists(host::paths::NAME_CHANGES) {
        return Finding::failed(
            "HA is disarmed while a member is being renamed: if a node fails, its guests are not restarted elsewhere",
            "run sddc.pve.rename again, which arms HA. Arming it earlier could start that member's guests a second time",
        );
    }
    if manager.is_disarmed() {
        let mut offline_with_guests = offline;
        offline_with_guests.retain(|name| !manager.placed_on(name).is_empty());
        let hint = if offline_with_guests.is_empty() {
            "run ha-manager crm-command arm-ha".to_owned()
        } else {
            format!(
                "{} may still be running guests: {}",
                offline_with_guests.join(", "),
                disarm::offline_remedy(&manager)
            )
        };
        return Finding::failed(
            "HA is disarmed: if a node fails, its guests are not restarted elsewhere",
            hint,
        );
    }
    // This finding is not attributed to the offline node, because the report would then omit the resources and the
    // remedy.
    if let Some(frozen) = disarm::describe_frozen(&manager, &offline) {
        return Finding::failed(frozen, disarm::offline_remedy(&manager));
    }
    if !manager.has_active_master(node) {
        return Finding::failed(
            "no HA manager is active",
            "the manager starts about 20 s after the first resource is added: check \"systemctl status pve-ha-crm\" \
             on each node",
        );
    }
    let managed = config.resources.iter().filter(|resource| resource.state() != "ignored");
    let mut unmanaged = Vec::new();
    let mut failed = Vec::new();
    for sid in managed.map(formats::ha_config::Section::sid) {
        match manager.state_of(&sid) {
            None => unmanaged.push(sid),
            Some(state @ ("error" | "recovery")) => failed.push(format!("{sid} ({state})")),
            Some(_) => {}
        }
    }
    if !failed.is_empty() {
        // A resource stays in the error state when the offline nodes return, so accepting their absence must not hide it.
        let has_error =
            config.resources.iter().any(|resource| manager.state_of(&resource.sid()) == Some("error"));
        return Finding::failed_due_to(
            format!("HA cannot run {}", failed.join(", ")),
            "read \"journalctl -u pve-ha-lrm\" on the resource's node; after fixing the cause, set the resource's \
             state to disabled and then to started",
            if has_error { Vec::new() } else { cluster.offline() },
        );
    }
    if !unmanaged.is_empty() {
        return Finding::failed(
            format!("the HA manager has not picked up {}", unmanaged.join(", ")),
            "the manager picks up new resources every 10 s: read \"journalctl -u pve-ha-crm\" on the HA master",
        );
    }
    Finding::passed(format!("{} resources", config.resources.len()))
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};
    use observe::gather::gather;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(9);
    const NOW: u64 = 1_795_359_600;

    fn member() -> Fake {
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"))
    }

    fn run_checks(resources: &str, status: &str, expected: &Expected) -> Vec<Finding> {
        run_checks_on(&member(), resources, status, expected)
    }

    fn run_checks_on(fake: &Fake, resources: &str, status: &str, expected: &Expected) -> Vec<Finding> {
        fake.machine().put_guest(100, "lxc", "pve1", "memory: 900\n");
        fake.write("/etc/pve/ha/resources.cfg", resources);
        fake.write("/etc/pve/ha/manager_status", status);
        let node = fake.node();
        let facts = gather(&node, TIMEOUT);
        run(&node, &facts, facts.cluster.as_ref().unwrap(), expected, TIMEOUT)
    }

    #[test]
    fn no_check_runs_without_ha_resources() {
        assert!(run_checks("", "", &Expected::default()).is_empty());
    }

    #[test]
    fn arming_ha_is_not_advised_while_a_member_is_being_renamed() {
        let fake = member();
        fake.write(host::paths::NAME_CHANGES, "[]");
        let status = r#"{"disarm":{"mode":"ignore","state":"disarmed"}}"#;
        let findings = run_checks_on(&fake, "ct: 100\n", status, &Expected::default());
        assert!(findings[0].hint.starts_with("run sddc.pve.rename again"), "{:?}", findings[0]);
    }

    #[test]
    fn manager_must_be_active_and_manage_every_resource() {
        let status = |extra_fields: &str, timestamp: u64| {
            format!(r#"{{"master_node":"pve2","timestamp":{timestamp}{extra_fields}}}"#)
        };
        let service =
            |state: &str| format!(r#","service_status":{{"ct:100":{{"node":"pve1","state":"{state}"}}}}"#);
        let disarmed = r#","disarm":{"mode":"freeze","state":"disarmed"}"#;
        for (status, expected_text) in [
            (status(&service("started"), NOW), ""),
            (String::new(), "no HA manager"),
            (status(&service("started"), NOW - 130), "no HA manager"),
            (status("", NOW), "has not picked up ct:100"),
            (status(&service("error"), NOW), "cannot run ct:100 (error)"),
            (status(disarmed, NOW), "is disarmed"),
        ] {
            let check = run_checks("ct: 100\n\n", &status, &Expected::default()).remove(0);
            assert_eq!(check.is_fatal(), !expected_text.is_empty(), "{check:?}");
            assert!(check.finding.contains(expected_text), "{expected_text}: {check:?}");
        }
    }

    #[test]
    fn available_memory_is_taken_from_the_views() {
        let view = |name: &str, memory| View {
            node: name.into(),
            memory_available: Some(memory),
            ..View::default()
        };
        let memory = |views| {
            let expected = Expected { views, ..Expected::default() };
            let checks = run_checks("ct: 100\n\n", "", &expected);
            checks.into_iter().find(|check| check.id == "ha-memory").unwrap().finding
        };
        assert!(memory(None).contains("is unknown"));
        assert_eq!(memory(Some(vec![view("pve2", 1000)])), "");
        assert!(memory(Some(vec![view("pve2", 800)])).contains("not enough memory for ct:100 (900 MiB)"));
    }

    #[test]
    fn resource_in_the_error_state_is_not_attributed_to_an_offline_node() {
        for (state, caused_by) in [("recovery", vec!["pve3"]), ("error", Vec::new())] {
            let fake = member();
            fake.machine().online = Some(["pve2".to_owned()].into());
            let services = format!(r#""service_status":{{"ct:100":{{"node":"pve1","state":"{state}"}}}}"#);
            let status = format!(r#"{{"master_node":"pve2","timestamp":{NOW},{services}}}"#);
            let check = run_checks_on(&fake, "ct: 100\n\n", &status, &Expected::default()).remove(0);
            assert!(check.is_fatal(), "{check:?}");
            assert_eq!(check.caused_by, caused_by, "{state}");
        }
    }

    #[test]
    fn frozen_resources_of_an_offline_node_are_a_separate_finding() {
        let check = |node_name: &str, disarm: &str| {
            let fake = member();
            fake.machine().online = Some(["pve2".to_owned()].into());
            let services =
                format!(r#""service_status":{{"ct:100":{{"node":"{node_name}","state":"freeze"}}}}"#);
            let status = format!(r#"{{"timestamp":{NOW},{services}{disarm}}}"#);
            run_checks_on(&fake, "ct: 100\n\n", &status, &Expected::default()).remove(0)
        };
        assert!(!check("pve2", "").is_fatal());
        let frozen = check("pve3", "");
        assert!(
            frozen.finding.contains("ct:100 on pve3") && frozen.hint.contains("--state ignored"),
            "{frozen:?}"
        );
        // If the finding were attributed to a node, the report would fold it into that node's failure.
        assert!(frozen.is_fatal() && frozen.caused_by.is_empty());
        let disarmed = check("pve3", r#","disarm":{"mode":"freeze","state":"disarmed"}"#);
        assert!(disarmed.hint.contains("only if it is powered off"), "{disarmed:?}");
    }
}
