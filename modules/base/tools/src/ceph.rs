//! Queries the Ceph daemons of a node and the state of Ceph, from that node or from another member. If Ceph is not in
//! use, a query only reads ceph.conf and runs no command.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context;
use formats::ceph_conf::{CephConf, DAEMON_TYPES};
use formats::inventory;
use host::{Cmd, Node, RunError};
use serde_json::Value;

/// The path of the cluster-wide ceph.conf.
pub const CONF: &str = "/etc/pve/ceph.conf";
/// The path at which Ceph looks for it. Proxmox VE makes this a link to [`CONF`].
pub const LOCAL_CONF: &str = "/etc/ceph/ceph.conf";
const TIMEOUT: Duration = Duration::from_secs(15);
const MAX_TIMEOUT: Duration = Duration::from_secs(60);
/// The part of a timeout that is reserved for starting the `ceph` program.
const STARTUP_TIME: Duration = Duration::from_secs(5);
/// The placeholder in a list of daemons when the node's OSDs cannot be determined.
const UNKNOWN_OSDS: &str = "an unknown number of OSDs, because Ceph does not respond (ceph -s)";

/// Reads the cluster's ceph.conf. It is empty if the file does not exist.
pub fn conf(node: &Node) -> anyhow::Result<CephConf> {
    Ok(CephConf::parse(&node.pmxcfs().read(CONF)?.unwrap_or_default()))
}

/// Lists the daemons on this node, such as `osd.2`, by their data directories (`/var/lib/ceph/mon/ceph-pve1`).
pub fn local_daemons(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut daemons = Vec::new();
    for kind in DAEMON_TYPES {
        let dir = format!("/var/lib/ceph/{kind}");
        if !node.exists(&dir) {
            continue;
        }
        for name in node.list(&dir)? {
            // A destroyed OSD leaves an empty directory behind.
            let has_data = || node.list(&format!("{dir}/{name}")).is_ok_and(|content| !content.is_empty());
            if let Some(id) = name.strip_prefix("ceph-").filter(|_| has_data()) {
                daemons.push(format!("{kind}.{id}"));
            }
        }
    }
    Ok(daemons)
}

/// Finds the ID of the node's daemon of one type in `daemons`. Proxmox VE names a daemon after its node, but early
/// versions numbered the monitors, and the administrator may choose an ID (PVE/API2/Ceph/MON.pm, `monid`).
pub fn daemon_id<'h>(daemons: &'h [String], kind: &str, node_name: &str) -> Option<&'h str> {
    let ids = || daemons.iter().filter_map(|daemon| daemon.strip_prefix(kind)?.strip_prefix('.'));
    ids().find(|id| *id == node_name).or_else(|| ids().next())
}

/// Lists the daemons on another node, which may be offline. If Ceph cannot be queried, falls back to `ceph.conf`, which
/// lists only monitors and metadata servers.
pub fn daemons_on(node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
    let conf = conf(node)?;
    if !conf.has_monitors() {
        return Ok(Vec::new());
    }
    let unknown_osds = match node.run(&command(&["node", "ls", "--format", "json"], TIMEOUT)) {
        Ok(output) if output.is_success() => {
            let nodes: Value = serde_json::from_str(output.stdout.trim())
                .context("ceph node ls did not print valid JSON")?;
            return Ok(parse_node_ls(&nodes, name));
        }
        // Ceph is not installed on this member.
        Err(RunError::NotFound { .. }) => None,
        Ok(_) | Err(RunError::TimedOut { .. }) => Some(UNKNOWN_OSDS.to_owned()),
        Err(error) => return Err(error.into()),
    };
    Ok(conf.daemons_on(name).into_iter().chain(unknown_osds).collect())
}

/// Lists the daemons of a node, including those that are not running. Ceph's own list omits managers and metadata
/// servers that are down.
pub fn all_daemons_on(node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
    let daemons = daemons_on(node, name)?;
    anyhow::ensure!(
        !daemons.iter().any(|entry| entry == UNKNOWN_OSDS),
        "Ceph does not respond: see \"ceph -s\""
    );
    let mut stopped_daemons = conf(node)?.daemons_on(name);
    stopped_daemons.retain(|daemon| daemon.starts_with("mds."));
    let manager = format!("mgr.{name}");
    let has_key =
        || node.run(&command(&["auth", "get", &manager], TIMEOUT)).is_ok_and(|output| output.is_success());
    stopped_daemons.extend((is_used(node)? && has_key()).then(|| manager.clone()));
    stopped_daemons.retain(|daemon| !daemons.contains(daemon));
    Ok([daemons, stopped_daemons].concat())
}

/// Extracts one node's daemons from the output of `ceph node ls`, which groups them by type and host: `{"osd": {"pve1":
/// [0, 3]}}`.
fn parse_node_ls(nodes: &Value, name: &str) -> Vec<String> {
    let mut daemons = Vec::new();
    for kind in DAEMON_TYPES {
        let hosts = nodes[kind].as_object().into_iter().flatten();
        let matching = hosts.filter(|(host, _)| inventory::node_name(host) == name);
        for id in matching.filter_map(|(_, ids)| ids.as_array()).flatten() {
            daemons.push(format!("{kind}.{}", id.as_str().map_or_else(|| id.to_string(), str::to_owned)));
        }
    }
    daemons
}

/// Whether the cluster uses Ceph, which is the case once it has a monitor.
pub fn is_used(node: &Node) -> anyhow::Result<bool> {
    Ok(!monitors(node)?.is_empty())
}

/// Returns the monitor addresses from the cluster's ceph.conf.
pub fn monitors(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(conf(node)?.monitors())
}

/// Returns the output of `ceph status`, or `None` if Ceph is not in use or not installed on this member.
pub fn status(node: &Node, timeout: Duration) -> anyhow::Result<Option<Value>> {
    if !is_used(node)? {
        return Ok(None);
    }
    let output = match node.run(&command_with_clamped_timeout(&["status", "--format", "json"], timeout)) {
        Err(RunError::NotFound { .. }) => return Ok(None),
        output => output?,
    };
    let status = serde_json::from_str(output.stdout.trim()).ok().filter(|_| output.is_success());
    status.map(Some).with_context(|| format!("Ceph does not respond: {}", output.tail().replace('\n', " | ")))
}

/// Returns the number of OSDs that are up, or 0 if Ceph is not in use.
pub fn osds_up(node: &Node) -> anyhow::Result<u64> {
    Ok(status(node, TIMEOUT)?.unwrap_or_default()["osdmap"]["num_up_osds"].as_u64().unwrap_or(0))
}

/// Returns the reason why some data is currently unavailable. This queries the manager, because after a cold start the
/// monitors still report the state from before the shutdown.
pub fn unavailable_reason(node: &Node) -> anyhow::Result<Option<String>> {
    let pg_stat = query(node, &["pg", "stat"])?;
    let states = pg_stat["pg_summary"]["num_pg_by_state"].as_array().into_iter().flatten();
    let is_served = |state: &&Value| {
        let flags: Vec<_> = state["name"].as_str().unwrap_or_default().split('+').collect();
        flags.contains(&"active") && !flags.contains(&"stale")
    };
    let count: u64 = states.filter(|state| !is_served(state)).filter_map(|state| state["num"].as_u64()).sum();
    Ok(match (pg_stat["pg_ready"] == true, count) {
        (false, _) => Some("the Ceph manager has not received reports from all OSDs".to_owned()),
        (true, 0) => None,
        (true, _) => Some(format!("{count} Ceph placement groups are not active")),
    })
}

/// Whether the `noout` flag is set for all OSDs.
pub fn is_noout(node: &Node) -> anyhow::Result<bool> {
    Ok(has_noout(&query(node, &["osd", "dump"])?["flags_set"]))
}

/// Sets or clears the `noout` flag for all OSDs.
pub fn set_noout(node: &Node, is_set: bool) -> anyhow::Result<()> {
    node.run_ok(&command(&["osd", if is_set { "set" } else { "unset" }, "noout"], TIMEOUT)).map(drop)
}

/// Whether the `noautoscale` flag pauses the PG autoscaler for all pools.
pub fn is_noautoscale(node: &Node) -> anyhow::Result<bool> {
    let osd_map = query(node, &["osd", "dump"])?;
    Ok(osd_map["flags_set"].as_array().is_some_and(|flags| flags.iter().any(|flag| flag == "noautoscale")))
}

/// Sets or clears the `noautoscale` flag. `ceph osd pool set noautoscale` is not used, because it needs an active
/// manager and also overwrites `osd_pool_default_pg_autoscale_mode` (Ceph, `mgr/pg_autoscaler/module.py`).
pub fn set_noautoscale(node: &Node, is_set: bool) -> anyhow::Result<()> {
    node.run_ok(&command(&["osd", if is_set { "set" } else { "unset" }, "noautoscale"], TIMEOUT)).map(drop)
}

/// Lists the Ceph health checks that report lost redundancy or unavailable data. The list is empty if Ceph is not in
/// use. Other warnings, for example about versions or manager modules, are ignored because a cluster may have them
/// permanently.
pub fn risks(node: &Node) -> anyhow::Result<Vec<String>> {
    if !is_used(node)? {
        return Ok(Vec::new());
    }
    let output = match node.run(&command(&["health", "--format", "json"], TIMEOUT)) {
        // Ceph is not installed on this member.
        Err(RunError::NotFound { .. }) => return Ok(Vec::new()),
        Err(RunError::TimedOut { .. }) => return Ok(vec!["it does not respond".to_owned()]),
        output => output?,
    };
    let Ok(health) = serde_json::from_str::<Value>(output.stdout.trim()) else {
        return Ok(vec!["it does not respond".to_owned()]);
    };
    let checks = health["checks"].as_object().into_iter().flatten();
    let is_risk = |id: &str, check: &Value| {
        let is_error = check["severity"] == "HEALTH_ERR" && id != MODULE_ERROR && !is_old_key_check(id);
        check["muted"] != true && (is_error || RISK_PREFIXES.iter().any(|prefix| id.starts_with(prefix)))
    };
    let describe = |(id, check): (&String, &Value)| {
        let text = check["summary"]["message"].as_str().unwrap_or_default();
        is_risk(id, check).then(|| format!("{id} ({text})"))
    };
    Ok(checks.filter_map(describe).collect())
}

/// Whether Ceph reports that its keys must be replaced with a newer type.
pub fn has_old_keys(node: &Node) -> anyhow::Result<bool> {
    let status = status(node, TIMEOUT)?.unwrap_or_default();
    Ok(status["health"]["checks"]
        .as_object()
        .is_some_and(|checks| checks.keys().any(|id| is_old_key_check(id))))
}

/// Whether a health check is about outdated key types. Since 19.2.6, Ceph reports the keys of earlier versions as an
/// error, but continues to work with them. They can only be replaced once all nodes are updated.
pub fn is_old_key_check(id: &str) -> bool {
    id.starts_with("AUTH_INSECURE_") && !id.contains("GLOBAL_ID")
}

/// Reports whether Proxmox VE is currently restarting Ceph daemons, in which case no other daemon may be stopped. This
/// is either a rolling restart or a key rotation. Each has an entry in Ceph's config-key store, which is left behind if
/// the task is killed (PVE/Ceph/Services.pm, `acquire_cluster_bulk_restart_lock`). Fails if Ceph does
/// not respond, which may itself be the effect of such a restart.
pub fn bulk_restarts(node: &Node) -> anyhow::Result<Vec<String>> {
    if !is_used(node)? {
        return Ok(Vec::new());
    }
    let entries = match query(node, &["config-key", "dump", BULK_RESTART_PREFIX]) {
        // Ceph is not installed on this member.
        Err(error) if matches!(error.downcast_ref::<RunError>(), Some(RunError::NotFound { .. })) => {
            return Ok(Vec::new());
        }
        entries => entries.context("cannot determine whether Proxmox VE is restarting Ceph daemons")?,
    };
    let now = node.now().duration_since(UNIX_EPOCH)?.as_secs();
    let describe = |(key, text): (&String, &Value)| {
        let entry: Value = serde_json::from_str(text.as_str()?).ok()?;
        let (_, lifetime) = BULK_RESTART_LIFETIMES.iter().find(|(kind, _)| {
            key.strip_prefix(BULK_RESTART_PREFIX).is_some_and(|rest| rest.starts_with(kind))
        })?;
        (now.saturating_sub(entry["timestamp"].as_u64()?) < *lifetime).then(|| {
            format!("Proxmox VE is restarting Ceph daemons: wait until it has finished or, if its task was killed, run \
                 \"ceph config-key rm {key}\"")
        })
    };
    Ok(entries.as_object().into_iter().flatten().filter_map(describe).take(1).collect())
}

/// The prefix of the config keys that Proxmox VE writes during such a restart.
const BULK_RESTART_PREFIX: &str = "pve/ceph-bulk-restart/";
/// How many seconds each kind of entry remains valid. A lock is valid for as long as Proxmox VE honours it, and a
/// node's progress entry for as long as the restart of one OSD may take.
const BULK_RESTART_LIFETIMES: [(&str, u64); 2] = [("lock/", 4 * 3600), ("node/", 1800)];

/// The health check for a failed manager module, which Ceph reports as an error.
const MODULE_ERROR: &str = "MGR_MODULE_ERROR";

/// The prefixes of the health checks that indicate lost redundancy (Ceph manual, "Health checks").
const RISK_PREFIXES: [&str; 15] = [
    "MON_DOWN",
    "OSD_DOWN",
    "OSD_HOST_DOWN",
    "OSD_ORPHAN",
    "OSD_FULL",
    "OSD_BACKFILLFULL",
    "PG_AVAILABILITY",
    "PG_DEGRADED",
    "PG_DAMAGED",
    "PG_RECOVERY",
    "PG_BACKFILL",
    "OBJECT_UNFOUND",
    "FS_DEGRADED",
    "MDS_ALL_DOWN",
    "SLOW_OPS",
];

/// Lists the reasons why this node's Ceph daemons cannot be stopped temporarily. The list is empty if the node has no
/// daemons.
pub fn stop_blockers(node: &Node, node_name: &str) -> anyhow::Result<Vec<String>> {
    stop_blockers_for(node, node_name, &DAEMON_TYPES)
}

/// Like [`stop_blockers`], but only for daemons of the given types.
pub fn stop_blockers_for(node: &Node, node_name: &str, kinds: &[&str]) -> anyhow::Result<Vec<String>> {
    let mut daemons = local_daemons(node)?;
    daemons.retain(|daemon| kinds.iter().any(|kind| daemon.starts_with(kind)));
    let osds: Vec<&str> = daemons.iter().filter_map(|daemon| daemon.strip_prefix("osd.")).collect();
    let mut queries = Vec::new();
    if !osds.is_empty() {
        queries.push(["osd", "ok-to-stop"].into_iter().chain(osds).collect());
    }
    for kind in ["mon", "mds"] {
        queries.extend(daemon_id(&daemons, kind, node_name).map(|id| vec![kind, "ok-to-stop", id]));
    }
    let mut reasons = Vec::new();
    for query in queries {
        reasons.extend(stop_refusal(&ceph_output(node, &query)?));
    }
    Ok(reasons)
}

/// Returns the reason for the refusal if `ok-to-stop` exited with an error. Standard error is preferred,
/// because the rest of the output lists every placement group.
pub fn stop_refusal(output: &host::Output) -> Option<String> {
    let reason =
        if output.stderr.trim().is_empty() { output.tail() } else { output.stderr.trim().to_owned() };
    (!output.is_success()).then(|| reason.replace('\n', " | "))
}

/// Whether `noout` applies to a node, so that Ceph does not rebalance the node's data while it is down.
pub fn is_node_noout(node: &Node, name: &str) -> anyhow::Result<bool> {
    let osd_map = query(node, &["osd", "dump"])?;
    Ok(has_noout(&osd_map["flags_set"]) || has_noout(&osd_map["crush_node_flags"][name]))
}

fn has_noout(flags: &Value) -> bool {
    flags.as_array().is_some_and(|flags| flags.iter().any(|flag| flag == "noout"))
}

/// Runs a `ceph` command that prints JSON.
pub fn query(node: &Node, args: &[&str]) -> anyhow::Result<Value> {
    let output = ceph_output(node, &[args, &["--format", "json"]].concat())?;
    serde_json::from_str(output.stdout.trim())
        .ok()
        .with_context(|| format!("Ceph does not respond: {}", output.tail().replace('\n', " | ")))
}

/// Sets or clears `noout` for one node, which keeps Ceph from rebalancing the node's data while it is down.
pub fn set_node_noout(node: &Node, name: &str, is_set: bool) -> anyhow::Result<()> {
    let verb = if is_set { "set-group" } else { "unset-group" };
    let output = ceph_output(node, &["osd", verb, "noout", name])?;
    anyhow::ensure!(
        output.is_success(),
        "ceph osd {verb} did not succeed: {}",
        output.tail().replace('\n', " | ")
    );
    Ok(())
}

fn ceph_output(node: &Node, args: &[&str]) -> anyhow::Result<host::Output> {
    Ok(node.run(&command(args, TIMEOUT))?)
}

/// Builds a `ceph` command. The configuration is passed explicitly, because a node on which `pveceph` has never run has
/// no link to it in /etc/ceph. The connection timeout is required because the program hangs forever if the monitors
/// have no quorum.
pub fn command(args: &[&str], timeout: Duration) -> Cmd {
    let connect_timeout = timeout.saturating_sub(STARTUP_TIME).as_secs().max(1).to_string();
    let args =
        ["--conf", CONF, "--connect-timeout", &connect_timeout].into_iter().chain(args.iter().copied());
    Cmd::new("ceph", args, timeout)
}

/// Like [`command`], but keeps the timeout between 15 and 60 s. Busy monitors respond slowly, so a query needs some
/// time even if the caller has little left.
pub fn command_with_clamped_timeout(args: &[&str], timeout: Duration) -> Cmd {
    command(args, timeout.clamp(TIMEOUT, MAX_TIMEOUT))
}

/// Whether a list of daemons contains, or may contain, an OSD, which means that the node stores data.
pub fn has_osd(daemons: &[String]) -> bool {
    daemons.iter().any(|daemon| daemon.starts_with("osd.") || daemon == UNKNOWN_OSDS)
}

/// Returns instructions for removing Ceph from a node.
pub fn removal_hint(name: &str) -> String {
    format!(
        "sddc.pve.ceph -e pve_ceph_drain={name} moves the node's data to other nodes first; -e pve_ceph_destroy=ID \
         (\"ceph fsid\") removes Ceph entirely, with all its data"
    )
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    const CONF_TEXT: &str = "[global]\n\tmon_host = 10.88.0.11 10.88.0.12\n\n[client]\n\tkeyring = \
                        /etc/pve/priv/$cluster.$name.keyring\n\n[mds.pve2]\n\thost = pve2\n\n[mon.pve1]\n\tpublic_addr = \
                        10.88.0.11\n\n[mon.pve2]\n\tpublic_addr = 10.88.0.12\n";
    const NODE_LS: &str = "ceph --conf /etc/pve/ceph.conf --connect-timeout 10 node ls --format json";

    #[test]
    fn no_command_runs_without_ceph() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        assert_eq!(daemons_on(&fake.node(), "pve2").unwrap(), Vec::<String>::new());
        // This is the state right after "pveceph init".
        fake.write(CONF, "[global]\n\tfsid = 51041d9a\n");
        assert_eq!(daemons_on(&fake.node(), "pve2").unwrap(), Vec::<String>::new());
        assert!(fake.calls().is_empty());
    }

    #[test]
    fn member_lists_the_daemons_of_an_offline_node() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(CONF, CONF_TEXT);
        let nodes = r#"{"mon":{"pve1":["pve1"],"pve2":["pve2"]},"osd":{"pve1":[0],"pve2":[1,4],"pve21":[5]},"mds":{},"mgr":{"pve2":["pve2"]}}"#;
        fake.answer(NODE_LS, 0, &format!("\n{nodes}\n"));
        assert_eq!(daemons_on(&fake.node(), "pve2").unwrap(), ["osd.1", "osd.4", "mgr.pve2", "mon.pve2"]);
        assert!(daemons_on(&fake.node(), "pve3").unwrap().is_empty());
    }

    #[test]
    fn any_node_may_have_osds_when_ceph_does_not_respond() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(CONF, CONF_TEXT);
        fake.answer(NODE_LS, 1, "");
        assert_eq!(daemons_on(&fake.node(), "pve2").unwrap(), ["mds.pve2", "mon.pve2", UNKNOWN_OSDS]);
        assert_eq!(daemons_on(&fake.node(), "pve3").unwrap(), [UNKNOWN_OSDS]);
    }

    #[test]
    fn only_lost_redundancy_is_a_risk() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        assert!(risks(&fake.node()).unwrap().is_empty() && fake.calls().is_empty());
        fake.write(CONF, CONF_TEXT);
        let health = r#"{"status":"HEALTH_WARN","checks":{"MON_DISK_LOW":{"severity":"HEALTH_WARN","summary":{"message":"low"}},
            "AUTH_INSECURE_SERVICE_KEY_TYPE":{"severity":"HEALTH_ERR"},"MGR_MODULE_ERROR":{"severity":"HEALTH_ERR"},"PG_DEGRADED":{"severity":"HEALTH_WARN","muted":true},
            "OSD_DOWN":{"severity":"HEALTH_WARN","summary":{"message":"1 osds down","count":1},"muted":false}},"mutes":[]}"#;
        fake.answer("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 health --format json", 0, health);
        assert_eq!(risks(&fake.node()).unwrap(), ["OSD_DOWN (1 osds down)"]);
        fake.answer("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 health --format json", 1, "");
        assert_eq!(risks(&fake.node()).unwrap(), ["it does not respond"]);
    }

    #[test]
    fn local_daemons_are_found_by_their_data_directories() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        assert!(local_daemons(&fake.node()).unwrap().is_empty());
        fake.write("/var/lib/ceph/osd/ceph-1/whoami", "1");
        fake.write("/var/lib/ceph/mon/ceph-pve2/keyring", "");
        std::fs::create_dir_all(fake.path("/var/lib/ceph/osd/ceph-7")).unwrap();
        let daemons = local_daemons(&fake.node()).unwrap();
        assert_eq!(daemons, ["osd.1", "mon.pve2"]);
    }

    #[test]
    fn ok_to_stop_decides_whether_a_node_can_be_stopped() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        assert!(stop_blockers(&fake.node(), "pve2").unwrap().is_empty() && fake.calls().is_empty());
        fake.write("/var/lib/ceph/osd/ceph-1/whoami", "1");
        fake.write("/var/lib/ceph/osd/ceph-4/whoami", "4");
        fake.write("/var/lib/ceph/mon/ceph-pve2/keyring", "");
        fake.answer(
            "ceph --conf /etc/pve/ceph.conf --connect-timeout 10 osd ok-to-stop 1 4",
            16,
            "5 PGs would be inactive",
        );
        fake.answer("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 mon ok-to-stop pve2", 0, "");
        assert_eq!(stop_blockers(&fake.node(), "pve2").unwrap(), ["5 PGs would be inactive"]);
        // Early versions of Proxmox VE gave monitors numeric IDs.
        std::fs::remove_dir_all(fake.path("/var/lib/ceph/mon/ceph-pve2")).unwrap();
        fake.write("/var/lib/ceph/mon/ceph-0/keyring", "");
        fake.answer("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 mon ok-to-stop 0", 0, "");
        fake.write("/var/lib/ceph/mds/ceph-pve2/keyring", "");
        let mds = "ceph --conf /etc/pve/ceph.conf --connect-timeout 10 mds ok-to-stop pve2";
        fake.answer(mds, 16, "it is the last one");
        assert_eq!(
            stop_blockers(&fake.node(), "pve2").unwrap(),
            ["5 PGs would be inactive", "it is the last one"]
        );
    }

    #[test]
    fn output_of_both_ceph_releases_is_parsed() {
        for release in fake::ceph::RELEASES {
            let (fake, _) = fake::ceph::member(release);
            let node = fake.node();
            assert_eq!(daemons_on(&node, "pve1").unwrap(), ["osd.0", "mds.pve1", "mgr.pve1", "mon.pve1"]);
            assert_eq!((osds_up(&node).unwrap(), unavailable_reason(&node).unwrap()), (3, None));
            // The captured output of Ceph 20 has HEALTH_ERR.
            assert!(risks(&node).unwrap().is_empty() && !is_node_noout(&node, "pve1").unwrap());
            assert_eq!(has_old_keys(&node).unwrap(), release == 20);
        }
    }

    #[test]
    fn bulk_restart_is_reported_until_its_entry_is_stale() {
        let (fake, answers) = fake::ceph::member(20);
        let now = fake.node().now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        for (key, age, is_reported) in [
            ("lock/cluster-mon", 14_000, true),
            ("lock/cluster-mon", 15_000, false),
            ("node/pve2", 60, true),
            ("node/pve2", 2000, false),
        ] {
            let entry = serde_json::json!({"host": "pve2", "timestamp": now - age}).to_string();
            let mut answers = answers.lock().unwrap();
            answers[format!("config-key dump {BULK_RESTART_PREFIX}")] =
                serde_json::json!({format!("{BULK_RESTART_PREFIX}{key}"): entry});
            drop(answers);
            assert_eq!(
                bulk_restarts(&fake.node()).unwrap().concat().contains(key),
                is_reported,
                "{key} {age}"
            );
        }
    }

    #[test]
    fn stop_refusal_omits_the_placement_group_list() {
        let (stdout, stderr) =
            (r#"{"unknown_pgs":["1.0"]}"#.to_owned(), "Error EAGAIN: 1 pgs have unknown state\n".to_owned());
        let output = host::Output { code: Some(11), stdout, stderr };
        assert_eq!(stop_refusal(&output).as_deref(), Some("Error EAGAIN: 1 pgs have unknown state"));
    }

    #[test]
    fn noout_applies_when_set_for_the_node_or_globally() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let dump = "ceph --conf /etc/pve/ceph.conf --connect-timeout 10 osd dump --format json";
        for (dump_output, is_set) in [
            (r#"{"flags_set":["sortbitwise"],"crush_node_flags":{"pve1":["noout"]}}"#, false),
            (r#"{"flags_set":[],"crush_node_flags":{"pve2":["noout"]}}"#, true),
            (r#"{"flags_set":["noout"],"crush_node_flags":{}}"#, true),
        ] {
            fake.answer(dump, 0, dump_output);
            assert_eq!(is_node_noout(&fake.node(), "pve2").unwrap(), is_set, "{dump_output}");
        }
    }
}
