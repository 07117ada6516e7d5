//! Scenarios for ceph.yml: empty disks become a healthy pool that retains its data, and disks that are not empty are
//! never modified. The results are verified with Ceph's own programs and library.

pub(crate) mod deploy;
pub(crate) mod filesystem;
pub(crate) mod killed;
pub(crate) mod removal;
pub(crate) mod upgrade;
pub(crate) mod volumes;

use anyhow::{Result, anyhow, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::arguments::plain_plays;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::formation::cluster_formation::await_members;
use crate::acceptance::health::assert_single_cause;
use crate::acceptance::play::Run;
use crate::acceptance::preparation::recommended_commands::typed;
use crate::lab::Node;
use crate::stop_at_step::{self, Step};

pub(super) const LISTS: &[&[Scenario]] = &[
    SCENARIOS,
    filesystem::SCENARIOS,
    killed::SCENARIOS,
    removal::SCENARIOS,
    upgrade::SCENARIOS,
    volumes::SCENARIOS,
    deploy::SCENARIOS,
];

const DISKS: u8 = 2;
/// Python script that writes or reads a thousand objects, and prints the hash of all their names and contents.
const OBJECTS_SCRIPT: &str = r#"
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
/// Ways in which a disk can be in use: a description, the command that prepares the disk, and the text expected in the
/// refusal.
const DISK_CONTENTS: [(&str, &str, &str); 3] = [
    ("a file system", "mkfs.ext4 -q $1", "ext4"),
    ("a volume group", "pvcreate -q $1", "LVM"),
    ("partitions", "sgdisk --new 1:0:+64M $1", "partitions"),
];

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "ceph",
        description: "ceph.yml builds a healthy pool from empty disks, is idempotent, and does not modify a disk that is in \
             use",
        run: healthy_pool,
    },
    Scenario {
        name: "ceph-faults",
        description: "a different network, a full disk and an offline node are reported; a failed disk is identified and \
             replaced; no object is lost",
        run: faults,
    },
];

pub(crate) fn disk(node: Node, number: u8) -> String {
    format!("/dev/disk/by-id/virtio-{node}-disk{number}")
}

/// Returns the `-e` argument that requests an OSD on the first disk of each node.
pub(crate) fn osd_variables(nodes: &[Node]) -> String {
    let osds: serde_json::Map<String, Value> =
        nodes.iter().map(|node| (node.name(), json!([disk(*node, 1)]))).collect();
    json!({ "pve_ceph_osds": osds }).to_string()
}

pub(crate) fn hash_objects(ctx: &ScenarioContext<'_>, node: Node, mode: &str) -> Result<String> {
    ctx.lab.write(node, "/root/objects.py", OBJECTS_SCRIPT)?;
    ctx.sh(node, &format!("python3 /root/objects.py {mode}"))
}

pub(crate) fn assert_ceph_healthy(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    ensure_eq("ceph health", &"HEALTH_OK".to_owned(), &ctx.sh(node, "ceph health")?.trim().to_owned())
}

/// Waits until Ceph is healthy, which happens once the data has been replicated to a new disk.
pub(crate) fn await_ceph_healthy(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    ctx.wait_until(node, "ceph health | grep -q HEALTH_OK || { ceph health detail; false; }")
}

/// Verifies that ceph.yml refuses these OSDs with the given texts in its output, and changes nothing.
fn assert_refused(ctx: &ScenarioContext<'_>, label: &str, osds: &Value, fragments: &[&str]) -> Result<()> {
    let variables = json!({ "pve_ceph_osds": osds }).to_string();
    let run = ctx.play("ceph.yml", label).args(["-e", &variables]).run()?;
    ensure!(!run.is_success, "{label}: the run was not refused");
    for fragment in fragments {
        ensure!(
            run.output.contains(fragment),
            "{label}: {fragment:?} is missing from the output:\n{}",
            run.output
        );
    }
    ensure_eq("changes", &Vec::<String>::new(), &run.changed)
}

/// Forms a cluster of `count` nodes that have disks.
pub(crate) fn form_with_disks<'a>(
    ctx: &ScenarioContext<'a>,
    count: u8,
) -> Result<(ScenarioContext<'a>, Vec<Node>)> {
    form_with_disk_count(ctx, count, DISKS)
}

/// Forms a cluster of `count` nodes with the given number of disks each.
pub(crate) fn form_with_disk_count<'a>(
    ctx: &ScenarioContext<'a>,
    count: u8,
    disks: u8,
) -> Result<(ScenarioContext<'a>, Vec<Node>)> {
    ctx.lab.down(false)?;
    let ctx = ctx.with_disks(disks)?;
    let nodes = ctx.fresh(count)?;
    ctx.form(&nodes)?;
    Ok((ctx, nodes))
}

fn healthy_pool(ctx: &ScenarioContext<'_>) -> Result<()> {
    let (ctx, nodes) = form_with_disks(ctx, 3)?;
    set_up(&ctx, &nodes)?;
    // Debian's stable Ceph has only the old key type. The scenario `ceph-next` runs this play to completion.
    ensure_refused(
        &plain_plays::play(&ctx, "ceph_keys", "keys").run()?,
        &["the Ceph keys cannot be replaced"],
    )?;
    used_disks_are_refused(&ctx, nodes[1])?;
    typed(&ctx, nodes[0], &["ceph"])?;
    ctx.lab.down(false)
}

fn set_up(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let preview = ctx.play("ceph.yml", "check").args(["--check"]).succeed()?;
    for node in nodes {
        ensure!(preview.output.contains(&disk(*node, 2)), "the preview does not list {}", disk(*node, 2));
    }
    let (last_node, data_disk) = (nodes[2], disk(nodes[2], 2));
    ctx.sh(last_node, &format!("echo precious | dd of={data_disk} bs=1M seek=100 conv=notrunc status=none"))?;
    let hash = || ctx.sh(last_node, &format!("head -c 256M {data_disk} | sha256sum"));
    let before = hash()?;
    assert_refused(
        ctx,
        "precious",
        &json!({ last_node.name(): [data_disk] }),
        &["ceph-disks", "data on it, without a known signature"],
    )?;
    ensure_eq("hash of the disk that holds data", &before, &hash()?)?;

    ctx.play("ceph.yml", "ceph").args(["-e", &osd_variables(nodes)]).succeed()?;
    assert_ceph_healthy(ctx, nodes[1])?;
    let written = hash_objects(ctx, nodes[0], "write")?;
    ensure_eq("objects", &written, &hash_objects(ctx, nodes[2], "read")?)?;
    let storages = ctx.sh(nodes[1], "cat /etc/pve/storage.cfg")?;
    ensure!(storages.contains("rbd: ceph-vm"), "no storage is defined for the pool:\n{storages}");
    let second_run = ctx.play("ceph.yml", "again").args(["-e", &osd_variables(nodes)]).succeed()?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)
}

fn faults(ctx: &ScenarioContext<'_>) -> Result<()> {
    let (ctx, nodes) = form_with_disks(ctx, 3)?;
    ctx.play("ceph.yml", "ceph").args(["-e", &osd_variables(&nodes)]).succeed()?;
    let written = hash_objects(&ctx, nodes[0], "write")?;
    let assert_fails = |label: &str, extra_args: &[&str], fragment: &str| -> Result<()> {
        let mut variables = serde_json::from_str::<Value>(&osd_variables(&nodes))?;
        variables["pve_ceph_osds"]["pve1"] = json!([disk(nodes[0], 1), disk(nodes[0], 2)]);
        let run = ctx
            .play("ceph.yml", label)
            .args(["-e", &variables.to_string()])
            .args(extra_args.iter().copied())
            .run()?;
        ensure!(
            !run.is_success && run.output.contains(fragment),
            "{label}: the run did not fail with {fragment:?}:\n{}",
            run.output
        );
        ensure_eq("OSDs", &"3", &ctx.sh(nodes[0], "ceph osd ls | wc -l")?.trim())?;
        ensure_eq(&format!("objects after {label}"), &written, &hash_objects(&ctx, nodes[0], "read")?)
    };
    assert_fails("another-network", &["-e", "pve_ceph_network=10.99.0.0/24"], "ceph-networks")?;

    // An operation is recorded in this directory before it starts.
    let journal_dir = "/var/lib/sddc-pve/operations";
    let fill =
        format!("mount -t tmpfs -o size=4k tmpfs {journal_dir} && head -c 4k /dev/zero >{journal_dir}/full");
    ctx.sh(nodes[0], &fill)?;
    assert_fails("full-disk", &[], "No space left on device")?;
    ctx.sh(nodes[0], &format!("umount {journal_dir}"))?;

    ctx.lab.kill(nodes[2])?;
    await_members(&ctx, nodes[0], 2)?;
    // Ceph takes longer than corosync to detect that a node is offline.
    ctx.wait_until(
        nodes[0],
        "ceph health detail >/tmp/health && grep MON_DOWN /tmp/health && grep OSD_DOWN /tmp/health",
    )?;
    let check = ctx.play("check.yml", "check-node-off").env("ANSIBLE_DISPLAY_SKIPPED_HOSTS", "1").run()?;
    assert_single_cause(&check, "node-off", &[&nodes[2].name(), "ceph-monitors", "ceph-osds"])?;
    assert_fails("node-off", &[], nodes[2].name().as_str())?;
    ctx.lab.start(nodes[2])?;
    ctx.await_healthy(&nodes)?;
    // ceph.yml refuses to start while a monitor or an OSD is down.
    ctx.wait_until(
        nodes[0],
        "ceph health detail >/tmp/health && ! grep -E 'MON_DOWN|OSD_DOWN|SLOW_OPS' /tmp/health",
    )?;
    ctx.play("ceph.yml", "back").args(["-e", &osd_variables(&nodes)]).succeed()?;

    failed_disk_is_replaced(&ctx, &nodes)?;
    ensure_eq("objects after the replacement", &written, &hash_objects(&ctx, nodes[2], "read")?)?;
    ctx.lab.down(false)
}

/// check.yml reports the OSD of a failed disk, and ceph.yml replaces it with the node's other disk.
fn failed_disk_is_replaced(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let (client, node) = (nodes[0], nodes[1]);
    let id = ctx.sh(node, "ls /var/lib/ceph/osd | sed s/ceph-//")?.trim().to_owned();
    ctx.lab.set_disk_failed(node, 1, true)?;
    // An OSD on a failed disk only exits when it has to write.
    let written = hash_objects(ctx, client, "write")?;
    ctx.wait_until(client, &format!("ceph osd tree down --format json | grep -q '\"name\":\"osd.{id}\"'"))?;
    let check = ctx.play("check.yml", "died").run()?;
    ensure!(
        !check.is_success && check.output.contains("[ceph-osds"),
        "check.yml does not report the failed OSD:\n{}",
        check.output
    );
    ensure_eq("objects after the disk failure", &written, &hash_objects(ctx, nodes[2], "read")?)?;

    let mut variables: Value = serde_json::from_str(&osd_variables(nodes))?;
    variables["pve_ceph_osds"][node.name()] = json!([disk(node, 2)]);
    variables["pve_ceph_replace"] = json!(id);
    ctx.play("ceph.yml", "replace").args(["-e", &variables.to_string()]).succeed()?;
    // `ceph health` is not suitable here, because it also warns about the crashed daemon.
    ctx.wait_until(client, "ceph pg stat | grep -Eq '^([0-9]+) pgs: \\1 active\\+clean;'")?;
    let output = ctx.sh(node, &format!("readlink -f /var/lib/ceph/osd/ceph-*/block {}", disk(node, 2)))?;
    let paths: Vec<&str> = output.lines().collect();
    ensure_eq("disk of the node's only OSD", &vec![paths[0]; 2], &paths)
}

/// Puts each kind of content on the same disk in turn, and verifies that ceph.yml refuses the disk and leaves it
/// unchanged.
fn used_disks_are_refused(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    let disk = disk(node, 2);
    for (description, command, fragment) in DISK_CONTENTS {
        ctx.sh(
            node,
            &format!("wipefs -qa {disk}; head -c 256M /dev/zero >{disk}; set -- {disk}; {command}"),
        )?;
        let hash = || ctx.sh(node, &format!("cksum {disk}"));
        let before = hash()?;
        assert_refused(
            ctx,
            &description.replace(' ', "-"),
            &json!({ node.name(): [disk] }),
            &["ceph-disks", fragment],
        )?;
        ensure_eq(description, &before, &hash()?)?;
    }
    Ok(())
}

/// Runs ceph.yml and kills its operation on the node at the given step.
pub(crate) fn run_and_kill(
    ctx: &ScenarioContext<'_>,
    node: Node,
    step: impl Into<Step>,
    label: &str,
    variables: &str,
) -> Result<Run> {
    let watcher = stop_at_step::watch(node, "ceph", step)?;
    let run = std::thread::scope(|threads| {
        let play = threads.spawn(|| ctx.play("ceph.yml", label).args(["-e", variables]).run());
        let paused = watcher.await_paused_while(|| !play.is_finished())?.ok_or_else(|| {
            anyhow!("{label}: the run finished before it reached the step at which it was to be killed")
        })?;
        println!("  killed on {node} at: {}", paused.name);
        stop_at_step::kill(&ctx.lab, node)?;
        play.join().map_err(|_| anyhow!("the playbook thread panicked"))?
    })?;
    ensure!(!run.is_success, "{label}: the playbook succeeded although its operation was killed");
    Ok(run)
}
