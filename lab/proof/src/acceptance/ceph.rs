//! ceph.yml: bare disks become a healthy pool that keeps what is written to it, and no disk with anything on it is touched. Ceph's own
//! programs and its library report whether that is so.

use anyhow::{Result, anyhow, ensure};
use serde_json::{Value, json};

use super::Scenario;
use super::commands::typed;
use super::form::await_members;
use super::health::one_cause;
use super::play::Run;
use super::scene::{Scene, same};
use crate::lab::Node;
use crate::stop_at_step::{self, Step};

const DISKS: u8 = 2;
/// Writes a thousand objects, or reads them; prints the hash of all names and contents.
const OBJECTS: &str = r#"
import hashlib, rados, sys
with rados.Rados(conffile="/etc/ceph/ceph.conf") as cluster, cluster.open_ioctx("ceph-vm") as pool:
    total = hashlib.sha256()
    for number in range(1000):
        name, content = f"object{number}", hashlib.sha256(str(number).encode()).digest() * 128
        if sys.argv[1] == "write":
            pool.write_full(name, content)
        total.update(name.encode() + pool.read(name, 8192))
    print(total.hexdigest())
"#;
/// What may be on a disk, how it comes there, and what is said of it.
const TAKEN: [(&str, &str, &str); 5] = [
    ("a file system", "mkfs.ext4 -q $1", "ext4"),
    ("a volume group", "pvcreate -q $1", "LVM"),
    ("partitions", "sgdisk --new 1:0:+64M $1", "partitions"),
    (
        "data without a signature",
        "echo precious | dd of=$1 bs=1M seek=100 conv=notrunc status=none",
        "data on it",
    ),
    (
        "a guest",
        "mkdir -p /etc/pve/local/qemu-server; echo \"scsi1: $1\" >/etc/pve/local/qemu-server/100.conf",
        "guest 100",
    ),
];

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "ceph",
        what: "ceph.yml makes a healthy pool of bare disks, once, and leaves a disk with anything on it alone",
        run: healthy_pool,
    },
    Scenario {
        name: "ceph-faults",
        what: "another network, a full disk and a node that is off are reported, a disk that dies is named and replaced, and no object is lost",
        run: faults,
    },
];

pub(super) fn disk(node: Node, number: u8) -> String {
    format!("/dev/disk/by-id/virtio-{node}-disk{number}")
}

/// The first disk of each node, as `-e` takes it.
pub(super) fn wanted(nodes: &[Node]) -> String {
    let osds: serde_json::Map<String, Value> =
        nodes.iter().map(|node| (node.name(), json!([disk(*node, 1)]))).collect();
    json!({ "pve_ceph_osds": osds }).to_string()
}

pub(super) fn objects(scene: &Scene<'_>, node: Node, verb: &str) -> Result<String> {
    scene.lab.write(node, "/root/objects.py", OBJECTS)?;
    scene.sh(node, &format!("python3 /root/objects.py {verb}"))
}

pub(super) fn is_healthy(scene: &Scene<'_>, node: Node) -> Result<()> {
    same("ceph health", &"HEALTH_OK".to_owned(), &scene.sh(node, "ceph health")?.trim().to_owned())
}

/// As soon as the copies of a disk that is new have arrived.
pub(super) fn becomes_healthy(scene: &Scene<'_>, node: Node) -> Result<()> {
    scene.until(node, "ceph health | grep -q HEALTH_OK || { ceph health detail; false; }")
}

/// The play must refuse for these reasons.
fn refuses(scene: &Scene<'_>, label: &str, osds: &Value, words: &[&str]) -> Result<()> {
    let variables = json!({ "pve_ceph_osds": osds }).to_string();
    let run = scene.play("ceph.yml", label).args(["-e", &variables]).run()?;
    ensure!(!run.is_success, "{label}: it was not refused");
    for word in words {
        ensure!(run.output.contains(word), "{label}: {word:?} is not reported:\n{}", run.output);
    }
    same("changes", &Vec::<String>::new(), &run.changed)
}

/// So many nodes with a cluster and disks.
pub(super) fn begin<'a>(scene: &Scene<'a>, count: u8) -> Result<(Scene<'a>, Vec<Node>)> {
    begin_with(scene, count, DISKS)
}

/// The same with so many disks each.
pub(super) fn begin_with<'a>(scene: &Scene<'a>, count: u8, disks: u8) -> Result<(Scene<'a>, Vec<Node>)> {
    scene.lab.down(false)?;
    let scene = scene.with_disks(disks)?;
    let nodes = scene.fresh(count)?;
    scene.form(&nodes)?;
    Ok((scene, nodes))
}

fn healthy_pool(scene: &Scene<'_>) -> Result<()> {
    let (scene, nodes) = begin(scene, 3)?;
    set_up(&scene, &nodes)?;
    taken(&scene, nodes[1])?;
    typed(&scene, nodes[0], &["ceph"])?;
    scene.lab.down(false)
}

fn set_up(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    let predicted = scene.play("ceph.yml", "check").args(["--check"]).succeed()?;
    for node in nodes {
        ensure!(predicted.output.contains(&disk(*node, 2)), "{} is not reported", disk(*node, 2));
    }
    let (last, precious) = (nodes[2], disk(nodes[2], 2));
    scene.sh(last, &format!("echo precious | dd of={precious} bs=1M seek=100 conv=notrunc status=none"))?;
    let hash = || scene.sh(last, &format!("head -c 256M {precious} | sha256sum"));
    let before = hash()?;
    refuses(
        scene,
        "precious",
        &json!({ last.name(): [precious] }),
        &["ceph-disks", "data on it, without a known signature"],
    )?;
    same("the disk with data", &before, &hash()?)?;

    scene.play("ceph.yml", "ceph").args(["-e", &wanted(nodes)]).succeed()?;
    is_healthy(scene, nodes[1])?;
    let written = objects(scene, nodes[0], "write")?;
    same("objects", &written, &objects(scene, nodes[2], "read")?)?;
    let storages = scene.sh(nodes[1], "cat /etc/pve/storage.cfg")?;
    ensure!(storages.contains("rbd: ceph-vm"), "there is no storage of the pool:\n{storages}");
    let again = scene.play("ceph.yml", "again").args(["-e", &wanted(nodes)]).succeed()?;
    same("changes of the second run", &Vec::<String>::new(), &again.changed)
}

fn faults(scene: &Scene<'_>) -> Result<()> {
    let (scene, nodes) = begin(scene, 3)?;
    scene.play("ceph.yml", "ceph").args(["-e", &wanted(&nodes)]).succeed()?;
    let written = objects(&scene, nodes[0], "write")?;
    let reported = |label: &str, more: &[&str], word: &str| -> Result<()> {
        let mut osds = serde_json::from_str::<Value>(&wanted(&nodes))?;
        osds["pve_ceph_osds"]["pve1"] = json!([disk(nodes[0], 1), disk(nodes[0], 2)]);
        let run =
            scene.play("ceph.yml", label).args(["-e", &osds.to_string()]).args(more.iter().copied()).run()?;
        ensure!(
            !run.is_success && run.output.contains(word),
            "{label}: {word:?} is not reported:\n{}",
            run.output
        );
        same("OSDs", &"3", &scene.sh(nodes[0], "ceph osd ls | wc -l")?.trim())?;
        same(&format!("objects with {label}"), &written, &objects(&scene, nodes[0], "read")?)
    };
    reported("another-network", &["-e", "pve_ceph_network=10.99.0.0/24"], "ceph-networks")?;

    // Where operations are written down before they begin.
    let journal = "/var/lib/sddc-pve/operations";
    let fill = format!("mount -t tmpfs -o size=4k tmpfs {journal} && head -c 4k /dev/zero >{journal}/full");
    scene.sh(nodes[0], &fill)?;
    reported("full-disk", &[], "No space left on device")?;
    scene.sh(nodes[0], &format!("umount {journal}"))?;

    scene.lab.kill(nodes[2])?;
    await_members(&scene, nodes[0], 2)?;
    let check = scene.play("check.yml", "check-node-off").env("ANSIBLE_DISPLAY_SKIPPED_HOSTS", "1").run()?;
    one_cause(&check, "node-off", &[&nodes[2].name(), "ceph-monitors", "ceph-osds"])?;
    reported("node-off", &[], nodes[2].name().as_str())?;
    scene.lab.start(nodes[2])?;
    scene.healthy(&nodes)?;
    scene.play("ceph.yml", "back").args(["-e", &wanted(&nodes)]).succeed()?;

    disk_dies(&scene, &nodes)?;
    same("objects after the replacement", &written, &objects(&scene, nodes[2], "read")?)?;
    scene.lab.down(false)
}

/// check.yml names the OSD of a disk that has died, and ceph.yml replaces it by the node's other disk.
fn disk_dies(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    let (here, node) = (nodes[0], nodes[1]);
    let id = scene.sh(node, "ls /var/lib/ceph/osd | sed s/ceph-//")?.trim().to_owned();
    scene.lab.set_disk_failed(node, 1, true)?;
    // An OSD only ends when it has to write.
    let written = objects(scene, here, "write")?;
    scene.until(here, &format!("ceph osd tree down --format json | grep -q '\"name\":\"osd.{id}\"'"))?;
    let check = scene.play("check.yml", "died").run()?;
    ensure!(
        !check.is_success && check.output.contains("[ceph-osds"),
        "check.yml does not name the OSD:\n{}",
        check.output
    );
    same("objects without a disk", &written, &objects(scene, nodes[2], "read")?)?;

    let mut variables: Value = serde_json::from_str(&wanted(nodes))?;
    variables["pve_ceph_osds"][node.name()] = json!([disk(node, 2)]);
    variables["pve_ceph_replace"] = json!(id);
    scene.play("ceph.yml", "replace").args(["-e", &variables.to_string()]).succeed()?;
    // Not `ceph health`, which also counts that a daemon has crashed.
    scene.until(here, "ceph pg stat | grep -Eq '^([0-9]+) pgs: \\1 active\\+clean;'")?;
    let lines = scene.sh(node, &format!("readlink -f /var/lib/ceph/osd/ceph-*/block {}", disk(node, 2)))?;
    let paths: Vec<&str> = lines.lines().collect();
    same("the disk of the node's only OSD", &vec![paths[0]; 2], &paths)
}

/// Each thing that may be on a disk, one after the other on the same.
fn taken(scene: &Scene<'_>, node: Node) -> Result<()> {
    let disk = disk(node, 2);
    for (what, command, word) in TAKEN {
        scene.sh(
            node,
            &format!("wipefs -qa {disk}; head -c 256M /dev/zero >{disk}; set -- {disk}; {command}"),
        )?;
        let hash = || scene.sh(node, &format!("sha256sum {disk}"));
        let before = hash()?;
        refuses(scene, &what.replace(' ', "-"), &json!({ node.name(): [disk] }), &["ceph-disks", word])?;
        same(what, &before, &hash()?)?;
    }
    scene.sh(node, "rm /etc/pve/local/qemu-server/100.conf").map(drop)
}

/// A play whose operation on a node is killed at a step.
pub(super) fn killed(
    scene: &Scene<'_>,
    node: Node,
    step: impl Into<Step>,
    label: &str,
    variables: &str,
) -> Result<Run> {
    let ahead = stop_at_step::ahead(node, "ceph", step)?;
    let run = std::thread::scope(|threads| {
        let play = threads.spawn(|| scene.play("ceph.yml", label).args(["-e", variables]).run());
        let struck =
            ahead.struck()?.ok_or_else(|| anyhow!("{label}: the operation ended before it was struck"))?;
        println!("  killed on {node} at: {}", struck.name);
        stop_at_step::kill(&scene.lab, node)?;
        play.join().map_err(|_| anyhow!("the play panicked"))?
    })?;
    ensure!(!run.is_success, "{label}: the play did not notice that its operation was killed");
    Ok(run)
}

/// Killed while it makes an OSD, a run leaves a disk that is no OSD yet and not empty any more: then the next one says what frees it.
pub(super) fn killed_at_disk(scene: &Scene<'_>, node: Node, variables: &str) -> Result<()> {
    killed(scene, node, "make an OSD", "killed-disk", variables)?;
    let next = scene.play("ceph.yml", "after-disk").args(["-e", variables]).run()?;
    if next.is_success {
        return Ok(());
    }
    let command = next.output.split('"').find(|part| part.starts_with("ceph-volume lvm zap --destroy "));
    let command = command.ok_or_else(|| anyhow!("no remedy is reported:\n{}", next.output))?;
    // What is shown is JSON.
    let command = command.trim_end_matches('\\');
    println!("  the next run refuses, and says {command:?}");
    scene.sh(node, command)?;
    scene.play("ceph.yml", "freed").args(["-e", variables]).succeed().map(drop)
}
