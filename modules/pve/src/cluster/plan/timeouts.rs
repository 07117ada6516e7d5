//! Whether high availability outlasts the time in which corosync forms a new membership: it grows with each node.

use std::time::Duration;

use crate::formats::corosync_conf::CorosyncConf;

/// corosync.conf(5): the defaults of `token` and `token_coefficient`, in milliseconds.
const TOKEN: u64 = 3000;
const COEFFICIENT: u64 = 650;
/// Proxmox VE's watchdog resets a node after 60 seconds (pve-ha-manager, watchdog-mux.c), which began up to 10 before the node was lost.
const PATIENCE: Duration = Duration::from_secs(50);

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

/// Why a cluster should not have so many nodes as it is configured.
pub(super) fn fault(conf: &CorosyncConf, nodes: usize) -> Option<String> {
    let takes = membership(conf, nodes);
    let remedy = match set(conf, "token_coefficient").unwrap_or(COEFFICIENT) > SMALL {
        true => "set \"token_coefficient: 125\"",
        false => "lower \"token\" and \"consensus\"",
    };
    (takes > PATIENCE).then(|| {
        format!(
            "with {nodes} nodes corosync needs {} s to recover from a node failure, and high availability resets all nodes \
             after 60 s: {remedy} in totem {{ }} of /etc/pve/corosync.conf, with config_version one higher, and run this \
             again",
            takes.as_secs()
        )
    })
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
        assert!(fault(&conf(""), 32).is_none() && fault(&conf(""), 33).is_some());
        assert!(fault(&conf("  token_coefficient: 125\n"), 100).is_none());
        // What is small enough already is not advised.
        let slow = fault(&conf("  token: 30000\n  token_coefficient: 125\n"), 3).unwrap();
        assert!(slow.contains("lower \"token\""), "{slow}");
    }
}
