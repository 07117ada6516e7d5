//! Plans the order of a rolling update, and which maintenance checks to ignore for each node.

use std::collections::BTreeMap;

use anyhow::{Context, bail, ensure};
use formats::guest_config;
use serde::{Deserialize, Serialize};

use super::spec::{Args, Output};
use crate::maintenance::pending_network::PENDING_NETWORK;
use crate::maintenance::{ZFS_FORECAST, zfs_refusal};
use crate::modules::pve_maintenance::spec::IGNORABLE;

/// Maximum number of package names in a node's report line.
const MAX_LISTED_PACKAGES: usize = 12;

/// Maintenance checks to ignore before the package update and before the reboot.
#[derive(Debug, Serialize)]
pub struct IgnoredChecks {
    packages: Vec<String>,
    reboot: Vec<String>,
}

/// The relevant fields of a `pve_update` result.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Updates {
    is_due: Option<bool>,
    is_interrupted: bool,
    stays_in_maintenance: bool,
    is_controller: bool,
    has_monitor: bool,
    packages: Vec<Package>,
    unfinished: Vec<String>,
    reboot: Vec<String>,
    reboot_after: Vec<String>,
    zfs_problems: Vec<String>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    from: Option<String>,
}

pub(super) fn plan(args: &Args) -> anyhow::Result<Output> {
    let (mut due_nodes, mut ignore, mut report) = (Vec::new(), BTreeMap::new(), Vec::new());
    let (mut may_reboot, mut must_reboot, mut without_reboot) = (Vec::new(), Vec::new(), Vec::new());
    for (name, result) in &args.updates {
        let settings = args.settings_of(name);
        let invalid_result = || {
            format!("option \"updates\": {name} has no result from a successful run of sddc.pve.pve_update")
        };
        let mut updates = Updates::deserialize(result).with_context(invalid_result)?;
        let is_due = updates.is_due.with_context(invalid_result)? || settings.always_reboot;
        if settings.always_reboot {
            updates.reboot.push("pve_update_reboot is always".to_owned());
            must_reboot.push(name.clone());
        }
        let is_controller = settings.is_controller || updates.is_controller;
        let will_reboot = settings.reboot && !updates.reboot_reasons().is_empty();
        ensure!(
            !(will_reboot && is_controller),
            "this playbook is running on {name}, which needs a reboot. Nothing was changed. Run the playbook from \
             another host, or use -e pve_update_reboot=never and reboot {name} yourself"
        );
        let needs_update = !updates.packages.is_empty() || !updates.unfinished.is_empty();
        if is_due && (needs_update || updates.is_interrupted || settings.reboot) {
            // The maintenance checks do not see a node that keeps its guests.
            let accepts_risk = settings.ignore.iter().any(|id| id.trim() == ZFS_FORECAST);
            ensure!(
                updates.zfs_problems.is_empty() || accepts_risk,
                "nothing was changed: {}",
                zfs_refusal(name, &updates.zfs_problems.join("; "))
            );
            let rank = (!updates.is_interrupted, !updates.drops_guest_uids(), !updates.has_monitor);
            due_nodes.push((rank, name.clone()));
            // A node that an earlier run has evacuated must be returned to service.
            without_reboot.extend((!will_reboot && !updates.is_interrupted).then(|| name.clone()));
        }
        let mut ids = settings.ignore.iter().map(|id| id.trim());
        if let Some(id) = ids.find(|id| !id.is_empty() && !IGNORABLE.contains(id)) {
            bail!("there is no check {id:?} to ignore: the checks are {}", IGNORABLE.join(", "));
        }
        ignore.insert(name.clone(), ignored_checks(&settings.ignore, will_reboot));
        // An update can require a reboot unexpectedly, which is left to the administrator on the controller.
        may_reboot.extend((settings.reboot && !is_controller).then(|| name.clone()));
        report.push(format!("{name}: {}", updates.report_line(settings.reboot)));
    }
    due_nodes.sort_by_key(|(rank, _)| *rank);
    let order: Vec<_> = due_nodes.into_iter().map(|(_, name)| name).collect();
    let (in_service, could_keep_guests): (Vec<_>, _) =
        without_reboot.into_iter().partition(|name| args.settings_of(name).keeps_guests);
    let evacuated = order.iter().filter(|name| !in_service.contains(name)).cloned().collect();
    Ok(Output { order, evacuated, could_keep_guests, ignore, may_reboot, must_reboot, report })
}

fn ignored_checks(requested: &[String], will_reboot: bool) -> IgnoredChecks {
    // Nodes that are out of service are not powered off: the validation before each reboot requires all members.
    let always_ignored =
        requested.iter().map(|id| id.trim()).filter(|id| !id.is_empty()).chain(["maintenance-forecast"]);
    // It does not matter if quorum or Ceph depends on a node that stays powered on, nor if it has pending network
    // changes. These are still checked before a reboot, because an update can require one unexpectedly.
    let ignored_without_reboot =
        ["quorum-forecast", "ceph-forecast", PENDING_NETWORK].into_iter().filter(|_| !will_reboot);
    IgnoredChecks {
        packages: always_ignored.clone().chain(ignored_without_reboot).map(str::to_owned).collect(),
        reboot: always_ignored.map(str::to_owned).collect(),
    }
}

impl Updates {
    /// Whether the node is too old to receive guests from nodes that give them unique IDs.
    fn drops_guest_uids(&self) -> bool {
        let manager = self.packages.iter().find(|package| package.name == "pve-manager");
        manager
            .and_then(|package| package.from.as_deref())
            .is_some_and(|version| !guest_config::keeps_uid(version))
    }

    fn reboot_reasons(&self) -> Vec<&str> {
        self.reboot.iter().chain(&self.reboot_after).map(String::as_str).collect()
    }

    fn report_line(&self, may_reboot: bool) -> String {
        let names: Vec<&str> =
            self.packages.iter().take(MAX_LISTED_PACKAGES).map(|package| package.name.as_str()).collect();
        let mut parts = vec![match self.packages.len() {
            0 if self.unfinished.is_empty() => "up to date".to_owned(),
            0 => format!("{} half-configured", self.unfinished.join(", ")),
            1 => format!("1 package ({})", names[0]),
            count => {
                format!(
                    "{count} packages ({}{})",
                    names.join(", "),
                    if count > MAX_LISTED_PACKAGES { ", …" } else { "" }
                )
            }
        }];
        if self.is_interrupted {
            parts.push("left out of service by an earlier run".to_owned());
        }
        if self.stays_in_maintenance {
            parts.push("stays in maintenance, and must stay online during the update".to_owned());
        }
        if !self.reboot_reasons().is_empty() {
            parts.push(format!(
                "{}: {}",
                if may_reboot { "reboot" } else { "reboot required" },
                self.reboot_reasons().join(", ")
            ));
        }
        parts.join("; ")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn args() -> Args {
        let updates = json!({
            "e": {"is_due": true, "packages": [{"name": "apt"}, {"name": "bash"}]},
            "d": {"is_due": true, "reboot": ["a new kernel"]},
            "c": {"is_due": true, "has_monitor": true, "unfinished": ["ceph"]},
            "b": {"is_due": true, "is_interrupted": true},
            "a": {"is_due": false, "has_monitor": true},
        });
        serde_json::from_value(
            json!({"updates": updates, "reboot": true, "ignore": [" memory-forecast", ""]}),
        )
        .unwrap()
    }

    #[test]
    fn order_is_out_of_service_nodes_then_monitors_then_inventory_order() {
        let plan = plan(&args()).unwrap();
        assert_eq!(plan.order, ["b", "c", "e", "d"]);
        assert_eq!(
            plan.report,
            [
                "e: 2 packages (apt, bash)",
                "d: up to date; reboot: a new kernel",
                "c: ceph half-configured",
                "b: up to date; left out of service by an earlier run",
                "a: up to date"
            ]
        );
    }

    #[test]
    fn node_that_would_drop_the_unique_ids_of_guests_is_updated_first() {
        let mut args = args();
        for (name, from) in [("c", "9.2.33"), ("d", "9.2.11")] {
            args.updates[name]["packages"] = json!([{"name": "pve-manager", "from": from}]);
        }
        assert_eq!(plan(&args).unwrap().order, ["b", "d", "c", "e"]);
    }

    #[test]
    fn node_that_only_needs_a_reboot_is_skipped_when_reboots_are_disabled() {
        let plan = plan(&Args { reboot: false, controller: Some("d".into()), ..args() }).unwrap();
        assert_eq!(plan.order, ["b", "c", "e"]);
        assert_eq!(plan.report[1], "d: up to date; reboot required: a new kernel");
    }

    #[test]
    fn quorum_and_ceph_are_checked_before_every_reboot() {
        let ignore = plan(&args()).unwrap().ignore;
        let always_ignored = ["memory-forecast", "maintenance-forecast"];
        assert_eq!(ignore["d"].packages, always_ignored);
        assert_eq!(ignore["e"].reboot, always_ignored);
        assert_eq!(
            ignore["e"].packages,
            [&always_ignored[..], &["quorum-forecast", "ceph-forecast", PENDING_NETWORK]].concat()
        );
    }

    #[test]
    fn per_node_settings_apply_only_to_that_node() {
        let plan_with_reboot = |reboot: bool| {
            let settings = json!([{"name": "d", "reboot": reboot, "is_controller": true, "ignore": []}]);
            plan(&Args { settings: serde_json::from_value(settings).unwrap(), ..args() })
        };
        let plan = plan_with_reboot(false).unwrap();
        assert_eq!(plan.order, ["b", "c", "e"]);
        assert_eq!(plan.may_reboot, ["e", "c", "b", "a"]);
        assert_eq!(plan.ignore["d"].reboot, ["maintenance-forecast"]);
        assert_eq!(plan.ignore["e"].reboot, ["memory-forecast", "maintenance-forecast"]);
        assert!(
            plan_with_reboot(true).unwrap_err().to_string().starts_with("this playbook is running on d,")
        );
    }

    #[test]
    fn only_a_node_that_is_neither_rebooted_nor_out_of_service_keeps_its_guests() {
        let plan_with = |key: &str| {
            let settings = ["a", "b", "c", "d"].map(
                |name| json!({"name": name, "reboot": true, "is_controller": false, "ignore": [], key: true}),
            );
            plan(&Args { settings: serde_json::from_value(json!(settings)).unwrap(), ..args() }).unwrap()
        };
        let keeping = plan_with("keeps_guests");
        assert_eq!(keeping.evacuated, ["b", "e", "d"]);
        assert_eq!(keeping.could_keep_guests, ["e"]);
        let rebooting = plan_with("always_reboot");
        assert_eq!(rebooting.evacuated, ["b", "c", "a", "e", "d"]);
        assert_eq!(rebooting.report[4], "a: up to date; reboot: pve_update_reboot is always");
        assert!(!rebooting.ignore["c"].packages.contains(&"quorum-forecast".to_owned()));
    }

    #[test]
    fn unhealthy_pool_stops_the_update_only_if_its_node_is_due() {
        let plan_with = |name: &str, ignored: &str| {
            let mut args = Args { ignore: vec![ignored.to_owned()], ..args() };
            args.updates[name]["zfs_problems"] = json!(["ZFS pool tank is DEGRADED"]);
            plan(&args)
        };
        assert!(plan_with("e", "").unwrap_err().to_string().contains("on e, ZFS pool tank is DEGRADED"));
        assert!(plan_with("e", "zfs-forecast").is_ok() && plan_with("a", "").is_ok());
    }

    #[test]
    fn controller_is_not_rebooted() {
        let plan_with_controller = |name: &str| plan(&Args { controller: Some(name.into()), ..args() });
        assert!(
            plan_with_controller("d").unwrap_err().to_string().starts_with("this playbook is running on d,")
        );
        assert!(plan_with_controller("e").is_ok());
        let plan_with_reported_controller = |name: &str| {
            let mut args = args();
            args.updates[name]["is_controller"] = json!(true);
            plan(&args)
        };
        assert!(plan_with_reported_controller("d").is_err());
        assert_eq!(plan_with_reported_controller("e").unwrap().may_reboot, ["d", "c", "b", "a"]);
    }

    #[test]
    fn node_without_a_successful_result_is_an_error() {
        let mut args = args();
        args.updates.insert("f".into(), json!({"failed": true}));
        assert!(plan(&args).unwrap_err().to_string().contains("f has no result"));
    }
}
