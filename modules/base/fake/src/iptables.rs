//! Simulates `iptables` on a fake node. The only rules are those that sddc-pve-firewall.service loads.

use host::Output;

use super::Machine;
use super::success;

const UNIT: &str = "sddc-pve-firewall.service";
const POLICIES: &str = "-P INPUT ACCEPT\n-P FORWARD ACCEPT\n-P OUTPUT ACCEPT\n";

/// Handles `-w -S` and `-w -C INPUT -j SDDC-PVE`.
pub(super) fn run(machine: &Machine, is_ipv6: bool, args: &[&str]) -> Output {
    let is_loaded = machine.is_active(UNIT);
    if args != ["-w", "-S"] {
        return Output { code: Some(i32::from(!is_loaded)), ..Output::default() };
    }
    let mut text = POLICIES.to_owned();
    if is_loaded {
        text.push_str("-N SDDC-PVE\n-A INPUT -j SDDC-PVE\n");
        let unit = machine.read(&format!("/etc/systemd/system/{UNIT}"));
        let (family, prefix_length) = if is_ipv6 { ("-6 ", 128) } else { ("-4 ", 32) };
        let rules =
            unit.lines().filter_map(|line| line.strip_prefix("StandardInputText=")?.strip_prefix(family));
        for rule in rules {
            let Some((chain_args, (sources, match_args))) = rule
                .split_once(" -s ")
                .and_then(|(chain_args, rest)| Some((chain_args, rest.split_once(' ')?)))
            else {
                continue;
            };
            for source in sources.split(',') {
                let suffix = if source.contains('/') { String::new() } else { format!("/{prefix_length}") };
                text.push_str(&format!("{chain_args} -s {source}{suffix} {match_args}\n"));
            }
        }
    }
    success(text)
}
