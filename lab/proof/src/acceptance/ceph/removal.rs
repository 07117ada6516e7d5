//! Scenario for ceph.yml on an existing Ceph cluster: a disk is replaced, and a node is drained and removed. Meanwhile a
//! client writes to the pool and checks that all data remains writable.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::ceph::run_and_kill;
use crate::acceptance::ceph::{await_ceph_healthy, disk, form_with_disks, hash_objects, osd_variables};
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::lab::Node;

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ceph-leaves",
    description: "a disk is replaced and a node is drained under load, both are interrupted midway, and no object is lost",
    run: replace_and_drain,
}];

/// Python script that writes objects until it receives SIGTERM, polls the placement group states every second, and
/// prints its observations.
const LOAD_SCRIPT: &str = r#"
import hashlib, json, rados, signal, time
stop_signals, count, slowest, faults, next_poll = [], 0, 0.0, set(), 0.0
signal.signal(signal.SIGTERM, lambda *_: stop_signals.append(1))
with rados.Rados(conffile="/etc/ceph/ceph.conf") as cluster, cluster.open_ioctx("ceph-vm") as pool:
    while not stop_signals:
        start = time.monotonic()
        pool.write_full(f"load{count}", hashlib.sha256(str(count).encode()).digest() * 64)
        count, slowest = count + 1, max(slowest, time.monotonic() - start)
        if start >= next_poll:
            next_poll = start + 1
            _, status_json, _ = cluster.mon_command(json.dumps({"prefix": "status", "format": "json"}), b"")
            states = {state["state_name"] for state in json.loads(status_json)["pgmap"].get("pgs_by_state", [])}
            # These states mean that data has fewer replicas than the pool's min_size.
            faults |= {state for state in states if "peered" in state or "incomplete" in state or "down" in state}
        time.sleep(0.02)
    lost = [n for n in range(count) if pool.read(f"load{n}", 4096) != hashlib.sha256(str(n).encode()).digest() * 64]
print(json.dumps({"count": count, "slowest": slowest, "faults": sorted(faults), "lost": lost}))
"#;

fn merged(mut variables: Value, extra: &Value) -> String {
    if let (Some(fields), Some(extra)) = (variables.as_object_mut(), extra.as_object()) {
        fields.extend(extra.clone());
    }
    variables.to_string()
}

fn replace_and_drain(ctx: &ScenarioContext<'_>) -> Result<()> {
    let (ctx, nodes) = form_with_disks(ctx, 4)?;
    ctx.play("ceph.yml", "ceph").args(["-e", &osd_variables(&nodes)]).succeed()?;
    let written = hash_objects(&ctx, nodes[0], "write")?;
    ctx.lab.write(nodes[0], "/root/load.py", LOAD_SCRIPT)?;
    ctx.sh(nodes[0], "systemd-run --quiet --unit load --property StandardOutput=file:/root/load.json python3 /root/load.py")?;

    replace(&ctx, &nodes)?;
    drain(&ctx, &nodes)?;

    ctx.sh(nodes[0], "systemctl stop load")?;
    let load: Value = serde_json::from_str(&ctx.sh(nodes[0], "cat /root/load.json")?)?;
    println!("  the client wrote {} objects; the slowest write took {} s", load["count"], load["slowest"]);
    ensure_eq("placement group states with too few replicas", &json!([]), &load["faults"])?;
    ensure_eq("lost objects", &json!([]), &load["lost"])?;
    ensure_eq("objects", &written, &hash_objects(&ctx, nodes[1], "read")?)?;

    ctx.lab.down(false)
}

fn replace(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let node = nodes[2];
    let id = ctx.sh(node, "ls /var/lib/ceph/osd | sed s/ceph-//")?.trim().to_owned();
    let mut variables: Value = serde_json::from_str(&osd_variables(nodes))?;
    variables["pve_ceph_osds"][node.name()] = json!([disk(node, 2)]);
    let variables = merged(variables, &json!({ "pve_ceph_replace": id }));
    run_and_kill(ctx, node, "make an OSD", "replace-killed-create", &variables)?;
    run_and_kill(ctx, node, "mark osd", "replace-killed-out", &variables)?;
    ctx.play("ceph.yml", "replace").args(["-e", &variables]).succeed()?;
    await_ceph_healthy(ctx, node)?;
    // The new OSD was created before the old one was removed, so it has a different ID.
    let print_devices = format!("readlink -f /var/lib/ceph/osd/ceph-*/block {}", disk(node, 2));
    let output = ctx.sh(node, &print_devices)?;
    let paths: Vec<&str> = output.lines().collect();
    ensure_eq("disk of the node's only OSD", &vec![paths[0]; 2], &paths)?;
    let remaining = ctx.sh(node, "ceph osd ls; ceph config-key ls | grep sddc_pve/succeeded || true")?;
    ensure!(
        !remaining.split_whitespace().any(|entry| entry == id || entry.contains("succeeded")),
        "osd.{id} or the record of its replacement still exists: {remaining}"
    );
    // Every OSD must be up and in.
    let active_osds =
        ctx.sh(node, "ceph osd tree up in --format json | tr , '\\n' | grep -c '\"type\":\"osd\"'")?;
    ensure_eq("OSDs", &"4", &active_osds.trim())
}

fn drain(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let last_node = nodes[3];
    let mut base_variables: Value = serde_json::from_str(&osd_variables(nodes))?;
    base_variables["pve_ceph_osds"][nodes[2].name()] = json!([disk(nodes[2], 2)]);
    let run =
        ctx.play("remove.yml", "remove-too-early").args(["-e", &format!("pve_remove={last_node}")]).run()?;
    ensure_refused(&run, &["ceph-services", "pve_ceph_drain=pve4"])?;

    let variables = merged(base_variables, &json!({ "pve_ceph_drain": last_node.name() }));
    run_and_kill(ctx, last_node, 1, "drain-killed", &variables)?;
    ctx.play("ceph.yml", "drain").args(["-e", &variables]).succeed()?;
    await_ceph_healthy(ctx, nodes[0])?;
    let remaining = ctx.sh(nodes[0], "ceph node ls --format json")?;
    ensure!(!remaining.contains(&last_node.name()), "Ceph still has daemons on {last_node}: {remaining}");

    ctx.play("remove.yml", "remove").args(["-e", &format!("pve_remove={last_node}")]).succeed().map(drop)
}
