//! Checks that corosync forms a new membership before the HA watchdog expires. The time required grows with every node.

use std::time::Duration;

use crate::corosync_conf::CorosyncConf;
use crate::finding::Finding;

/// The defaults of `token` and `token_coefficient` in milliseconds (corosync.conf(5)).
const DEFAULT_TOKEN: u64 = 3000;
const DEFAULT_COEFFICIENT: u64 = 650;
/// The limit for the recovery time with HA, according to pvecm(1) in Proxmox VE 9.2. The watchdog resets a node after
/// 60 seconds.
const MAX_RECOVERY_TIME: Duration = Duration::from_secs(45);
/// The recovery time at or above which pvecm(1) recommends shorter timeouts.
const WARNING_THRESHOLD: Duration = Duration::from_secs(30);

/// The `token_coefficient` that `pvecm create` sets for new clusters since pve-cluster 9.1.0.
const RECOMMENDED_COEFFICIENT: u64 = 125;

fn totem_setting(conf: &CorosyncConf, name: &str) -> Option<u64> {
    conf.totem()?.value(name)?.parse().ok()
}

/// Returns how long a cluster of this size takes to recover from a node failure: the token timeout plus the consensus
/// timeout.
fn recovery_time(conf: &CorosyncConf, nodes: usize) -> Duration {
    let coefficient = totem_setting(conf, "token_coefficient").unwrap_or(DEFAULT_COEFFICIENT);
    let token =
        totem_setting(conf, "token").unwrap_or(DEFAULT_TOKEN) + coefficient * nodes.saturating_sub(2) as u64;
    // `consensus` defaults to 1.2 times the token timeout.
    Duration::from_millis(token + totem_setting(conf, "consensus").unwrap_or(token * 6 / 5))
}

fn remedy(conf: &CorosyncConf) -> String {
    let change = if totem_setting(conf, "token_coefficient").unwrap_or(DEFAULT_COEFFICIENT)
        > RECOMMENDED_COEFFICIENT
    {
        "set \"token_coefficient: 125\""
    } else {
        "lower \"token\" and \"consensus\""
    };
    format!("{change} in the totem section of /etc/pve/corosync.conf and increment config_version")
}

fn describe(nodes: usize, duration: Duration) -> String {
    format!(
        "with {nodes} nodes, corosync needs {} s to recover from a node failure, but HA resets all nodes after 60 s",
        duration.as_secs()
    )
}

/// Returns the reason why the configured timeouts are unsafe for a cluster of this size, if any.
pub fn problem(conf: &CorosyncConf, nodes: usize) -> Option<String> {
    let duration = recovery_time(conf, nodes);
    (duration >= MAX_RECOVERY_TIME)
        .then(|| format!("{}: {}, then run this again", describe(nodes, duration), remedy(conf)))
}

/// Checks the timeouts of a cluster that uses HA, based on its current number of nodes.
pub fn finding(conf: &CorosyncConf) -> anyhow::Result<Finding> {
    let nodes = conf.nodes().len();
    let duration = recovery_time(conf, nodes);
    let hint = format!(
        "{}; with corosync older than 3.1.10-pve1, also restart corosync on one node at a time",
        remedy(conf)
    );
    match duration {
        _ if duration >= MAX_RECOVERY_TIME => Finding::failed(describe(nodes, duration), hint),
        _ if duration >= WARNING_THRESHOLD => Finding::warned(describe(nodes, duration), hint),
        _ => Finding::passed(format!("{} s", duration.as_secs())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_defaults_exceed_the_watchdog_limit_in_large_clusters_but_new_ones_do_not() {
        let conf =
            |totem: &str| CorosyncConf::parse(&format!("totem {{\n  version: 2\n{totem}}}\n")).unwrap();
        let seconds = |totem: &str, nodes| recovery_time(&conf(totem), nodes).as_secs();
        assert_eq!([17, 40, 50].map(|nodes| seconds("", nodes)), [28, 60, 75]);
        assert_eq!(seconds("  token_coefficient: 125\n", 50), 19);
        assert_eq!(seconds("  token: 1000\n  consensus: 5000\n", 2), 6);
        assert!(problem(&conf(""), 28).is_none() && problem(&conf(""), 29).is_some());
        assert!(problem(&conf("  token_coefficient: 125\n"), 100).is_none());
        let evaluate = |token: u32| {
            let result = finding(&conf(&format!("  token: {token}\n  consensus: 0\n")));
            let result = Finding::from_check("ha-timeouts", crate::finding::Severity::Error, result);
            (result.is_unmet(), result.is_fatal())
        };
        assert_eq!([29_999, 30_000, 45_000].map(evaluate), [(false, false), (true, false), (true, true)]);
        // The remedy must not recommend a coefficient that is already set.
        let message = problem(&conf("  token: 30000\n  token_coefficient: 125\n"), 3).unwrap();
        assert!(message.contains("lower \"token\""), "{message}");
    }
}
