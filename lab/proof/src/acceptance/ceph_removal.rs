//! Scenarios for ceph.yml on an existing Ceph cluster: a disk is replaced, a node is drained, removed, reinstalled and
//! reused, and Ceph is destroyed. During the replacement and the drain, a client writes to the pool and checks that all
//! data remains writable.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::Scenario;
use super::ceph::run_and_kill;
use super::ceph::{await_ceph_healthy, form_with_disks, disk, objects, osd_variables};
use super::scene::{QUICK_ARGS, Scene, ensure_refused, ensure_eq};
use crate::lab::Node;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "ceph-leaves",
        description: "a disk is replaced and a node is drained under load, both are interrupted midway, and no object is lost",
        run: replace_and_drain,
    },
    Scenario {
        name: "ceph-ends",
        description: "Ceph is destroyed only when its fsid is given, its disks can be reused, and the cluster can then be \
             reset",
        run: destroy_ceph,
    },
];

/// Python script that writes objects until it receives SIGTERM, polls the placement group states every second, and
/// prints its observations.
const LOAD_SCRIPT: &str = r#"
import hashlib, json, rados, signal, time
ends, count, slowest, faults, next_look = [], 0, 0.0, set(), 0.0
signal.signal(signal.SIGTERM, lambda *_: ends.append(1))
with rados.Rados(conffile="/etc/ceph/ceph.conf") as cluster, cluster.open_ioctx("ceph-vm") as pool:
    while not ends:
        began = time.monotonic()
        pool.write_full(f"load{count}", hashlib.sha256(str(count).encode()).digest() * 64)
        count, slowest = count + 1, max(slowest, time.monotonic() - began)
        if began >= next_look:
            next_look = began + 1
            _, reported, _ = cluster.mon_command(json.dumps({"prefix": "status", "format": "json"}), b"")
            states = {state["state_name"] for state in json.loads(reported)["pgmap"].get("pgs_by_state", [])}
            # So Ceph calls data of which fewer copies are there than the pool's min_size.
            faults |= {state for state in states if "peered" in state or "incomplete" in state or "down" in state}
        time.sleep(0.02)
    lost = [n for n in range(count) if pool.read(f"load{n}", 4096) != hashlib.sha256(str(n).encode()).digest() * 64]
print(json.dumps({"count": count, "slowest": slowest, "faults": sorted(faults), "lost": lost}))
"#;

fn merged(mut variables: Value, more: &Value) -> String {
    if let (Some(all), Some(more)) = (variables.as_object_mut(), more.as_object()) {
        all.extend(more.clone());
    }
    variables.to_string()
}

fn replace_and_drain(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    let (scene, nodes) = form_with_disks(scene, 4)?;
    scene.play("ceph.yml", "ceph").args(["-e", &osd_variables(&nodes)]).succeed()?;
    let written = objects(&scene, nodes[0], "write")?;
    scene.lab.write(nodes[0], "/root/load.py", LOAD_SCRIPT)?;
    scene.sh(nodes[0], "systemd-run --quiet --unit load --property StandardOutput=file:/root/load.json python3 /root/load.py")?;

    replace(&scene, &nodes)?;
    drain(&scene, &nodes)?;

    scene.sh(nodes[0], "systemctl stop load")?;
    let load: Value = serde_json::from_str(&scene.sh(nodes[0], "cat /root/load.json")?)?;
    println!("  the client wrote {} objects; the slowest write took {} s", load["count"], load["slowest"]);
    ensure_eq("placement group states with too few replicas", &json!([]), &load["faults"])?;
    ensure_eq("lost objects", &json!([]), &load["lost"])?;
    ensure_eq("objects", &written, &objects(&scene, nodes[3], "read")?)?;

    scene.lab.down(false)
}

fn replace(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    let node = nodes[2];
    let id = scene.sh(node, "ls /var/lib/ceph/osd | sed s/ceph-//")?.trim().to_owned();
    let mut variables: Value = serde_json::from_str(&osd_variables(nodes))?;
    variables["pve_ceph_osds"][node.name()] = json!([disk(node, 2)]);
    let variables = merged(variables, &json!({ "pve_ceph_replace": id }));
    run_and_kill(scene, node, 1, "replace-killed-out", &variables)?;
    run_and_kill(scene, node, 1, "replace-killed-destroy", &variables)?;
    scene.play("ceph.yml", "replace").args(["-e", &variables]).succeed()?;
    await_ceph_healthy(scene, node)?;
    // The new OSD was created before the old one was removed, so it has a different ID.
    let target = format!("readlink -f /var/lib/ceph/osd/ceph-*/block {}", disk(node, 2));
    let lines = scene.sh(node, &target)?;
    let paths: Vec<&str> = lines.lines().collect();
    ensure_eq("disk of the node's only OSD", &vec![paths[0]; 2], &paths)?;
    let left = scene.sh(node, "ceph osd ls; ceph config-key ls | grep sddc_pve/succeeded || true")?;
    ensure!(
        !left.split_whitespace().any(|id_left| id_left == id || id_left.contains("succeeded")),
        "osd.{id} or the record of its replacement still exists: {left}"
    );
    // Every OSD must be up and in.
    let used =
        scene.sh(node, "ceph osd tree up in --format json | tr , '\\n' | grep -c '\"type\":\"osd\"'")?;
    ensure_eq("OSDs", &"4", &used.trim())
}

fn drain(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    let last = nodes[3];
    let mut osds: Value = serde_json::from_str(&osd_variables(nodes))?;
    osds["pve_ceph_osds"][nodes[2].name()] = json!([disk(nodes[2], 2)]);
    let few = scene
        .play("ceph.yml", "too-few")
        .args(["-e", &merged(osds.clone(), &json!({"pve_ceph_drain": "pve3,pve4"}))])
        .run()?;
    ensure_refused(&few, &["ceph-hosts"])?;
    let run =
        scene.play("remove.yml", "remove-too-early").args(["-e", &format!("pve_remove={last}")]).run()?;
    ensure_refused(&run, &["ceph-services", "pve_ceph_drain=pve4"])?;

    let variables = merged(osds.clone(), &json!({ "pve_ceph_drain": last.name() }));
    run_and_kill(scene, last, 1, "drain-killed", &variables)?;
    scene.play("ceph.yml", "drain").args(["-e", &variables]).succeed()?;
    await_ceph_healthy(scene, nodes[0])?;
    let left = scene.sh(nodes[0], "ceph node ls --format json")?;
    ensure!(!left.contains(&last.name()), "Ceph still has daemons on {last}: {left}");

    scene.play("remove.yml", "remove").args(["-e", &format!("pve_remove={last}")]).succeed()?;
    scene.lab.reset(&[last])?;
    scene.site("again", &QUICK_ARGS)?;
    scene.play("ceph.yml", "again").args(["-e", &osds.to_string()]).succeed()?;
    ensure_eq("OSDs", &"4", &scene.sh(last, "ceph osd ls | wc -l")?.trim())?;

    // A single OSD can be drained by specifying its name.
    let id = scene.sh(last, &format!("ceph osd ls-tree {last}"))?;
    if let Some(disks) = osds["pve_ceph_osds"].as_object_mut() {
        disks.remove(&last.name());
    }
    let variables = merged(osds, &json!({ "pve_ceph_drain": format!("osd.{}", id.trim()) }));
    scene.play("ceph.yml", "drain-osd").args(["-e", &variables]).succeed()?;
    ensure_eq("OSDs", &"3", &scene.sh(last, "ceph osd ls | wc -l")?.trim())
}

fn destroy_ceph(scene: &Scene<'_>) -> Result<()> {
    let (scene, nodes) = form_with_disks(scene, 3)?;
    scene.play("ceph.yml", "ceph").args(["-e", &osd_variables(&nodes)]).succeed()?;
    let run =
        scene.play("reset.yml", "reset-too-early").args(["-e", "pve_reset_confirm=sddc-cluster"]).run()?;
    ensure_refused(&run, &["ceph-services", "pve_ceph_destroy"])?;
    let wrong = scene.play("ceph.yml", "wrong-id").args(["-e", "pve_ceph_destroy=1"]).run()?;
    ensure_refused(&wrong, &["ceph-fsid"])?;
    let destroy = |label: &str| {
        let fsid = scene.sh(nodes[0], "ceph fsid")?;
        scene.play("ceph.yml", label).args(["-e", &format!("pve_ceph_destroy={}", fsid.trim())]).succeed()
    };
    destroy("destroy")?;
    scene.play("ceph.yml", "next").args(["-e", &osd_variables(&nodes)]).succeed()?;
    destroy("destroy-next")?;
    let preview = scene.play("ceph.yml", "free").args(["--check"]).succeed()?;
    for &node in &nodes {
        ensure!(!scene.sh(node, "ls /etc/pve")?.contains("ceph"), "{node} still has a ceph.conf");
        let free = |number| preview.output.contains(&format!("- {}", disk(node, number)));
        ensure!(free(1), "disk 1 of {node} is not listed as free:\n{}", preview.output);
    }
    scene.play("reset.yml", "reset").args(["-e", "pve_reset_confirm=sddc-cluster"]).succeed()?;
    scene.lab.down(false)
}
