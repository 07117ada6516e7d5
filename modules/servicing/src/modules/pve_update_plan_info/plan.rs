//! The order of a rolling update, and what each node's maintenance may ignore.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};

use super::spec::Args;

/// Packages that a node's line names.
const NAMED: usize = 12;

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) order: Vec<String>,
    pub(super) ignore: BTreeMap<String, Ignored>,
    pub(super) may_reboot: Vec<String>,
    pub(super) report: Vec<String>,
}

/// Refusals of a maintenance that do not apply before each step.
#[derive(Debug, Serialize)]
pub(super) struct Ignored {
    packages: Vec<String>,
    reboot: Vec<String>,
}

/// A result of `pve_update`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Updates {
    is_due: Option<bool>,
    is_in_maintenance: bool,
    has_monitor: bool,
    packages: Vec<Package>,
    unfinished: Vec<String>,
    reboot: Vec<String>,
    reboot_after: Vec<String>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
}

pub(super) fn plan(args: &Args) -> anyhow::Result<Plan> {
    let (mut due, mut ignore, mut report) = (Vec::new(), BTreeMap::new(), Vec::new());
    let mut may_reboot = Vec::new();
    for (name, result) in &args.updates {
        let own = args.settings_of(name);
        let wrong =
            || format!("option \"updates\": {name} has no result of a successful sddc.pve.pve_update");
        let updates = Updates::deserialize(result).with_context(wrong)?;
        let is_due = updates.is_due.with_context(wrong)?;
        let reboots = own.reboot && !updates.reasons().is_empty();
        ensure!(
            !(reboots && own.is_controller),
            "You are running this on {name}, which must reboot. Nothing has changed. Run it from another machine, or with \
             -e pve_update_reboot=never and reboot {name} yourself"
        );
        let is_behind = !updates.packages.is_empty() || !updates.unfinished.is_empty();
        if is_due && (is_behind || updates.is_in_maintenance || own.reboot) {
            due.push(((!updates.is_in_maintenance, !updates.has_monitor), name.clone()));
        }
        ignore.insert(name.clone(), ignored(&own.ignore, reboots));
        may_reboot.extend(own.reboot.then(|| name.clone()));
        report.push(format!("{name}: {}", updates.line(own.reboot)));
    }
    due.sort_by_key(|(rank, _)| *rank);
    Ok(Plan { order: due.into_iter().map(|(_, name)| name).collect(), ignore, may_reboot, report })
}

fn ignored(accepted: &[String], reboots: bool) -> Ignored {
    // A node that an earlier run has left out of service is not switched off.
    let always =
        accepted.iter().map(|id| id.trim()).filter(|id| !id.is_empty()).chain(["maintenance-forecast"]);
    // Quorum and Ceph may depend on a node that stays on. An update can still ask for a reboot that was not foreseen.
    let stays_on = ["quorum-forecast", "ceph-forecast"].into_iter().filter(|_| !reboots);
    Ignored {
        packages: always.clone().chain(stays_on).map(str::to_owned).collect(),
        reboot: always.map(str::to_owned).collect(),
    }
}

impl Updates {
    fn reasons(&self) -> Vec<&str> {
        self.reboot.iter().chain(&self.reboot_after).map(String::as_str).collect()
    }

    fn line(&self, may_reboot: bool) -> String {
        let names: Vec<&str> =
            self.packages.iter().take(NAMED).map(|package| package.name.as_str()).collect();
        let mut parts = vec![match self.packages.len() {
            0 if self.unfinished.is_empty() => "up to date".to_owned(),
            0 => format!("{} half configured", self.unfinished.join(", ")),
            1 => format!("1 package ({})", names[0]),
            count => {
                format!("{count} packages ({}{})", names.join(", "), if count > NAMED { ", …" } else { "" })
            }
        }];
        if self.is_in_maintenance {
            parts.push("out of service since an earlier run".to_owned());
        }
        if !self.reasons().is_empty() {
            parts.push(format!(
                "{}: {}",
                if may_reboot { "reboot" } else { "a reboot is due" },
                self.reasons().join(", ")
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
            "b": {"is_due": true, "is_in_maintenance": true},
            "a": {"is_due": false, "has_monitor": true},
        });
        serde_json::from_value(
            json!({"updates": updates, "reboot": true, "ignore": [" memory-forecast", ""]}),
        )
        .unwrap()
    }

    #[test]
    fn a_node_out_of_service_goes_first_then_monitors_then_the_inventorys_order() {
        let plan = plan(&args()).unwrap();
        assert_eq!(plan.order, ["b", "c", "e", "d"]);
        assert_eq!(
            plan.report,
            [
                "e: 2 packages (apt, bash)",
                "d: up to date; reboot: a new kernel",
                "c: ceph half configured",
                "b: up to date; out of service since an earlier run",
                "a: up to date"
            ]
        );
    }

    #[test]
    fn a_node_that_only_lacks_a_reboot_keeps_its_guests_when_nothing_reboots() {
        let plan = plan(&Args { reboot: false, controller: Some("d".into()), ..args() }).unwrap();
        assert_eq!(plan.order, ["b", "c", "e"]);
        assert_eq!(plan.report[1], "d: up to date; a reboot is due: a new kernel");
    }

    #[test]
    fn quorum_and_ceph_are_checked_before_every_reboot() {
        let ignore = plan(&args()).unwrap().ignore;
        let always = ["memory-forecast", "maintenance-forecast"];
        assert_eq!(ignore["d"].packages, always);
        assert_eq!(ignore["e"].reboot, always);
        assert_eq!(ignore["e"].packages, [always, ["quorum-forecast", "ceph-forecast"]].concat());
    }

    #[test]
    fn what_a_node_has_of_its_own_counts_for_it_alone() {
        let with = |reboot: bool| {
            let own = json!([{"name": "d", "reboot": reboot, "is_controller": true, "ignore": []}]);
            plan(&Args { settings: serde_json::from_value(own).unwrap(), ..args() })
        };
        let plan = with(false).unwrap();
        assert_eq!(plan.order, ["b", "c", "e"]);
        assert_eq!(plan.may_reboot, ["e", "c", "b", "a"]);
        assert_eq!(plan.ignore["d"].reboot, ["maintenance-forecast"]);
        assert_eq!(plan.ignore["e"].reboot, ["memory-forecast", "maintenance-forecast"]);
        assert!(with(true).unwrap_err().to_string().starts_with("You are running this on d,"));
    }

    #[test]
    fn the_controller_is_not_rebooted() {
        let on = |name: &str| plan(&Args { controller: Some(name.into()), ..args() });
        assert!(on("d").unwrap_err().to_string().starts_with("You are running this on d,"));
        assert!(on("e").is_ok());
    }

    #[test]
    fn a_node_that_was_not_looked_at_is_not_up_to_date() {
        let mut args = args();
        args.updates.insert("f".into(), json!({"failed": true}));
        assert!(plan(&args).unwrap_err().to_string().contains("f has no result"));
    }
}
