//! `corosync-cmapctl`: the link latencies that knet, corosync's transport, measures continuously with its own pings,
//! and the configuration that corosync is running with.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use host::{Cmd, Node};
use regex::Regex;

use crate::corosync_query;

/// The round-trip time to one node on one link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Latency {
    /// The ID of the remote node.
    pub nodeid: u32,
    /// The link number.
    pub link: u8,
    /// The recent average (cmap_keys(8), `latency_ave`).
    pub microseconds: u32,
}

/// Queries the latencies. The list is empty if corosync is not running or does not use knet.
pub fn latencies(node: &Node, timeout: Duration) -> anyhow::Result<Vec<Latency>> {
    let cmd = Cmd::new("corosync-cmapctl", ["-m", "stats", "stats.knet."], timeout);
    Ok(parse_latencies(&corosync_query::run(node, &cmd)?))
}

/// Parses lines such as `stats.knet.node2.link0.latency_ave (u32) = 926`. A latency of 0 is omitted: it is reported for
/// the local node, and for any other node until its first reply.
pub fn parse_latencies(text: &str) -> Vec<Latency> {
    static LATENCY: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?m)^stats\.knet\.node(\d+)\.link(\d+)\.latency_ave \(u32\) = (\d+)\s*$")
            .expect("the pattern is valid")
    });
    let latencies = LATENCY.captures_iter(text).filter_map(|captures| {
        let (_, [nodeid, link, microseconds]) = captures.extract();
        let microseconds = microseconds.parse().ok()?;
        Some(Latency { nodeid: nodeid.parse().ok()?, link: link.parse().ok()?, microseconds })
    });
    latencies.filter(|latency| latency.microseconds > 0).collect()
}

/// The configuration that corosync is running with, which can differ from corosync.conf.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loaded {
    /// The config version on each joined member, by node ID.
    pub config_versions: BTreeMap<u32, u64>,
    /// The link addresses in the local corosync's node list, by node name and link number.
    pub addresses: BTreeMap<String, BTreeMap<u8, String>>,
}

/// Queries the running configuration. It is empty if corosync is not running.
pub fn loaded(node: &Node, timeout: Duration) -> anyhow::Result<Loaded> {
    let cmd = Cmd::new("corosync-cmapctl", ["runtime.members", "nodelist.node"], timeout);
    let text = corosync_query::run(node, &cmd)?;
    Ok(Loaded { config_versions: parse_config_versions(&text), addresses: parse_addresses(&text) })
}

/// Parses lines such as `nodelist.node.0.ring0_addr (str) = 10.10.1.21`. An entry without a name is omitted.
pub fn parse_addresses(text: &str) -> BTreeMap<String, BTreeMap<u8, String>> {
    static ENTRY: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?m)^nodelist\.node\.(\d+)\.(name|ring\d_addr) \(str\) = (.*?)\s*$")
            .expect("the pattern is valid")
    });
    let mut entries = BTreeMap::<&str, (Option<&str>, BTreeMap<u8, String>)>::new();
    for captures in ENTRY.captures_iter(text) {
        let (_, [position, key, value]) = captures.extract();
        let (name, links) = entries.entry(position).or_default();
        match key.trim_matches(|character: char| !character.is_ascii_digit()).parse() {
            Ok(number) => _ = links.insert(number, value.to_owned()),
            Err(_) => *name = Some(value),
        }
    }
    entries.into_values().filter_map(|(name, links)| Some((name?.to_owned(), links))).collect()
}

/// Parses lines such as `runtime.members.2.config_version (u64) = 3` (cmap_keys(8)). corosync keeps the last version of
/// a member that has left; such entries are omitted.
pub fn parse_config_versions(text: &str) -> BTreeMap<u32, u64> {
    static MEMBER: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?m)^runtime\.members\.(\d+)\.(status|config_version) \(\w+\) = (.*?)\s*$")
            .expect("the pattern is valid")
    });
    let values = |requested_key: &'static str| {
        MEMBER.captures_iter(text).filter_map(move |captures| {
            let (_, [id, key, value]) = captures.extract();
            (key == requested_key).then_some((id.parse::<u32>().ok()?, value))
        })
    };
    let statuses: BTreeMap<u32, &str> = values("status").collect();
    values("config_version")
        .filter(|(id, _)| statuses.get(id) == Some(&"joined"))
        .filter_map(|(id, version)| Some((id, version.parse().ok()?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use fake::golden;

    use super::*;

    #[test]
    fn config_versions_are_reported_for_joined_members_only() {
        let parse_case = |case: &str| parse_config_versions(&golden::stdout(case));
        assert_eq!(parse_case("12-three-nodes/pve1/cmapctl-membership"), [(1, 3), (2, 3), (3, 3)].into());
        assert_eq!(parse_case("15-no-quorum/cmapctl-membership"), [(1, 10)].into());
        assert_eq!(parse_case("01-standalone/cmapctl"), BTreeMap::new());
    }

    #[test]
    fn addresses_are_reported_by_node_name_and_link() {
        let addresses = parse_addresses(&golden::stdout("12-three-nodes/pve1/cmapctl-nodelist"));
        assert_eq!(addresses.keys().collect::<Vec<_>>(), ["pve1", "pve2", "pve3"]);
        assert_eq!(addresses["pve3"], [(0, "10.88.0.13".to_owned())].into());
    }

    #[test]
    fn latencies_are_reported_by_node_and_link_without_the_local_node() {
        let parse_case = |case: &str| {
            let latencies = parse_latencies(&golden::stdout(case)).into_iter();
            latencies.map(|latency| (latency.nodeid, latency.link, latency.microseconds)).collect::<Vec<_>>()
        };
        assert_eq!(parse_case("12-three-nodes/pve1/cmapctl-stats-knet"), [(2, 0, 926), (3, 0, 2257)]);
        assert_eq!(parse_case("05-single-node/cmapctl-stats-knet"), []);
    }

    #[test]
    fn no_latencies_are_reported_without_knet() {
        assert_eq!(parse_latencies("Can't get value of stats.knet.. Error CS_ERR_NOT_EXIST\n"), []);
    }
}
