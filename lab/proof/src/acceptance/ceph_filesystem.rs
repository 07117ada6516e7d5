//! ceph.yml with what a pool does not need: databases on disks of their own, a device class, a CephFS and its metadata servers. Ceph's own
//! library reads and writes the files.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::Scenario;
use super::ceph::{becomes_healthy, begin_with, disk, is_healthy};
use super::scene::{Scene, same};
use crate::lab::Node;

/// One for the OSD, one for its database, one that replaces the first.
const DISKS: u8 = 3;
const NAME: &str = "shared";
/// Writes a hundred files, or reads them; prints the hash of all contents.
const FILES: &str = r#"
import cephfs, hashlib, os, sys
files = cephfs.LibCephFS(conffile="/etc/ceph/ceph.conf")
files.mount()
total = hashlib.sha256()
for number in range(100):
    name, content = f"/file{number}".encode(), hashlib.sha256(str(number).encode()).digest() * 128
    if sys.argv[1] == "write":
        there = files.open(name, os.O_CREAT | os.O_WRONLY, 0o644)
        files.write(there, content, 0)
        files.close(there)
    there = files.open(name, os.O_RDONLY, 0o644)
    total.update(files.read(there, 0, 8192))
    files.close(there)
files.shutdown()
print(total.hexdigest())
"#;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ceph-filesystem",
    what: "OSDs with databases on other disks, a class and a CephFS: a disk is replaced, a metadata server moves, no file is lost",
    run: filesystem,
}];

/// What the inventory has; the first disk of a node may be another one.
fn variables(nodes: &[Node], first: &dyn Fn(Node) -> u8, more: &Value) -> String {
    let osd = |node: Node| json!([{ "device": disk(node, first(node)), "db_device": disk(node, 2), "class": "fast" }]);
    let osds: serde_json::Map<String, Value> = nodes.iter().map(|node| (node.name(), osd(*node))).collect();
    let mut all = json!({ "pve_ceph_osds": osds, "pve_ceph_filesystem": NAME });
    if let (Some(all), Some(more)) = (all.as_object_mut(), more.as_object()) {
        all.extend(more.clone());
    }
    all.to_string()
}

fn files(scene: &Scene<'_>, node: Node, verb: &str) -> Result<String> {
    scene.lab.write(node, "/root/files.py", FILES)?;
    scene.sh(node, &format!("python3 /root/files.py {verb}"))
}

/// Every OSD has its database on another disk, and its class.
fn has_databases(scene: &Scene<'_>, node: Node, count: usize) -> Result<()> {
    let reported: Value = serde_json::from_str(&scene.sh(node, "ceph osd metadata --format json")?)?;
    let of_own =
        reported.as_array().into_iter().flatten().filter(|osd| osd["bluefs_dedicated_db"] == "1").count();
    same("OSDs with a database on another disk", &count, &of_own)?;
    let of_class = scene.sh(node, "ceph osd crush class ls-osd fast | wc -l")?;
    same("OSDs of the class", &count.to_string().as_str(), &of_class.trim())
}

fn filesystem(scene: &Scene<'_>) -> Result<()> {
    let (scene, nodes) = begin_with(scene, 4, DISKS)?;
    let play = |label: &str, first: &dyn Fn(Node) -> u8, more: &Value| {
        scene.play("ceph.yml", label).args(["-e", &variables(&nodes, first, more)]).succeed()
    };
    let first = |_: Node| 1;
    play("ceph", &first, &json!({}))?;
    is_healthy(&scene, nodes[1])?;
    has_databases(&scene, nodes[0], 4)?;
    let storages = scene.sh(nodes[1], "cat /etc/pve/storage.cfg")?;
    ensure!(
        storages.contains(&format!("cephfs: {NAME}")),
        "there is no storage of the file system:\n{storages}"
    );
    let written = files(&scene, nodes[0], "write")?;
    same("files", &written, &files(&scene, nodes[3], "read")?)?;
    let again = play("again", &first, &json!({}))?;
    same("changes of the second run", &Vec::<String>::new(), &again.changed)?;

    let other = |node: Node| if node == nodes[2] { 3 } else { 1 };
    let id = scene.sh(nodes[2], "ls /var/lib/ceph/osd | sed s/ceph-//")?;
    play("replace", &other, &json!({ "pve_ceph_replace": id.trim() }))?;
    becomes_healthy(&scene, nodes[0])?;
    has_databases(&scene, nodes[0], 4)?;
    same("files", &written, &files(&scene, nodes[3], "read")?)?;

    // The node whose metadata server is at work.
    let reported: Value =
        serde_json::from_str(&scene.sh(nodes[0], "ceph fs status --format json 2>/dev/null")?)?;
    let active = reported["mdsmap"].as_array().into_iter().flatten().find(|one| one["state"] == "active");
    let active = active.and_then(|one| one["name"].as_str()).unwrap_or_default();
    println!("  the metadata server of {active} works, and its node is emptied");
    play("drain", &other, &json!({ "pve_ceph_drain": active }))?;
    becomes_healthy(&scene, nodes[0])?;
    let left = scene.sh(nodes[0], "ceph node ls --format json")?;
    ensure!(!left.contains(active), "something of {active} is left: {left}");
    same("files", &written, &files(&scene, nodes[3], "read")?)?;

    // Both of its disks can be used again.
    play("back", &other, &json!({}))?;
    becomes_healthy(&scene, nodes[0])?;
    has_databases(&scene, nodes[0], 4)?;
    same("files", &written, &files(&scene, nodes[3], "read")?)?;
    scene.lab.down(false)
}
