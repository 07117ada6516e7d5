//! Whether high availability outlasts the time in which corosync forms a new membership: it grows with each node.

use std::time::Duration;

use crate::corosync_conf::CorosyncConf;
use crate::finding::Finding;

/// corosync.conf(5): the defaults of `token` and `token_coefficient`, in milliseconds.
const TOKEN: u64 = 3000;
const COEFFICIENT: u64 = 650;
/// Proxmox VE's watchdog resets a node after 60 seconds. Its manual (pvecm(1), of 9.2) wants less than this with high availability,
const PATIENCE: Duration = Duration::from_secs(45);
/// and suggests shorter time-outs from this on.
const LONG: Duration = Duration::from_secs(30);

/// What `pvecm create` gives new clusters since pve-cluster 9.1.0.
const SMALL: u64 = 125;

fn set(conf: &CorosyncConf, name: &str) -> Option<u64> {
    conf.totem()?.value(name)?.parse().ok()
}

/// How long a cluster of so many nodes takes until it goes on without one that failed: its token is missed, then the others agree.
fn membership(conf: &CorosyncConf, nodes: usize) -> Duration {
    let coefficient = set(conf, "token_coefficient").unwrap_or(COEFFICIENT);
    let token = set(conf, "token").unwrap_or(TOKEN) + coefficient * nodes.saturating_sub(2) as u64;
    // Unless it is set, 1.2 times the token.
    Duration::from_millis(token + set(conf, "consensus").unwrap_or(token * 6 / 5))
}

fn remedy(conf: &CorosyncConf) -> String {
    let change = match set(conf, "token_coefficient").unwrap_or(COEFFICIENT) > SMALL {
        true => "set \"token_coefficient: 125\"",
        false => "lower \"token\" and \"consensus\"",
    };
    format!("{change} in totem {{ }} of /etc/pve/corosync.conf, with config_version one higher")
}

fn described(nodes: usize, takes: Duration) -> String {
    format!(
        "with {nodes} nodes corosync needs {} s to recover from a node failure, and high availability resets all nodes after 60 s",
        takes.as_secs()
    )
}

/// Why a cluster should not have so many nodes as it is configured.
pub fn fault(conf: &CorosyncConf, nodes: usize) -> Option<String> {
    let takes = membership(conf, nodes);
    (takes >= PATIENCE).then(|| format!("{}: {}, and run this again", described(nodes, takes), remedy(conf)))
}

/// The same of a cluster with high availability, as it is.
pub fn finding(conf: &CorosyncConf) -> anyhow::Result<Finding> {
    let nodes = conf.nodes().len();
    let takes = membership(conf, nodes);
    let hint = format!(
        "{}; before corosync 3.1.10-pve1, restart corosync on one node after the other",
        remedy(conf)
    );
    match takes {
        _ if takes >= PATIENCE => Finding::failed(described(nodes, takes), hint),
        _ if takes >= LONG => Finding::warned(described(nodes, takes), hint),
        _ => Finding::passed(format!("{} s", takes.as_secs())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_cluster_outgrows_the_watchdog_and_a_newer_one_does_not() {
        let conf =
            |totem: &str| CorosyncConf::parse(&format!("totem {{\n  version: 2\n{totem}}}\n")).unwrap();
        let seconds = |totem: &str, nodes| membership(&conf(totem), nodes).as_secs();
        assert_eq!([17, 40, 50].map(|nodes| seconds("", nodes)), [28, 60, 75]);
        assert_eq!(seconds("  token_coefficient: 125\n", 50), 19);
        assert_eq!(seconds("  token: 1000\n  consensus: 5000\n", 2), 6);
        assert!(fault(&conf(""), 28).is_none() && fault(&conf(""), 29).is_some());
        assert!(fault(&conf("  token_coefficient: 125\n"), 100).is_none());
        let judged = |token: u32| {
            let found = finding(&conf(&format!("  token: {token}\n  consensus: 0\n")));
            let found = Finding::of_check("ha-timeouts", crate::finding::Severity::Error, found);
            (found.is_unmet(), found.is_fatal())
        };
        assert_eq!([29_999, 30_000, 45_000].map(judged), [(false, false), (true, false), (true, true)]);
        // What is small enough already is not advised.
        let slow = fault(&conf("  token: 30000\n  token_coefficient: 125\n"), 3).unwrap();
        assert!(slow.contains("lower \"token\""), "{slow}");
    }
}
