//! What of Ceph is on a node, as the node itself or a member of its cluster can tell. Where Ceph is not in use, that costs a look
//! for a file.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context;
use formats::ceph::parse_global;
use formats::inventory;
use host::{Cmd, Node, RunError};
use serde_json::Value;

/// The cluster's ceph.conf.
pub const CONF: &str = "/etc/pve/ceph.conf";
/// Daemons, in the order in which they are taken away.
const KINDS: [&str; 4] = ["osd", "mds", "mgr", "mon"];
const TIMEOUT: Duration = Duration::from_secs(15);
const LONGEST: Duration = Duration::from_secs(60);
/// What the program itself needs beside the answer.
const START: Duration = Duration::from_secs(5);
/// Stands for OSDs of which nothing is known.
const UNKNOWN: &str = "OSDs that are not known, since Ceph does not answer (ceph -s)";

/// Daemons on this node, as in `osd.2`: each has a directory with its data (`/var/lib/ceph/mon/ceph-pve1`).
pub fn here(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    for kind in KINDS {
        let dir = format!("/var/lib/ceph/{kind}");
        if !node.exists(&dir) {
            continue;
        }
        for name in node.list(&dir)? {
            // That of an OSD that was destroyed stays as an empty one.
            let has_data = || node.list(&format!("{dir}/{name}")).is_ok_and(|content| !content.is_empty());
            if let Some(id) = name.strip_prefix("ceph-").filter(|_| has_data()) {
                found.push(format!("{kind}.{id}"));
            }
        }
    }
    Ok(found)
}

/// The id of a node's daemon of a kind, among the daemons that are there. Proxmox VE names it after the node; early versions gave numbers
/// to monitors, and who makes one may choose (PVE/API2/Ceph/MON.pm, `monid`).
pub fn id_of<'h>(here: &'h [String], kind: &str, own: &str) -> Option<&'h str> {
    let ids = || here.iter().filter_map(|daemon| daemon.strip_prefix(kind)?.strip_prefix('.'));
    ids().find(|id| *id == own).or_else(|| ids().next())
}

/// Daemons on another node, which may be off: `ceph.conf` lists monitors and metadata servers, Ceph the rest.
pub fn on(node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
    let Some(conf) =
        node.pmxcfs().read(CONF)?.filter(|conf| conf.contains("[mon.") || conf.contains("mon_host"))
    else {
        return Ok(Vec::new());
    };
    let unknown = match node.run(&command(&["node", "ls", "--format", "json"], TIMEOUT)) {
        Ok(output) if output.is_success() => {
            let nodes: Value = serde_json::from_str(output.stdout.trim())
                .context("ceph node ls prints something that is not JSON")?;
            return Ok(of_host(&nodes, name));
        }
        // This member has no Ceph.
        Err(RunError::NotFound { .. }) => None,
        Ok(_) | Err(RunError::TimedOut { .. }) => Some(UNKNOWN.to_owned()),
        Err(error) => return Err(error.into()),
    };
    Ok(listed(&conf, name).into_iter().chain(unknown).collect())
}

/// Daemons that a node has had, whether or not they run. Ceph's list lacks a manager and a metadata server that are down.
pub fn ever_on(node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
    let found = on(node, name)?;
    anyhow::ensure!(!found.iter().any(|one| one == UNKNOWN), "Ceph does not answer: see \"ceph -s\"");
    let mut others = listed(&node.pmxcfs().read(CONF)?.unwrap_or_default(), name);
    others.retain(|daemon| daemon.starts_with("mds."));
    let manager = format!("mgr.{name}");
    let has_key =
        || node.run(&command(&["auth", "get", &manager], TIMEOUT)).is_ok_and(|key| key.is_success());
    others.extend((is_used(node)? && has_key()).then(|| manager.clone()));
    others.retain(|daemon| !found.contains(daemon));
    Ok([found, others].concat())
}

/// `ceph node ls` has for each kind the hosts with their daemons: `{"osd": {"pve1": [0, 3]}}`.
fn of_host(nodes: &Value, name: &str) -> Vec<String> {
    let mut found = Vec::new();
    for kind in KINDS {
        let hosts = nodes[kind].as_object().into_iter().flatten();
        let own = hosts.filter(|(host, _)| inventory::node_name(host) == name);
        for id in own.filter_map(|(_, ids)| ids.as_array()).flatten() {
            found.push(format!("{kind}.{}", id.as_str().map_or_else(|| id.to_string(), str::to_owned)));
        }
    }
    found
}

/// Sections of a node: `[mon.pve1]`, or any with `host = pve1`.
pub fn listed(conf: &str, name: &str) -> Vec<String> {
    let (mut found, mut section) = (Vec::new(), "");
    for line in conf.lines().map(str::trim) {
        let is_own = match line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            Some(heading) => {
                section = heading;
                heading.split_once('.').is_some_and(|(_, id)| id == name)
            }
            None => {
                line.split_once('=').is_some_and(|(key, host)| key.trim() == "host" && host.trim() == name)
            }
        };
        let is_daemon = KINDS.iter().any(|kind| section.split('.').next() == Some(kind));
        if is_own && is_daemon && !found.iter().any(|known| known == section) {
            found.push(section.to_owned());
        }
    }
    found
}

/// Whether the cluster has a Ceph, as it has with its first monitor.
pub fn is_used(node: &Node) -> anyhow::Result<bool> {
    Ok(!monitors(node)?.is_empty())
}

/// Addresses of the monitors, as the cluster's ceph.conf lists them.
pub fn monitors(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(node.pmxcfs().read(CONF)?.map(|conf| parse_global(&conf).monitors).unwrap_or_default())
}

/// `ceph status`; `None` where Ceph is not in use, or not on this member.
pub fn status(node: &Node, timeout: Duration) -> anyhow::Result<Option<Value>> {
    if !is_used(node)? {
        return Ok(None);
    }
    let output = match node.run(&patient(&["status", "--format", "json"], timeout)) {
        Err(RunError::NotFound { .. }) => return Ok(None),
        output => output?,
    };
    let status = serde_json::from_str(output.stdout.trim()).ok().filter(|_| output.is_success());
    status.map(Some).with_context(|| format!("Ceph does not answer: {}", output.tail().replace('\n', " | ")))
}

/// How many OSDs are up; 0 where Ceph is not in use.
pub fn osds_up(node: &Node) -> anyhow::Result<u64> {
    Ok(status(node, TIMEOUT)?.unwrap_or_default()["osdmap"]["num_up_osds"].as_u64().unwrap_or(0))
}

/// Why some data can't be read now. The manager is asked: after a cold start the monitors still report the state of before it.
pub fn unavailable(node: &Node) -> anyhow::Result<Option<String>> {
    let groups = ceph_json(node, &["pg", "stat"])?;
    let states = groups["pg_summary"]["num_pg_by_state"].as_array().into_iter().flatten();
    let is_served = |state: &&Value| {
        let words = Vec::from_iter(state["name"].as_str().unwrap_or_default().split('+'));
        words.contains(&"active") && !words.contains(&"stale")
    };
    let count: u64 = states.filter(|state| !is_served(state)).filter_map(|state| state["num"].as_u64()).sum();
    Ok(match (groups["pg_ready"] == true, count) {
        (false, _) => Some("Ceph's manager has not heard from all OSDs".to_owned()),
        (true, 0) => None,
        (true, _) => Some(format!("{count} placement groups of Ceph are not active")),
    })
}

/// Whether the flag `noout` is set for all OSDs.
pub fn is_noout(node: &Node) -> anyhow::Result<bool> {
    Ok(has_noout(&ceph_json(node, &["osd", "dump"])?["flags_set"]))
}

/// Sets it, or takes it away.
pub fn set_noout(node: &Node, is_set: bool) -> anyhow::Result<()> {
    node.run_ok(&command(&["osd", if is_set { "set" } else { "unset" }, "noout"], TIMEOUT)).map(drop)
}

/// What Ceph says of lost redundancy or data that can't be reached; nothing where it is not in use. A warning of anything else, as of a
/// version or a module of its manager, does not count: a cluster may have it forever.
pub fn risks(node: &Node) -> anyhow::Result<Vec<String>> {
    if !is_used(node)? {
        return Ok(Vec::new());
    }
    let output = match node.run(&command(&["health", "--format", "json"], TIMEOUT)) {
        // This member has no Ceph.
        Err(RunError::NotFound { .. }) => return Ok(Vec::new()),
        Err(RunError::TimedOut { .. }) => return Ok(vec!["it does not answer".to_owned()]),
        output => output?,
    };
    let Ok(health) = serde_json::from_str::<Value>(output.stdout.trim()) else {
        return Ok(vec!["it does not answer".to_owned()]);
    };
    let checks = health["checks"].as_object().into_iter().flatten();
    let is_risk = |id: &str, check: &Value| {
        let is_bad = check["severity"] == "HEALTH_ERR" && id != MODULE_ERROR && !is_of_old_keys(id);
        check["muted"] != true && (is_bad || RISKS.iter().any(|risk| id.starts_with(risk)))
    };
    let describe = |(id, check): (&String, &Value)| {
        let text = check["summary"]["message"].as_str().unwrap_or_default();
        is_risk(id, check).then(|| format!("{id} ({text})"))
    };
    Ok(checks.filter_map(describe).collect())
}

/// Whether Ceph asks for keys of a newer type.
pub fn has_old_keys(node: &Node) -> anyhow::Result<bool> {
    let status = status(node, TIMEOUT)?.unwrap_or_default();
    Ok(status["health"]["checks"]
        .as_object()
        .is_some_and(|checks| checks.keys().any(|id| is_of_old_keys(id))))
}

/// Since 19.2.6 Ceph calls the keys of earlier versions an error, and works on with them. They can be replaced only when all nodes are
/// updated.
pub fn is_of_old_keys(id: &str) -> bool {
    id.starts_with("AUTH_INSECURE_") && !id.contains("GLOBAL_ID")
}

/// Restarts of daemons that Proxmox VE is at, and beside which no other may go: its rolling restart, and its change of keys. Each has
/// an entry in Ceph's store, which stays where it was killed (PVE/Ceph/Services.pm, `acquire_cluster_bulk_restart_lock`).
pub fn restarts(node: &Node) -> anyhow::Result<Vec<String>> {
    if !is_used(node)? {
        return Ok(Vec::new());
    }
    // Where Ceph does not answer, Proxmox VE restarts nothing either; `risks` and `needs` report that silence.
    let entries = ceph_json(node, &["config-key", "dump", RESTARTS]).unwrap_or_default();
    let now = node.now().duration_since(UNIX_EPOCH)?.as_secs();
    let describe = |(key, text): (&String, &Value)| {
        let entry: Value = serde_json::from_str(text.as_str()?).ok()?;
        let (_, counts) = COUNTS
            .iter()
            .find(|(kind, _)| key.strip_prefix(RESTARTS).is_some_and(|rest| rest.starts_with(kind)))?;
        (now.saturating_sub(entry["timestamp"].as_u64()?) < *counts).then(|| {
            format!("Proxmox VE is restarting daemons of Ceph: wait for it, or, if it was killed, run \"ceph config-key rm {key}\"")
        })
    };
    Ok(entries.as_object().into_iter().flatten().filter_map(describe).take(1).collect())
}

/// How the entries of these restarts begin.
const RESTARTS: &str = "pve/ceph-bulk-restart/";
/// Seconds for which each kind counts: a lock as long as Proxmox VE heeds it, a node's progress as long as one OSD may take.
const COUNTS: [(&str, u64); 2] = [("lock/", 4 * 3600), ("node/", 1800)];

/// Of a module of its manager, which Ceph calls an error.
const MODULE_ERROR: &str = "MGR_MODULE_ERROR";

/// Health checks of lost redundancy, by how they begin (Ceph's manual, "Health checks").
const RISKS: [&str; 15] = [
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

/// Why Ceph can't do without this node for a while; nothing where it has no daemon here.
pub fn needs(node: &Node, own: &str) -> anyhow::Result<Vec<String>> {
    needs_of(node, own, &KINDS)
}

/// The same for its daemons of some kinds.
pub fn needs_of(node: &Node, own: &str, kinds: &[&str]) -> anyhow::Result<Vec<String>> {
    let mut here = here(node)?;
    here.retain(|daemon| kinds.iter().any(|kind| daemon.starts_with(kind)));
    let osds: Vec<&str> = here.iter().filter_map(|daemon| daemon.strip_prefix("osd.")).collect();
    let mut questions = Vec::new();
    if !osds.is_empty() {
        questions.push(["osd", "ok-to-stop"].into_iter().chain(osds).collect());
    }
    for kind in ["mon", "mds"] {
        questions.extend(id_of(&here, kind, own).map(|id| vec![kind, "ok-to-stop", id]));
    }
    let mut reasons = Vec::new();
    for question in questions {
        reasons.extend(objection(&ceph_output(node, &question)?));
    }
    Ok(reasons)
}

/// Why `ok-to-stop` says no, as it does by its exit status. Beside its reason it prints every placement group.
pub fn objection(output: &host::Output) -> Option<String> {
    let reason =
        if output.stderr.trim().is_empty() { output.tail() } else { output.stderr.trim().to_owned() };
    (!output.is_success()).then(|| reason.replace('\n', " | "))
}

/// Whether Ceph leaves the data of a node where it is while the node is away.
pub fn waits_for(node: &Node, name: &str) -> anyhow::Result<bool> {
    let map = ceph_json(node, &["osd", "dump"])?;
    Ok(has_noout(&map["flags_set"]) || has_noout(&map["crush_node_flags"][name]))
}

fn has_noout(flags: &Value) -> bool {
    flags.as_array().is_some_and(|flags| flags.iter().any(|flag| flag == "noout"))
}

fn ceph_json(node: &Node, args: &[&str]) -> anyhow::Result<Value> {
    let output = ceph_output(node, &[args, &["--format", "json"]].concat())?;
    serde_json::from_str(output.stdout.trim())
        .ok()
        .with_context(|| format!("Ceph does not answer: {}", output.tail().replace('\n', " | ")))
}

/// Has Ceph leave the data of a node where it is while the node is away, or not any more.
pub fn set_waits_for(node: &Node, name: &str, is_set: bool) -> anyhow::Result<()> {
    let verb = if is_set { "set-group" } else { "unset-group" };
    let output = ceph_output(node, &["osd", verb, "noout", name])?;
    anyhow::ensure!(output.is_success(), "ceph osd {verb} fails: {}", output.tail().replace('\n', " | "));
    Ok(())
}

fn ceph_output(node: &Node, args: &[&str]) -> anyhow::Result<host::Output> {
    Ok(node.run(&command(args, TIMEOUT))?)
}

/// A question to Ceph. A node on which `pveceph` never ran has no link to the configuration in /etc/ceph. Ceph without a quorum of its
/// monitors says nothing, without end, unless it is told how long to wait.
pub fn command(args: &[&str], limit: Duration) -> Cmd {
    let patience = limit.saturating_sub(START).as_secs().max(1).to_string();
    let args = ["--conf", CONF, "--connect-timeout", &patience].into_iter().chain(args.iter().copied());
    Cmd::new("ceph", args, limit)
}

/// A question that has some time also where its caller has little: monitors that are busy answer late.
pub fn patient(args: &[&str], limit: Duration) -> Cmd {
    command(args, limit.clamp(TIMEOUT, LONGEST))
}

/// Whether there is data on it.
pub fn has_osd(services: &[String]) -> bool {
    services.iter().any(|service| service.starts_with("osd.") || service == UNKNOWN)
}

/// How a node is freed of Ceph.
pub fn farewell(name: &str) -> String {
    format!(
        "sddc.pve.ceph -e pve_ceph_drain={name} moves its data to other nodes first; -e pve_ceph_destroy=ID (\"ceph \
         fsid\") removes all of Ceph, with its data"
    )
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    const TEXT: &str = "[global]\n\tmon_host = 10.88.0.11 10.88.0.12\n\n[client]\n\tkeyring = \
                        /etc/pve/priv/$cluster.$name.keyring\n\n[mds.pve2]\n\thost = pve2\n\n[mon.pve1]\n\tpublic_addr = \
                        10.88.0.11\n\n[mon.pve2]\n\tpublic_addr = 10.88.0.12\n";
    const ASK: &str = "ceph --conf /etc/pve/ceph.conf --connect-timeout 10 node ls --format json";

    #[test]
    fn without_ceph_nothing_is_asked() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        assert_eq!(on(&fake.node(), "pve2").unwrap(), Vec::<String>::new());
        // After "pveceph init" only.
        fake.write(CONF, "[global]\n\tfsid = 51041d9a\n");
        assert_eq!(on(&fake.node(), "pve2").unwrap(), Vec::<String>::new());
        assert!(fake.calls().is_empty());
    }

    #[test]
    fn a_member_knows_what_is_on_a_node_that_is_off() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(CONF, TEXT);
        let nodes = r#"{"mon":{"pve1":["pve1"],"pve2":["pve2"]},"osd":{"pve1":[0],"pve2":[1,4],"pve21":[5]},"mds":{},"mgr":{"pve2":["pve2"]}}"#;
        fake.answer(ASK, 0, &format!("\n{nodes}\n"));
        assert_eq!(on(&fake.node(), "pve2").unwrap(), ["osd.1", "osd.4", "mgr.pve2", "mon.pve2"]);
        assert!(on(&fake.node(), "pve3").unwrap().is_empty());
    }

    #[test]
    fn a_ceph_that_says_nothing_may_have_data_anywhere() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(CONF, TEXT);
        fake.answer(ASK, 1, "");
        assert_eq!(on(&fake.node(), "pve2").unwrap(), ["mds.pve2", "mon.pve2", UNKNOWN]);
        assert_eq!(on(&fake.node(), "pve3").unwrap(), [UNKNOWN]);
    }

    #[test]
    fn only_lost_redundancy_is_a_risk() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        assert!(risks(&fake.node()).unwrap().is_empty() && fake.calls().is_empty());
        fake.write(CONF, TEXT);
        let health = r#"{"status":"HEALTH_WARN","checks":{"MON_DISK_LOW":{"severity":"HEALTH_WARN","summary":{"message":"low"}},
            "AUTH_INSECURE_SERVICE_KEY_TYPE":{"severity":"HEALTH_ERR"},"MGR_MODULE_ERROR":{"severity":"HEALTH_ERR"},"PG_DEGRADED":{"severity":"HEALTH_WARN","muted":true},
            "OSD_DOWN":{"severity":"HEALTH_WARN","summary":{"message":"1 osds down","count":1},"muted":false}},"mutes":[]}"#;
        fake.answer("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 health --format json", 0, health);
        assert_eq!(risks(&fake.node()).unwrap(), ["OSD_DOWN (1 osds down)"]);
        fake.answer("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 health --format json", 1, "");
        assert_eq!(risks(&fake.node()).unwrap(), ["it does not answer"]);
    }

    #[test]
    fn a_node_knows_its_own_by_their_data() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        assert!(here(&fake.node()).unwrap().is_empty());
        fake.write("/var/lib/ceph/osd/ceph-1/whoami", "1");
        fake.write("/var/lib/ceph/mon/ceph-pve2/keyring", "");
        std::fs::create_dir_all(fake.path("/var/lib/ceph/osd/ceph-7")).unwrap();
        let found = here(&fake.node()).unwrap();
        assert_eq!(found, ["osd.1", "mon.pve2"]);
    }

    #[test]
    fn ceph_says_whether_it_can_do_without_a_node() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        assert!(needs(&fake.node(), "pve2").unwrap().is_empty() && fake.calls().is_empty());
        fake.write("/var/lib/ceph/osd/ceph-1/whoami", "1");
        fake.write("/var/lib/ceph/osd/ceph-4/whoami", "4");
        fake.write("/var/lib/ceph/mon/ceph-pve2/keyring", "");
        fake.answer(
            "ceph --conf /etc/pve/ceph.conf --connect-timeout 10 osd ok-to-stop 1 4",
            16,
            "5 PGs would be inactive",
        );
        fake.answer("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 mon ok-to-stop pve2", 0, "");
        assert_eq!(needs(&fake.node(), "pve2").unwrap(), ["5 PGs would be inactive"]);
        // A monitor from the time when they had numbers.
        std::fs::remove_dir_all(fake.path("/var/lib/ceph/mon/ceph-pve2")).unwrap();
        fake.write("/var/lib/ceph/mon/ceph-0/keyring", "");
        fake.answer("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 mon ok-to-stop 0", 0, "");
        fake.write("/var/lib/ceph/mds/ceph-pve2/keyring", "");
        let mds = "ceph --conf /etc/pve/ceph.conf --connect-timeout 10 mds ok-to-stop pve2";
        fake.answer(mds, 16, "it is the last one");
        assert_eq!(needs(&fake.node(), "pve2").unwrap(), ["5 PGs would be inactive", "it is the last one"]);
    }

    #[test]
    fn both_releases_are_understood() {
        for release in fake::ceph::RELEASES {
            let (fake, _) = fake::ceph::member(release);
            let node = fake.node();
            assert_eq!(on(&node, "pve1").unwrap(), ["osd.0", "mds.pve1", "mgr.pve1", "mon.pve1"]);
            assert_eq!((osds_up(&node).unwrap(), unavailable(&node).unwrap()), (3, None));
            // Ceph 20 has HEALTH_ERR.
            assert!(risks(&node).unwrap().is_empty() && !waits_for(&node, "pve1").unwrap());
            assert_eq!(has_old_keys(&node).unwrap(), release == 20);
        }
    }

    #[test]
    fn a_restart_of_proxmox_counts_until_it_is_stale() {
        let (fake, answers) = fake::ceph::member(20);
        let now = fake.node().now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        for (key, age, counts) in [
            ("lock/cluster-mon", 14_000, true),
            ("lock/cluster-mon", 15_000, false),
            ("node/pve2", 60, true),
            ("node/pve2", 2000, false),
        ] {
            let entry = serde_json::json!({"host": "pve2", "timestamp": now - age}).to_string();
            let mut answers = answers.lock().unwrap();
            answers[format!("config-key dump {RESTARTS}")] =
                serde_json::json!({format!("{RESTARTS}{key}"): entry});
            drop(answers);
            assert_eq!(restarts(&fake.node()).unwrap().concat().contains(key), counts, "{key} {age}");
        }
    }

    #[test]
    fn an_objection_lists_no_placement_groups() {
        let (stdout, stderr) =
            (r#"{"unknown_pgs":["1.0"]}"#.to_owned(), "Error EAGAIN: 1 pgs have unknown state\n".to_owned());
        let output = host::Output { code: Some(11), stdout, stderr };
        assert_eq!(objection(&output).as_deref(), Some("Error EAGAIN: 1 pgs have unknown state"));
    }

    #[test]
    fn a_flag_counts_for_the_node_and_for_all() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let dump = "ceph --conf /etc/pve/ceph.conf --connect-timeout 10 osd dump --format json";
        for (message, is_set) in [
            (r#"{"flags_set":["sortbitwise"],"crush_node_flags":{"pve1":["noout"]}}"#, false),
            (r#"{"flags_set":[],"crush_node_flags":{"pve2":["noout"]}}"#, true),
            (r#"{"flags_set":["noout"],"crush_node_flags":{}}"#, true),
        ] {
            fake.answer(dump, 0, message);
            assert_eq!(waits_for(&fake.node(), "pve2").unwrap(), is_set, "{message}");
        }
    }
}
