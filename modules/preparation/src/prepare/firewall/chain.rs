//! The chain SDDC-PVE and the unit that loads it, for nodes that pve-firewall does not filter.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::Live;
use super::rule::Rule;

const JUMP: &str = "-A INPUT -j SDDC-PVE";

/// Names the controllers among the sources, for the next run.
const CONTROLLERS: &str = "# Controllers that the other rules would shut out: ";

/// A shell reads what comes before the rules; `%` and `\` would have a meaning for systemd.
const HEAD: &str = "\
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

/// Where the chain is entered: behind rules that drop a single address, before the first that may drop more. What accepts,
/// logs, or drops packets of no connection does not matter; nor do fail2ban's chains, which drop single addresses.
///
/// The legacy programs, which pve-firewall.service selects, share a lock, and `iptables-restore` holds it while it reads its
/// input: whatever asks iptables has to end before that begins.
const PLACE: &str = r#"place() { awk '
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

/// The unit's text.
pub(super) fn unit(rules: &[Rule], controllers: &BTreeSet<SocketAddr>) -> String {
    let mut text = HEAD.to_owned();
    if !controllers.is_empty() {
        let all: Vec<String> = controllers.iter().map(SocketAddr::to_string).collect();
        text.insert_str(0, &format!("{CONTROLLERS}{}\n", all.join(" ")));
    }
    let mut feed = |line: &str| text.push_str(&format!("StandardInputText={line}\n"));
    ["rules() { cat <<END", "*filter", ":SDDC-PVE - [0:0]"].into_iter().for_each(&mut feed);
    for rule in rules {
        let family = if rule.is_ipv6 { 6 } else { 4 };
        let sources = match rule.sources.is_empty() {
            true => String::new(),
            false => format!("-s {} ", rule.sources.join(",")),
        };
        feed(&format!("-{family} -A SDDC-PVE {sources}{} -j ACCEPT", rule.matches()));
    }
    ["END", "}"].into_iter().chain(PLACE.lines()).for_each(&mut feed);
    text.push_str("\n[Install]\nWantedBy=multi-user.target\n");
    text
}

/// The controllers that a unit lets in.
pub(super) fn controllers(unit: &str) -> BTreeSet<SocketAddr> {
    let named = unit.lines().find_map(|line| line.strip_prefix(CONTROLLERS)).unwrap_or_default();
    named.split(' ').filter_map(|text| text.parse().ok()).collect()
}

/// Whether a unit opens a port to everybody, as that of an earlier release does.
pub(super) fn is_open_to_all(unit: &str) -> bool {
    unit.lines().any(|line| line.contains("-A SDDC-PVE ") && !line.contains(" -s "))
}

/// Whether a unit of this text, written by an earlier release, waits for the lock that its own `iptables-restore` holds: with the
/// legacy programs it never starts, and nobody else gets the lock.
pub(super) fn may_hang(unit: &str) -> bool {
    unit.contains("{ rules; $1 -w -S INPUT | place; } | $1-restore")
}

/// Whether the chain is entered, or there at all.
pub(super) fn is_there(live: &Live) -> bool {
    live.has(JUMP) || live.has("-N SDDC-PVE")
}

/// Whether the chain is entered and has these rules and no others.
pub(super) fn is_loaded(live: &Live, rules: &[Rule]) -> bool {
    let wanted = rules.iter().filter(|rule| rule.is_ipv6 == live.is_ipv6);
    let wanted = wanted.flat_map(|rule| rule.listed("SDDC-PVE", "ACCEPT"));
    let there = live.text.lines().filter(|line| line.starts_with("-A SDDC-PVE "));
    live.has(JUMP) && wanted.eq(there.map(str::to_owned))
}

/// What `iptables-restore --noflush` reads to take the chain away, where it is.
pub(super) fn removal(live: &Live) -> Option<String> {
    let jumps = live.text.lines().filter(|line| *line == JUMP).count();
    let jumps = "-D INPUT -j SDDC-PVE\n".repeat(jumps);
    is_there(live).then(|| format!("*filter\n{jumps}-F SDDC-PVE\n-X SDDC-PVE\nCOMMIT\n"))
}
