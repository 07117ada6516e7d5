//! A disk of Ceph dies, and another one takes its place: check.yml names it, ceph.yml replaces it, and no object is lost.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::Scenario;
use super::ceph::{begin, disk, objects, wanted};
use super::scene::{Scene, same};

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ceph-disk-died",
    what: "a disk that died is named and replaced by another, and no object is lost",
    run: died,
}];

fn died(scene: &Scene<'_>) -> Result<()> {
    let (scene, nodes) = begin(scene, 3)?;
    scene.play("ceph.yml", "ceph").args(["-e", &wanted(&nodes)]).succeed()?;
    let (here, node) = (nodes[0], nodes[1]);
    let id = scene.sh(node, "ls /var/lib/ceph/osd | sed s/ceph-//")?.trim().to_owned();

    scene.lab.set_disk_failed(node, 1, true)?;
    // An OSD ends when it is to write.
    let written = objects(&scene, here, "write")?;
    let is_down = format!("ceph osd tree down --format json | grep -q '\"name\":\"osd.{id}\"'");
    scene.until(here, &is_down)?;
    let check = scene.play("check.yml", "died").run()?;
    ensure!(
        !check.is_success && check.output.contains("[ceph-osds"),
        "check.yml does not name the OSD:\n{}",
        check.output
    );

    let mut variables: Value = serde_json::from_str(&wanted(&nodes))?;
    variables["pve_ceph_osds"][node.name()] = json!([disk(node, 2)]);
    variables["pve_ceph_replace"] = json!(id);
    scene.play("ceph.yml", "replace").args(["-e", &variables.to_string()]).succeed()?;
    // The health also counts that a daemon has crashed.
    let is_whole = "ceph pg stat | grep -Eq '^([0-9]+) pgs: \\1 active\\+clean;'";
    scene.until(here, is_whole)?;
    let target = format!("readlink -f /var/lib/ceph/osd/ceph-*/block {}", disk(node, 2));
    let lines = scene.sh(node, &target)?;
    let paths: Vec<&str> = lines.lines().collect();
    same("the disk of the node's only OSD", &vec![paths[0]; 2], &paths)?;
    same("objects", &written, &objects(&scene, nodes[2], "read")?)?;
    scene.lab.down(false)
}
