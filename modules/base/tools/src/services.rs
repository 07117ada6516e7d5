//! Queries and controls systemd units. Any number of units is queried with a single `systemctl show`.

use std::collections::BTreeMap;
use std::time::Duration;

use formats::facts::Service;
use host::{Cmd, Node};

/// The units whose state describes a node: the Proxmox VE and cluster services, SSH and the time services.
pub const UNITS: [&str; 14] = [
    "pve-cluster",
    "corosync",
    "pvedaemon",
    "pveproxy",
    "pvestatd",
    "pvescheduler",
    "pve-ha-lrm",
    "pve-ha-crm",
    "pve-firewall",
    NOTIFY_WORKER,
    "ssh",
    "chrony",
    "systemd-timesyncd",
    "ntpsec",
];

/// The units that must be running and enabled on every cluster member.
pub const MEMBER_UNITS: [&str; 5] = ["pve-cluster", "corosync", "pvedaemon", "pveproxy", "pvestatd"];

/// The service that delivers notifications since pve-manager 9.2.32.
const NOTIFY_WORKER: &str = "pve-notify-worker";

/// Returns the units that must be running and enabled on a member whose units are in the given states. These are
/// [`MEMBER_UNITS`], and the notification worker if the node has it.
pub fn required_units(states: &BTreeMap<String, Service>) -> Vec<&'static str> {
    // A static unit cannot be enabled. Another unit starts it on demand, so it may be inactive.
    let is_idle = |unit: &Service| unit.enabled == "static" && unit.active != "failed";
    let has_worker = states.get(NOTIFY_WORKER).is_some_and(|unit| unit.is_installed() && !is_idle(unit));
    MEMBER_UNITS.into_iter().chain(has_worker.then_some(NOTIFY_WORKER)).collect()
}

/// Queries the state of units. Services are named without the `.service` suffix.
pub fn query(node: &Node, units: &[&str], timeout: Duration) -> anyhow::Result<BTreeMap<String, Service>> {
    let has_suffix = |unit: &str| unit.ends_with(".timer") || unit.ends_with(".socket");
    let names = units
        .iter()
        .map(|unit| if has_suffix(unit) { (*unit).to_owned() } else { format!("{unit}.service") });
    let args =
        ["show", "--property=Id,ActiveState,UnitFileState"].into_iter().map(str::to_owned).chain(names);
    let output = node.run_ok(&Cmd::new("systemctl", args, timeout))?;
    let states = parse(&output.stdout);
    anyhow::ensure!(
        states.len() == units.len(),
        "systemctl show listed {} units instead of the {} requested",
        states.len(),
        units.len()
    );
    Ok(units.iter().map(|unit| (*unit).to_owned()).zip(states).collect())
}

/// Parses the output of `systemctl show` for several units, which has one block per unit in the requested order. Blocks
/// cannot be matched by `Id`, because for an alias it is the name of a different unit.
pub fn parse(text: &str) -> Vec<Service> {
    let blocks = text.trim().split("\n\n").filter(|block| !block.trim().is_empty());
    blocks
        .map(|block| Service { active: value(block, "ActiveState"), enabled: value(block, "UnitFileState") })
        .collect()
}

/// Returns the time at which a stopped unit's process was last started, in microseconds since boot, or 0 if it never
/// was. Returns `None` while the unit is running, starting or stopping.
pub fn last_start_if_stopped(node: &Node, unit: &str, timeout: Duration) -> anyhow::Result<Option<u64>> {
    let args = ["show", "--property=ActiveState,ExecMainStartTimestampMonotonic", unit];
    let properties = node.run_ok(&Cmd::new("systemctl", args, timeout))?.stdout;
    let started = || value(&properties, "ExecMainStartTimestampMonotonic").parse().unwrap_or(0);
    Ok(matches!(value(&properties, "ActiveState").as_str(), "inactive" | "failed").then(started))
}

/// Returns whether a stopped unit has a job that is waiting for other units, as it does early in a boot.
pub fn is_start_queued(node: &Node, unit: &str, timeout: Duration) -> anyhow::Result<bool> {
    let args = ["show", "--property=ActiveState,Job", unit];
    let properties = node.run_ok(&Cmd::new("systemctl", args, timeout))?.stdout;
    Ok(value(&properties, "ActiveState") == "inactive" && !value(&properties, "Job").is_empty())
}

fn value(block: &str, key: &str) -> String {
    let line = block.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    line.unwrap_or_default().to_owned()
}

/// Runs systemctl, and returns an error if it fails. A command that reloads all units gets at least as long as systemd waits
/// for its generators, which are slow on a busy node.
pub fn systemctl(node: &Node, args: &[&str], timeout: Duration) -> anyhow::Result<()> {
    let reloads = matches!(args, ["daemon-reload" | "enable" | "disable" | "mask" | "unmask", ..]);
    let timeout = if reloads { timeout.max(Duration::from_secs(90)) } else { timeout };
    node.run_ok(&Cmd::new("systemctl", args.iter().copied(), timeout)).map(|_| ())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn only_a_reload_of_all_units_gets_a_longer_timeout() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.on(|_, cmd| {
            let code = Some(i32::from(cmd.timeout < Duration::from_secs(90)));
            Some(Ok(host::Output { code, stdout: String::new(), stderr: String::new() }))
        });
        let gets_longer = |args: &[&str]| systemctl(&fake.node(), args, Duration::from_secs(10)).is_ok();
        assert!(gets_longer(&["daemon-reload"]) && gets_longer(&["enable", "a.timer"]));
        assert!(!gets_longer(&["restart", "a.timer"]));
    }

    #[test]
    fn units_are_parsed_in_order_and_a_missing_unit_is_not_installed() {
        // The output of systemd 257.
        let text = "Id=ssh.service\nActiveState=active\nUnitFileState=enabled\n\nId=no-such.service\nActiveState=inactive\n\
                    UnitFileState=\n\nId=corosync.service\nActiveState=failed\nUnitFileState=enabled\n";
        let units = parse(text);
        assert_eq!(units.len(), 3);
        assert!(units[0].is_active() && units[0].is_enabled());
        assert!(!units[1].is_installed());
        assert_eq!(units[2].active, "failed");
    }

    #[test]
    fn all_units_are_queried_with_one_command() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let units = query(&fake.node(), &UNITS, Duration::from_secs(1)).unwrap();
        assert_eq!(fake.calls().len(), 1);
        assert!(units["pve-cluster"].is_active() && !units["corosync"].is_active());
        assert!(units["corosync"].is_enabled() && !units["ntpsec"].is_installed());
    }

    #[test]
    fn the_notification_worker_is_required_only_where_it_should_run() {
        for (active, enabled, is_required) in [
            ("inactive", "", false),
            ("inactive", "static", false),
            ("failed", "static", true),
            ("inactive", "enabled", true),
            ("active", "disabled", true),
        ] {
            let unit = Service { active: active.to_owned(), enabled: enabled.to_owned() };
            let units = required_units(&BTreeMap::from([(NOTIFY_WORKER.to_owned(), unit)]));
            assert_eq!(units.contains(&NOTIFY_WORKER), is_required, "{active} {enabled}");
        }
    }
}
