//! The iptables chain SDDC-PVE and the systemd unit that loads it, for nodes that pve-firewall does not filter.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::ActiveRules;
use super::rule::Rule;

const JUMP: &str = "-A INPUT -j SDDC-PVE";

/// Prefix of the comment line that records which sources are controllers, for the next run to read.
const CONTROLLERS_PREFIX: &str = "# Controllers that the other rules would shut out: ";

/// The fixed part of the unit. The script is passed to a shell on standard input and must not contain `%` or `\`, which
/// systemd would interpret.
const UNIT_HEADER: &str = "\
# Written by sddc.pve.node_prepare.
[Unit]
Description=Ports of a Proxmox VE cluster
# What loads a whole ruleset would wipe the chain: come after it.
After=nftables.service netfilter-persistent.service
Before=corosync.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -e
ExecReload=/bin/sh -e
ExecStop=/bin/sh -c 'for i in iptables ip6tables; do $$i -w 5 -D INPUT -j SDDC-PVE; $$i -w 5 -F SDDC-PVE; $$i -w 5 -X SDDC-PVE; done 2>/dev/null; true'
# A service of this type has no limit of its own, and corosync waits for this one.
TimeoutSec=40
StandardInput=data
";

/// The script that loads the chain. It inserts the jump after any rules that drop a single address and before the first
/// rule that may drop more. It skips rules that accept packets, log them or drop invalid ones, as well as the fail2ban
/// chains, which drop single addresses.
///
/// The legacy iptables programs, which pve-firewall.service selects, share a lock that `iptables-restore` holds while
/// it reads its input. Every iptables query must therefore finish before the restore starts.
const LOAD_SCRIPT: &str = r#"place() { awk '
/^-A INPUT -j SDDC-PVE/ { print "-D INPUT -j SDDC-PVE"; next }
/^-A/ && !found { n++ }
/^-A INPUT -s [^ ]*[/](32|128) .*-j (DROP|REJECT)/ && !found { place = n; next }
/^-A/ && !/-j (ACCEPT|LOG|NFLOG|f2b-)|--ctstate INVALID / { found = 1 }
END { print "-I INPUT " place + 1 " -j SDDC-PVE"; print "COMMIT" }'
}
load() {
there=$($1 -w 15 -S INPUT)
entry=$(place <<END
$there
END
)
{ rules; echo "$entry"; } | $1-restore --wait 15 --noflush
}
load iptables
[ ! -e /proc/net/if_inet6 ] || load ip6tables"#;

/// Renders the unit file.
pub(super) fn unit(rules: &[Rule], controllers: &BTreeSet<SocketAddr>) -> String {
    let mut text = UNIT_HEADER.to_owned();
    if !controllers.is_empty() {
        let addresses: Vec<String> = controllers.iter().map(SocketAddr::to_string).collect();
        text.insert_str(0, &format!("{CONTROLLERS_PREFIX}{}\n", addresses.join(" ")));
    }
    let mut add_input_line = |line: &str| text.push_str(&format!("StandardInputText={line}\n"));
    ["rules() { cat <<END", "*filter", ":SDDC-PVE - [0:0]"].into_iter().for_each(&mut add_input_line);
    for rule in rules {
        let family = if rule.is_ipv6 { 6 } else { 4 };
        let sources =
            if rule.sources.is_empty() { String::new() } else { format!("-s {} ", rule.sources.join(",")) };
        add_input_line(&format!("-{family} -A SDDC-PVE {sources}{} -j ACCEPT", rule.match_args()));
    }
    ["END", "}"].into_iter().chain(LOAD_SCRIPT.lines()).for_each(&mut add_input_line);
    text.push_str("\n[Install]\nWantedBy=multi-user.target\n");
    text
}

/// Returns the controllers recorded in a unit file.
pub(super) fn controllers(unit: &str) -> BTreeSet<SocketAddr> {
    let recorded = unit.lines().find_map(|line| line.strip_prefix(CONTROLLERS_PREFIX)).unwrap_or_default();
    recorded.split(' ').filter_map(|text| text.parse().ok()).collect()
}

/// Whether the unit `after` allows everything that `before` allows, and loads its rules in the same way.
pub(super) fn only_adds_sources(before: &str, after: &str) -> bool {
    let is_rule = |line: &&str| line.contains("-A SDDC-PVE ");
    let script = |unit| str::lines(unit).filter(|line| !is_rule(line)).collect::<Vec<_>>();
    let rules =
        |unit| str::lines(unit).filter(is_rule).flat_map(one_rule_per_source).collect::<BTreeSet<_>>();
    script(before) == script(after) && rules(before).is_subset(&rules(after))
}

fn one_rule_per_source(line: &str) -> Vec<String> {
    match line.split_once(" -s ").and_then(|(start, rest)| Some((start, rest.split_once(' ')?))) {
        Some((start, (sources, end))) => {
            sources.split(',').map(|source| format!("{start} -s {source} {end}")).collect()
        }
        None => vec![line.to_owned()],
    }
}

/// Whether loading the chain may put the jump after a rule that drops a source. See [`LOAD_SCRIPT`].
pub(super) fn may_follow_drop(active: &ActiveRules) -> bool {
    let mut by_source = active.text.lines().filter(|line| line.starts_with("-A INPUT -s "));
    by_source.any(|line| line.contains("-j DROP") || line.contains("-j REJECT"))
}

/// Whether a unit opens a port to all sources, as units written by an earlier release do.
pub(super) fn is_open_to_all(unit: &str) -> bool {
    unit.lines().any(|line| line.contains("-A SDDC-PVE ") && !line.contains(" -s "))
}

/// Whether this is a unit from an earlier release that waits for the lock held by its own `iptables-restore`. With the
/// legacy programs, such a unit never finishes starting and blocks every other user of the lock.
pub(super) fn may_hang(unit: &str) -> bool {
    unit.contains("{ rules; $1 -w -S INPUT | place; } | $1-restore")
}

/// Whether the chain or the jump to it exists.
pub(super) fn exists(active: &ActiveRules) -> bool {
    active.contains(JUMP) || active.contains("-N SDDC-PVE")
}

/// Whether the jump exists and the chain contains exactly these rules.
pub(super) fn is_loaded(active: &ActiveRules, rules: &[Rule]) -> bool {
    let desired = rules.iter().filter(|rule| rule.is_ipv6 == active.is_ipv6);
    let desired = desired.flat_map(|rule| rule.listing("SDDC-PVE", "ACCEPT"));
    let actual = active.text.lines().filter(|line| line.starts_with("-A SDDC-PVE "));
    active.contains(JUMP) && desired.eq(actual.map(str::to_owned))
}

/// Returns the input for `iptables-restore --noflush` that removes the chain, or `None` if the chain does not exist.
pub(super) fn removal(active: &ActiveRules) -> Option<String> {
    let jumps = active.text.lines().filter(|line| *line == JUMP).count();
    let jumps = "-D INPUT -j SDDC-PVE\n".repeat(jumps);
    exists(active).then(|| format!("*filter\n{jumps}-F SDDC-PVE\n-X SDDC-PVE\nCOMMIT\n"))
}
