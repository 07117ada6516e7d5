//! Scenario for the optional features of ceph.yml: OSD databases on separate disks, a device class, and a CephFS with
//! its metadata servers. The files are written and read with Ceph's own library.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::ceph::{assert_ceph_healthy, await_ceph_healthy, disk, form_with_disk_count};
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::lab::Node;

/// Disks per node: one for the OSD, one for its database, and one to replace the first.
const DISKS: u8 = 3;
const FS_NAME: &str = "shared";
/// Python script that writes or reads a hundred files, and prints the hash of their contents.
const FILES_SCRIPT: &str = r#"
import cephfs, hashlib, os, sys
files = cephfs.LibCephFS(conffile="/etc/ceph/ceph.conf")
files.mount()
total = hashlib.sha256()
for number in range(100):
    name, content = f"/file{number}".encode(), hashlib.sha256(str(number).encode()).digest() * 128
    if sys.argv[1] == "write":
        fd = files.open(name, os.O_CREAT | os.O_WRONLY, 0o644)
        files.write(fd, content, 0)
        files.close(fd)
    fd = files.open(name, os.O_RDONLY, 0o644)
    total.update(files.read(fd, 0, 8192))
    files.close(fd)
files.shutdown()
print(total.hexdigest())
"#;

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ceph-filesystem",
    description: "with separate database disks, a device class and a CephFS, a disk is replaced and a metadata server moves \
         without losing a file",
    run: filesystem,
}];

/// Returns the inventory variables, extended by `extra`. `data_disk` selects the number of each node's data disk.
fn variables(nodes: &[Node], data_disk: &dyn Fn(Node) -> u8, extra: &Value) -> String {
    let osd = |node: Node| json!([{ "device": disk(node, data_disk(node)), "db_device": disk(node, 2), "class": "fast" }]);
    let osds: serde_json::Map<String, Value> = nodes.iter().map(|node| (node.name(), osd(*node))).collect();
    let mut combined = json!({ "pve_ceph_osds": osds, "pve_ceph_filesystem": FS_NAME });
    if let (Some(combined), Some(extra)) = (combined.as_object_mut(), extra.as_object()) {
        combined.extend(extra.clone());
    }
    combined.to_string()
}

fn hash_files(ctx: &ScenarioContext<'_>, node: Node, mode: &str) -> Result<String> {
    ctx.lab.write(node, "/root/files.py", FILES_SCRIPT)?;
    ctx.sh(node, &format!("python3 /root/files.py {mode}"))
}

/// Verifies that there are `count` OSDs with a database on a separate disk and with the requested device class.
fn assert_separate_databases(ctx: &ScenarioContext<'_>, node: Node, count: usize) -> Result<()> {
    let metadata: Value = serde_json::from_str(&ctx.sh(node, "ceph osd metadata --format json")?)?;
    let with_database =
        metadata.as_array().into_iter().flatten().filter(|osd| osd["bluefs_dedicated_db"] == "1").count();
    ensure_eq("OSDs with a database on a separate disk", &count, &with_database)?;
    let in_class = ctx.sh(node, "ceph osd crush class ls-osd fast | wc -l")?;
    ensure_eq("OSDs in the device class", &count.to_string().as_str(), &in_class.trim())
}

fn filesystem(ctx: &ScenarioContext<'_>) -> Result<()> {
    let (ctx, nodes) = form_with_disk_count(ctx, 4, DISKS)?;
    let play = |label: &str, data_disk: &dyn Fn(Node) -> u8, extra: &Value| {
        ctx.play("ceph.yml", label).args(["-e", &variables(&nodes, data_disk, extra)]).succeed()
    };
    let data_disk = |_: Node| 1;
    play("ceph", &data_disk, &json!({}))?;
    assert_ceph_healthy(&ctx, nodes[1])?;
    assert_separate_databases(&ctx, nodes[0], 4)?;
    let storages = ctx.sh(nodes[1], "cat /etc/pve/storage.cfg")?;
    ensure!(
        storages.contains(&format!("cephfs: {FS_NAME}")),
        "no storage is defined for the file system:\n{storages}"
    );
    let written = hash_files(&ctx, nodes[0], "write")?;
    ensure_eq("files", &written, &hash_files(&ctx, nodes[3], "read")?)?;
    let second_run = play("again", &data_disk, &json!({}))?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;

    let replacement_disk = |node: Node| if node == nodes[2] { 3 } else { 1 };
    let id = ctx.sh(nodes[2], "ls /var/lib/ceph/osd | sed s/ceph-//")?;
    play("replace", &replacement_disk, &json!({ "pve_ceph_replace": id.trim() }))?;
    await_ceph_healthy(&ctx, nodes[0])?;
    assert_separate_databases(&ctx, nodes[0], 4)?;
    ensure_eq("files", &written, &hash_files(&ctx, nodes[3], "read")?)?;

    // Find the node that runs the active metadata server.
    let fs_status: Value =
        serde_json::from_str(&ctx.sh(nodes[0], "ceph fs status --format json 2>/dev/null")?)?;
    let active =
        fs_status["mdsmap"].as_array().into_iter().flatten().find(|daemon| daemon["state"] == "active");
    let active = active.and_then(|daemon| daemon["name"].as_str()).unwrap_or_default();
    println!("  draining {active}, which runs the active metadata server");
    play("drain", &replacement_disk, &json!({ "pve_ceph_drain": active }))?;
    await_ceph_healthy(&ctx, nodes[0])?;
    let daemons = ctx.sh(nodes[0], "ceph node ls --format json")?;
    ensure!(!daemons.contains(active), "Ceph still has daemons on {active}: {daemons}");
    ensure_eq("files", &written, &hash_files(&ctx, nodes[3], "read")?)?;

    // Both disks of the drained node must be usable again.
    play("back", &replacement_disk, &json!({}))?;
    await_ceph_healthy(&ctx, nodes[0])?;
    assert_separate_databases(&ctx, nodes[0], 4)?;
    ensure_eq("files", &written, &hash_files(&ctx, nodes[3], "read")?)?;
    ctx.lab.down(false)
}
