//! Checks for a cluster that uses Ceph. They share the output of a single `ceph status` call.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context;
use formats::check::Check;
use formats::finding::Finding;
use host::Node;
use serde_json::Value;
use tools::ceph;

use super::Expected;

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// The checks that run if Ceph is in use.
pub(super) const CHECKS: &[Check<CheckFn>] = &[
    Check::error(
        "ceph-monitors",
        "Ceph responds, all monitors are in quorum, and their clocks agree. Ceph checks run only if Ceph is \
         in use.",
        "Bring the monitor nodes online, and check their clocks.",
        monitors,
    ),
    Check::error(
        "ceph-osds",
        "Every OSD is up and in.",
        "Start the OSD on its node, or [replace its \
         disk](ceph.md#replace-a-disk). If an interrupted creation has left an OSD that is \
         not assigned to any node, remove it with `ceph osd purge-new ID --yes-i-really-mean-it`.",
        osds,
    ),
    Check::error(
        "ceph-data",
        "All data can be read and written, and none is damaged.",
        "Bring the missing OSDs back online. `ceph health detail` lists the affected data.",
        |ceph| placement_groups(ceph, "ceph-data"),
    ),
    Check::error(
        "ceph-copies",
        "All data has the configured number of replicas. Ceph restores missing replicas automatically if there is \
         enough space.",
        "Bring the missing OSDs back online, and wait for recovery. `ceph -s` shows the progress.",
        |ceph| placement_groups(ceph, "ceph-copies"),
    ),
    Check::error(
        "ceph-space",
        "No OSD, pool or monitor is nearly full.",
        "Add disks to `pve_ceph_osds`, or delete data that you no longer need.",
        |ceph| {
            health(ceph, "ceph-space", "add disks (pve_ceph_osds), or delete data that is no longer needed")
        },
    ),
    Check::warning(
        "ceph-keys",
        "Ceph has no keys of a type that it reports as insecure.",
        "[Replace the keys](ceph.md#replace-old-keys).",
        keys,
    ),
    Check::warning("ceph-health", "Ceph reports no other warnings.", "Read `ceph health detail`.", |ceph| {
        health(ceph, "ceph-health", DETAIL_HINT)
    }),
];

const DETAIL_HINT: &str = "run \"ceph health detail\" for more information";
const NO_RESPONSE: &str = "Ceph does not respond";

/// Maps the name prefix of each Ceph health check (Ceph manual, "Health checks") to the ID of the check that reports it
/// here.
const HEALTH_CHECKS: [(&str, &str); 21] = [
    ("MON_DOWN", "ceph-monitors"),
    ("MON_CLOCK_SKEW", "ceph-monitors"),
    ("OSD_DOWN", "ceph-osds"),
    ("OSD_HOST_DOWN", "ceph-osds"),
    ("OSD_ROOT_DOWN", "ceph-osds"),
    ("SLOW_OPS", "ceph-osds"),
    ("PG_AVAILABILITY", "ceph-data"),
    ("PG_DEGRADED", "ceph-copies"),
    ("PG_DAMAGED", "ceph-data"),
    ("PG_RECOVERY_FULL", "ceph-space"),
    ("PG_BACKFILL_FULL", "ceph-space"),
    ("OBJECT_UNFOUND", "ceph-data"),
    ("FS_DEGRADED", "ceph-data"),
    ("MDS_ALL_DOWN", "ceph-data"),
    ("OSD_FULL", "ceph-space"),
    ("OSD_NEARFULL", "ceph-space"),
    ("OSD_BACKFILLFULL", "ceph-space"),
    ("POOL_FULL", "ceph-space"),
    ("POOL_NEAR", "ceph-space"),
    ("POOL_BACKFILL", "ceph-space"),
    ("MON_DISK_", "ceph-space"),
];

/// The input to a Ceph check.
pub(super) struct Subject<'a> {
    node: &'a Node,
    /// The output of `ceph status`, or the error that it failed with.
    status: anyhow::Result<Value>,
    /// The OSD tree, which is read only if there is a problem.
    tree: OnceCell<Value>,
    /// The pools that are known to have more replicas than there are nodes with OSDs.
    undersized_pools: &'a [String],
    /// The number of placement groups in each state, or `None` if Ceph does not list them.
    pg_states: OnceCell<Option<BTreeMap<String, u64>>>,
    timeout: Duration,
}

/// Queries Ceph once and runs all checks. Returns nothing if Ceph is not in use or all Ceph checks are skipped.
pub(super) fn run(node: &Node, expected: &Expected, timeout: Duration) -> Vec<Finding> {
    let selection = expected.selection();
    if selection.skips_all(CHECKS) {
        return Vec::new();
    }
    let Some(status) = ceph::status(node, timeout).transpose() else { return Vec::new() };
    selection.run(
        CHECKS,
        &Subject {
            node,
            status,
            tree: OnceCell::new(),
            undersized_pools: &expected.undersized_pools,
            pg_states: OnceCell::new(),
            timeout,
        },
    )
}

fn monitors(ceph: &Subject<'_>) -> anyhow::Result<Finding> {
    match &ceph.status {
        Ok(status) => ceph.warnings(status, "ceph-monitors", DETAIL_HINT).unwrap_or_else(|| {
            Finding::passed(format!("{} monitors", as_count(&status["monmap"]["num_mons"])))
        }),
        Err(error) => Finding::failed(
            format!("{error:#}"),
            "bring the monitor nodes online; \"ceph -s\" responds once a majority of the monitors is up",
        ),
    }
}

fn osds(ceph: &Subject<'_>) -> anyhow::Result<Finding> {
    let Ok(status) = &ceph.status else { return Finding::skipped(NO_RESPONSE) };
    let down_hint = "find the OSD's node with \"ceph osd tree\" and run \
         \"systemctl reset-failed ceph-osd@ID; systemctl start ceph-osd@ID\" there; if its disk has failed, run \
         sddc.pve.ceph -e pve_ceph_replace=ID";
    let out_hint = "\"ceph osd tree\" shows the OSD with a REWEIGHT of 0: put it back in use with \"ceph osd in ID\", or remove \
         it with sddc.pve.ceph -e pve_ceph_drain=osd.ID";
    if let Some(failed) = ceph.warnings(status, "ceph-osds", down_hint) {
        return failed;
    }
    let [total, num_up, num_in] =
        ["num_osds", "num_up_osds", "num_in_osds"].map(|key| as_count(&status["osdmap"][key]));
    if num_up < total || num_in < total {
        let total =
            total.saturating_sub(ceph.tree().iter().filter(|osd| awaits_replacement(osd)).count() as u64);
        if num_up < total || num_in < total {
            let hint = if num_up < total { down_hint } else { out_hint };
            let finding = format!("of {total} OSDs, {num_up} are up and {num_in} are in");
            let hostless = ceph.hostless_osds();
            if !hostless.is_empty() && num_up + hostless.len() as u64 == total {
                return Finding::failed(
                    format!("{finding}; not assigned to any node: {}", hostless.join(", ")),
                    "if the creation of the OSD was interrupted, remove its ID with \"ceph osd purge-new ID \
                     --yes-i-really-mean-it\". Ceph refuses this for an OSD that has ever run",
                );
            }
            return Finding::failed_due_to(finding, hint, ceph.lost_hosts(status));
        }
    }
    Finding::passed(format!("{total} OSDs"))
}

fn placement_groups(ceph: &Subject<'_>, id: &str) -> anyhow::Result<Finding> {
    let Ok(status) = &ceph.status else { return Finding::skipped(NO_RESPONSE) };
    if let Some(failed) = ceph.warnings(status, id, DETAIL_HINT) {
        return failed;
    }
    // Ceph takes a minute to raise a health warning, so check the placement group states directly.
    let total = as_count(&status["pgmap"]["num_pgs"]);
    let mut messages = Vec::new();
    let states = ceph.pg_states.get_or_init(|| ceph.count_pg_states(status));
    for (name, count) in states.as_ref().context("Ceph does not list its placement groups")? {
        if check_id_for_state(name) == Some(id) {
            messages.push(format!("{count} of {total} placement groups are {name}"));
        }
    }
    if messages.is_empty() {
        return Finding::passed(format!("{total} placement groups"));
    }
    Finding::failed_due_to(messages.join("; "), DETAIL_HINT, ceph.lost_hosts(status))
}

fn health(ceph: &Subject<'_>, id: &str, hint: &str) -> anyhow::Result<Finding> {
    let Ok(status) = &ceph.status else { return Finding::skipped(NO_RESPONSE) };
    ceph.warnings(status, id, hint).unwrap_or_else(|| Finding::passed(""))
}

/// Reports insecure keys as a single finding, although Ceph has six separate health checks for them.
fn keys(ceph: &Subject<'_>) -> anyhow::Result<Finding> {
    let Ok(status) = &ceph.status else { return Finding::skipped(NO_RESPONSE) };
    let has_warning =
        |name: &str| status["health"]["checks"].get(name).is_some_and(|check| check["muted"] != true);
    let command_for = |step: &str| format!("sddc.pve.ceph -e pve_ceph_keys={step}");
    if has_warning("AUTH_INSECURE_SERVICE_KEY_TYPE") || has_warning("AUTH_INSECURE_SERVICE_TICKETS") {
        let finding = "the Ceph daemons use insecure keys: anyone with a key and access to the Ceph network can gain \
             administrator rights (CVE-2025-30156). Ceph keeps working but reports HEALTH_ERR";
        return Finding::failed(
            finding,
            format!("run {} to replace them; clients are not affected", command_for("daemons")),
        );
    }
    if has_warning("AUTH_INSECURE_CLIENT_KEY_TYPE") {
        let finding = "Ceph clients use insecure keys, so their messages can be forged (CVE-2025-30156)";
        return Finding::failed(
            finding,
            format!("run {} to issue new keys; it then shows the next steps", command_for("clients")),
        );
    }
    if has_warning("AUTH_INSECURE_KEYS_ALLOWED") || has_warning("AUTH_INSECURE_KEYS_CREATABLE") {
        let finding =
            "Ceph still accepts keys of the old type, which allow messages to be forged (CVE-2025-30156)";
        return Finding::failed(
            finding,
            format!(
                "run {} to reject them; this locks out any client that still uses one",
                command_for("clients-refreshed")
            ),
        );
    }
    // AUTH_INSECURE_ROTATING_SERVICE_KEY_TYPE needs no action, because those keys expire within hours.
    Finding::passed("")
}

/// Returns the ID of the check that reports the given Ceph health check.
fn check_id_for(name: &str) -> &'static str {
    let fallback_id = if ceph::is_old_key_check(name) { "ceph-keys" } else { "ceph-health" };
    HEALTH_CHECKS.iter().find(|(prefix, _)| name.starts_with(prefix)).map_or(fallback_id, |(_, id)| id)
}

impl Subject<'_> {
    /// Returns a failure that lists the unmuted Ceph health warnings belonging to check `id`, or `None` if there are
    /// none.
    fn warnings(&self, status: &Value, id: &str, hint: &str) -> Option<anyhow::Result<Finding>> {
        let mut messages = Vec::new();
        let mut is_due_to_lost_host = true;
        for (name, check) in status["health"]["checks"].as_object().into_iter().flatten() {
            // These warnings do not distinguish between pools, so the placement group states are checked instead.
            let is_expected = !self.undersized_pools.is_empty()
                && ["PG_AVAILABILITY", "PG_DEGRADED"].contains(&name.as_str());
            if check_id_for(name) == id && check["muted"] != true && !is_expected {
                is_due_to_lost_host &= HOST_DOWN_CHECKS.iter().any(|prefix| name.starts_with(prefix));
                messages
                    .push(format!("{name}: {}", check["summary"]["message"].as_str().unwrap_or_default()));
            }
        }
        (!messages.is_empty()).then(|| {
            let lost_host_names = if is_due_to_lost_host { self.lost_hosts(status) } else { Vec::new() };
            Finding::failed_due_to(messages.join("; "), hint, lost_host_names)
        })
    }

    /// Counts the placement groups in each state, except those of undersized pools that are short of OSDs.
    fn count_pg_states(&self, status: &Value) -> Option<BTreeMap<String, u64>> {
        if self.undersized_pools.is_empty() {
            let states = status["pgmap"]["pgs_by_state"].as_array().into_iter().flatten();
            let entry = |state: &Value| {
                (state["state_name"].as_str().unwrap_or_default().to_owned(), as_count(&state["count"]))
            };
            return Some(states.map(entry).collect());
        }
        let pools = ceph_json(self.node, &["osd", "pool", "ls", "detail", "--format", "json"], self.timeout);
        let is_undersized =
            |pool: &&Value| self.undersized_pools.iter().any(|name| pool["pool_name"] == name.as_str());
        // The ID of a placement group starts with the ID of its pool, as in `1.0`.
        let prefixes: Vec<String> = pools
            .as_array()?
            .iter()
            .filter(is_undersized)
            .map(|pool| format!("{}.", pool["pool_id"]))
            .collect();
        let groups = ceph_json(self.node, &["pg", "dump", "pgs_brief", "--format", "json"], self.timeout);
        let mut counts: BTreeMap<String, u64> = BTreeMap::new();
        for group in groups["pg_stats"].as_array()? {
            let id = group["pgid"].as_str()?;
            let state = group["state"].as_str()?;
            let lacks_osds =
                state.split('+').any(|flag| ["undersized", "degraded", "incomplete"].contains(&flag));
            if !(lacks_osds && prefixes.iter().any(|prefix| id.starts_with(prefix.as_str()))) {
                *counts.entry(state.to_owned()).or_default() += 1;
            }
        }
        Some(counts)
    }

    fn tree_section(&self, name: &str) -> &[Value] {
        let read = || ceph_json(self.node, &["osd", "tree", "--format", "json"], self.timeout);
        self.tree.get_or_init(read)[name].as_array().map(Vec::as_slice).unwrap_or_default()
    }

    fn tree(&self) -> &[Value] {
        self.tree_section("nodes")
    }

    /// Returns the OSDs that are down and not in the CRUSH map, to which an OSD adds itself when it first starts.
    fn hostless_osds(&self) -> Vec<String> {
        let down = self.tree_section("stray").iter().filter(|osd| osd["status"] == "down");
        down.map(|osd| format!("osd.{}", osd["id"])).collect()
    }

    fn lost_hosts(&self, status: &Value) -> Vec<String> {
        lost_hosts(self.node, status, self.tree(), self.timeout)
    }
}

fn as_count(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

/// Returns the ID of the check that fails for a placement group in this state. No check fails for data that is only
/// being moved, for example to a new disk.
fn check_id_for_state(state: &str) -> Option<&'static str> {
    let flags: Vec<&str> = state.split('+').collect();
    let is_lost = |flag: &&str| {
        ["inconsistent", "stale", "incomplete", "down"].contains(flag) || flag.ends_with("_unfound")
    };
    let lacks_replicas = |flag: &&str| ["degraded", "undersized"].contains(flag);
    match &flags {
        flags if !flags.contains(&"active") || flags.iter().any(is_lost) => Some("ceph-data"),
        flags if flags.iter().any(lacks_replicas) => Some("ceph-copies"),
        _ => None,
    }
}

/// Name prefixes of the Ceph health checks that fail while a host with Ceph daemons is down.
const HOST_DOWN_CHECKS: [&str; 13] = [
    "MON_DOWN",
    "OSD_DOWN",
    "OSD_HOST_DOWN",
    "OSD_ROOT_DOWN",
    "SLOW_OPS",
    "PG_AVAILABILITY",
    "PG_DEGRADED",
    "FS_DEGRADED",
    "FS_WITH_FAILED_MDS",
    "MDS_ALL_DOWN",
    "MDS_INSUFFICIENT_STANDBY",
    "MDS_UP_LESS_THAN_MAX",
    "MGR_DOWN",
];

/// Runs a Ceph command and returns its JSON output, or null if the command fails.
fn ceph_json(node: &Node, args: &[&str], timeout: Duration) -> Value {
    let output = node
        .run(&ceph::command_with_clamped_timeout(args, timeout))
        .ok()
        .filter(|output| output.is_success());
    output.and_then(|output| serde_json::from_str(output.stdout.trim()).ok()).unwrap_or_default()
}

/// Returns whether an entry of the OSD tree is a destroyed OSD that is waiting for a replacement disk.
fn awaits_replacement(osd: &Value) -> bool {
    osd["type"] == "osd" && osd["status"] == "destroyed"
}

/// Returns the hosts of monitors that are out of quorum, and of OSDs that are down or out. Proxmox VE names a monitor
/// after its node.
fn lost_hosts(node: &Node, status: &Value, tree: &[Value], timeout: Duration) -> Vec<String> {
    let mut hosts = BTreeSet::new();
    let dump = ceph_json(node, &["mon", "dump", "--format", "json"], timeout);
    let in_quorum = status["quorum_names"].as_array().map(Vec::as_slice).unwrap_or_default();
    let monitors = dump["mons"].as_array().into_iter().flatten().map(|monitor| &monitor["name"]);
    let to_name = |value: &Value| value.as_str().map(str::to_owned);
    hosts.extend(monitors.filter(|name| !in_quorum.contains(name)).filter_map(to_name));
    let is_lost = |osd: &&Value| {
        osd["type"] == "osd" && !awaits_replacement(osd) && (osd["status"] != "up" || osd["reweight"] == 0.0)
    };
    for osd in tree.iter().filter(is_lost) {
        let is_host = |host: &&Value| {
            let children = host["children"].as_array();
            host["type"] == "host" && children.is_some_and(|children| children.contains(&osd["id"]))
        };
        hosts.extend(tree.iter().find(is_host).and_then(|host| to_name(&host["name"])));
    }
    hosts.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use formats::finding::Status;

    use super::*;

    #[test]
    fn placement_group_states_map_to_checks_and_rebalancing_passes() {
        for (state, check) in [
            ("active+clean+scrubbing+deep", None),
            ("active+remapped+backfilling", None),
            ("active+undersized+degraded", Some("ceph-copies")),
            ("undersized+degraded+peered", Some("ceph-data")),
            ("peering", Some("ceph-data")),
            ("active+clean+inconsistent", Some("ceph-data")),
            ("active+recovery_unfound+degraded", Some("ceph-data")),
        ] {
            assert_eq!(check_id_for_state(state), check, "{state}");
        }
    }

    const STATUS_COMMAND: &str = "ceph --conf /etc/pve/ceph.conf --connect-timeout 10 status --format json";
    const HEALTHY: &str = r#"{"health":{"status":"HEALTH_OK","checks":{}},"monmap":{"num_mons":3},
        "osdmap":{"num_osds":3,"num_up_osds":3,"num_in_osds":3},
        "pgmap":{"num_pgs":33,"pgs_by_state":[{"state_name":"active+clean","count":32},{"state_name":"active+clean+scrubbing","count":1}]}}"#;

    fn run_checks(status: &str, code: i32) -> Vec<Finding> {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.11\n");
        fake.answer(STATUS_COMMAND, code, status);
        run(&fake.node(), &Expected::default(), Duration::from_secs(9))
    }

    #[test]
    fn no_command_runs_without_ceph() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        assert!(
            run(&fake.node(), &Expected::default(), Duration::from_secs(9)).is_empty()
                && fake.calls().is_empty()
        );
    }

    #[test]
    fn destroyed_osd_awaiting_a_disk_does_not_count_as_down() {
        let one_missing =
            HEALTHY.replace(r#""num_up_osds":3,"num_in_osds":3"#, r#""num_up_osds":2,"num_in_osds":2"#);
        for (state, is_unmet) in [("destroyed", false), ("down", true)] {
            let fake = Fake::standalone("pve1", "10.88.0.11");
            fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.11\n");
            fake.answer(STATUS_COMMAND, 0, &one_missing);
            let tree = format!(
                r#"{{"nodes":[{{"id":-3,"type":"host","name":"pve2","children":[1]}},{{"id":1,"type":"osd","status":"{state}","reweight":0}}]}}"#
            );
            fake.answer(&STATUS_COMMAND.replace("status", "osd tree"), 0, &tree);
            let checks = run(&fake.node(), &Expected::default(), Duration::from_secs(15));
            let osds = checks.iter().find(|check| check.id == "ceph-osds").unwrap();
            assert_eq!(osds.is_unmet(), is_unmet, "{osds:?}");
        }
    }

    #[test]
    fn osd_without_a_node_is_named_unless_another_one_is_down() {
        for (num_up, expected) in [(2, "not assigned to any node: osd.2"), (1, "systemctl start ceph-osd@ID")]
        {
            let fake = Fake::standalone("pve1", "10.88.0.11");
            fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.11\n");
            let status = HEALTHY.replace(r#""num_up_osds":3"#, &format!(r#""num_up_osds":{num_up}"#));
            fake.answer(STATUS_COMMAND, 0, &status);
            let tree = r#"{"nodes":[],"stray":[{"id":2,"type":"osd","status":"down","reweight":1}]}"#;
            fake.answer(&STATUS_COMMAND.replace("status", "osd tree"), 0, tree);
            let checks = run(&fake.node(), &Expected::default(), Duration::from_secs(15));
            let osds = checks.iter().find(|check| check.id == "ceph-osds").unwrap();
            assert!(osds.line().contains(expected), "{osds:?}");
        }
    }

    #[test]
    fn insecure_keys_are_one_finding_that_gives_the_next_step() {
        let unmet = |fake: &Fake| {
            let findings = run(&fake.node(), &Expected::default(), Duration::from_secs(15));
            findings.iter().filter(|check| check.is_unmet()).map(Finding::line).collect::<Vec<_>>()
        };
        assert_eq!(unmet(&fake::ceph::member(18).0), [""; 0]);
        let (fake, responses) = fake::ceph::member(20);
        for (step, resolved) in
            [("daemons ", "SERVICE"), ("clients ", "CLIENT"), ("clients-refreshed ", "KEYS")]
        {
            let lines = unmet(&fake);
            assert!(lines.len() == 1 && lines[0].starts_with("[WARNING ceph-keys]"), "{lines:?}");
            assert!(lines[0].contains(&format!("pve_ceph_keys={step}")), "{lines:?}");
            let mut responses = responses.lock().unwrap();
            let checks = responses["status"]["health"]["checks"].as_object_mut().unwrap();
            checks.retain(|name, _| !name.starts_with(&format!("AUTH_INSECURE_{resolved}")));
        }
        assert_eq!(unmet(&fake), [""; 0]);
    }

    #[test]
    fn only_the_specified_pools_may_lack_replicas() {
        use crate::modules::pve_cluster_validate::{MODULE, spec::Args};
        use serde_json::json;

        let call = fake::harness::invocation(
            &MODULE,
            json!({"cluster_name": "oracle", "undersized_pools": [".mgr"]}),
        );
        let expected = Expected::from(call.args::<Args>().unwrap());
        // In the recording, pool 1 is .mgr and pool 2 is ceph-vm.
        for (manager_state, vm_state, unmet) in [
            ("undersized+degraded+peered", "active+clean", ""),
            ("active+undersized", "active+undersized+degraded", "ceph-copies"),
            ("undersized+peered", "undersized+peered", "ceph-data"),
            ("creating+peering", "active+clean", "ceph-data"),
        ] {
            let (fake, responses) = fake::ceph::member(18);
            responses.lock().unwrap()["status"]["health"]["checks"] =
                json!({"PG_DEGRADED": {}, "PG_AVAILABILITY": {}});
            let groups = [("1.0", manager_state), ("2.1f", vm_state)]
                .map(|(id, state)| json!({"pgid": id, "state": state}));
            responses.lock().unwrap()["pg dump pgs_brief"] = json!({"pg_stats": groups});
            let checks = crate::validate::inspect(&fake.node(), &expected, Duration::from_secs(15)).checks;
            let failed = checks.iter().filter(|check| check.id.starts_with("ceph-") && check.is_unmet());
            assert_eq!(
                failed.map(|check| check.id.as_str()).collect::<String>(),
                unmet,
                "{manager_state} {vm_state}"
            );
        }
    }

    #[test]
    fn each_ceph_check_can_pass_and_fail() {
        assert!(run_checks(HEALTHY, 0).iter().all(|check| check.status == Status::Passed));
        let health = |name: &str| {
            HEALTHY.replace(
                r#""checks":{}"#,
                &format!(r#""checks":{{"{name}":{{"summary":{{"message":"m"}}}}}}"#),
            )
        };
        let cases = [
            ("ceph-monitors", health("MON_CLOCK_SKEW")),
            ("ceph-osds", health("OSD_DOWN")),
            ("ceph-osds", HEALTHY.replace(r#""num_up_osds":3"#, r#""num_up_osds":2"#)),
            ("ceph-osds", HEALTHY.replace(r#""num_in_osds":3"#, r#""num_in_osds":2"#)),
            ("ceph-data", health("PG_AVAILABILITY")),
            ("ceph-data", HEALTHY.replace("active+clean\"", "active+clean+inconsistent\"")),
            ("ceph-copies", health("PG_DEGRADED")),
            ("ceph-copies", HEALTHY.replace("active+clean\"", "active+undersized\"")),
            ("ceph-space", health("OSD_NEARFULL")),
            ("ceph-health", health("MGR_MODULE_DEPENDENCY")),
        ];
        for (id, status) in cases {
            let unmet: Vec<String> = run_checks(&status, 0)
                .iter()
                .filter(|check| check.is_unmet())
                .map(|check| check.id.clone())
                .collect();
            assert_eq!(unmet, [id], "{status}");
        }
        // An OSD that is up but out does not need to be started.
        let osd_out = run_checks(&HEALTHY.replace(r#""num_in_osds":3"#, r#""num_in_osds":2"#), 0);
        assert!(osd_out[1].hint.contains("ceph osd in ID"), "{osd_out:?}");
        let unresponsive = run_checks("", 1);
        assert!(
            unresponsive[0].is_fatal()
                && unresponsive[1..].iter().all(|check| check.status == Status::Skipped),
            "{unresponsive:?}"
        );
    }
}
