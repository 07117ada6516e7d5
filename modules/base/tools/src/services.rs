//! systemd units, all of them with one `systemctl show`.

use std::collections::BTreeMap;
use std::time::Duration;

use formats::facts::Service;
use host::{Cmd, Node};

/// Units whose state says how a node is: those of PVE and of its cluster, ssh, and the time services.
pub const UNITS: [&str; 13] = [
    "pve-cluster",
    "corosync",
    "pvedaemon",
    "pveproxy",
    "pvestatd",
    "pvescheduler",
    "pve-ha-lrm",
    "pve-ha-crm",
    "pve-firewall",
    "ssh",
    "chrony",
    "systemd-timesyncd",
    "ntpsec",
];

/// Units that must run, and come back after a boot, on every member of a cluster.
pub const OF_A_MEMBER: [&str; 5] = ["pve-cluster", "corosync", "pvedaemon", "pveproxy", "pvestatd"];

/// Asks systemd for units by their names without `.service`.
pub fn query(node: &Node, units: &[&str], timeout: Duration) -> anyhow::Result<BTreeMap<String, Service>> {
    let is_whole = |unit: &str| unit.ends_with(".timer") || unit.ends_with(".socket");
    let names =
        units.iter().map(|unit| if is_whole(unit) { (*unit).to_owned() } else { format!("{unit}.service") });
    let args =
        ["show", "--property=Id,ActiveState,UnitFileState"].into_iter().map(str::to_owned).chain(names);
    let output = node.run_ok(&Cmd::new("systemctl", args, timeout))?;
    let states = parse(&output.stdout);
    anyhow::ensure!(
        states.len() == units.len(),
        "systemctl show listed {} units, asked for {}",
        states.len(),
        units.len()
    );
    Ok(units.iter().map(|unit| (*unit).to_owned()).zip(states).collect())
}

/// Reads `systemctl show` of several units: a block each, in the order asked. Not by `Id`, which for an alias
/// is the name of another unit.
pub fn parse(text: &str) -> Vec<Service> {
    let blocks = text.trim().split("\n\n").filter(|block| !block.trim().is_empty());
    blocks
        .map(|block| Service { active: value(block, "ActiveState"), enabled: value(block, "UnitFileState") })
        .collect()
}

/// When the process of a unit that does not run now was last started, in microseconds since the boot, or 0 if never. Nothing
/// while it runs, starts or stops.
pub fn ended_run(node: &Node, unit: &str, timeout: Duration) -> anyhow::Result<Option<u64>> {
    let args = ["show", "--property=ActiveState,ExecMainStartTimestampMonotonic", unit];
    let shown = node.run_ok(&Cmd::new("systemctl", args, timeout))?.stdout;
    let started = || value(&shown, "ExecMainStartTimestampMonotonic").parse().unwrap_or(0);
    Ok(matches!(value(&shown, "ActiveState").as_str(), "inactive" | "failed").then(started))
}

fn value(block: &str, key: &str) -> String {
    let line = block.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    line.unwrap_or_default().to_owned()
}

/// Runs systemctl; its refusal is an error.
pub fn systemctl(node: &Node, args: &[&str], timeout: Duration) -> anyhow::Result<()> {
    node.run_ok(&Cmd::new("systemctl", args.iter().copied(), timeout)).map(|_| ())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn blocks_are_in_the_order_asked_and_a_missing_unit_reads_as_not_installed() {
        // systemd 257
        let text = "Id=ssh.service\nActiveState=active\nUnitFileState=enabled\n\nId=no-such.service\nActiveState=inactive\n\
                    UnitFileState=\n\nId=corosync.service\nActiveState=failed\nUnitFileState=enabled\n";
        let units = parse(text);
        assert_eq!(units.len(), 3);
        assert!(units[0].is_active() && units[0].is_enabled());
        assert!(!units[1].is_installed());
        assert_eq!(units[2].active, "failed");
    }

    #[test]
    fn all_units_cost_one_program() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let units = query(&fake.node(), &UNITS, Duration::from_secs(1)).unwrap();
        assert_eq!(fake.calls().len(), 1);
        assert!(units["pve-cluster"].is_active() && !units["corosync"].is_active());
        assert!(units["corosync"].is_enabled() && !units["ntpsec"].is_installed());
    }
}
