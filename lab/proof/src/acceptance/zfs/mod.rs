//! Scenario for zfs.yml and the ZFS checks on a virtual machine with real OpenZFS. With `SDDC_PVE_REWRITE=1`, it also
//! records the output that the unit tests replay.

pub(crate) mod failover;
mod histories;
mod replacement;

use std::{env, fs};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::arguments::examples::public_examples;
use crate::acceptance::ceph::disk;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed};
use crate::acceptance::play::Play;
use crate::acceptance::preparation::recommended_commands::typed_by;
use crate::lab::{Machine, Node};
use lab_nodes::image::Kind;

pub(super) const LISTS: &[&[Scenario]] =
    &[SCENARIOS, histories::SCENARIOS, replacement::SCENARIOS, failover::SCENARIOS];

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "zfs",
    description: "zfs.yml creates and imports real pools, and check.yml reports one that is degraded, damaged, full or suspended",
    run: pool,
}];

/// The directory of the recordings.
const RECORDINGS: &str = "modules/base/fake/zfs";
const GUEST: &str = "/etc/pve/qemu-server/100.conf";

/// Returns the command with this beginning that a playbook has quoted. Ansible may have escaped the quotes.
fn advised(output: &str, start: &str) -> Result<String> {
    let text = output.split_whitespace().collect::<Vec<_>>().join(" ");
    let command = text.split('"').find(|part| part.starts_with(start));
    Ok(command
        .with_context(|| format!("{start:?} is not advised: {output}"))?
        .trim_end_matches('\\')
        .to_owned())
}

/// Returns a play of a module's example, with the machine's disks. `changes` replaces the serial numbers in the example.
fn example<'a>(ctx: &'a ScenarioContext<'_>, module: &str, changes: &[(&str, &str)]) -> Result<Play<'a>> {
    let example =
        changes.iter().fold(public_examples(ctx)?[module].clone(), |text, (old, new)| text.replace(old, new));
    let example =
        example.replace("---", "").replace("ata-Maker_Disk_S", "virtio-pve1-disk").replace('\n', "\n    ");
    let playbook = ctx.dir().join("example.yml");
    fs::write(&playbook, format!("- hosts: all\n  gather_facts: false\n  tasks:\n    {example}"))?;
    Ok(Play::new(ctx.project, &playbook, playbook.with_extension("log")))
}

fn pool(ctx: &ScenarioContext<'_>) -> Result<()> {
    let node = Node::first(1)[0];
    let machine = Machine::boot(ctx.project, ctx.dir().join("machine"), Kind::ZfsVirtualMachine, 5)?;
    let inventory = machine.inventory()?;
    let play = |playbook: &str, label: &str, variables: &Value| {
        ctx.play(playbook, label).inventory(inventory.clone()).args(["-e", &variables.to_string()])
    };
    machine.upload(&ctx.project.path("lab/proof/zfs"), "states.sh", "/root")?;
    let stage = |functions: &str| machine.sh(&format!("bash -c '. /root/states.sh; {functions}'"));
    let (none, desired) =
        (json!({}), json!({"pve_zfs_disks": {node.name(): [disk(node, 1), disk(node, 2)]}}));
    play("site.yml", "form", &none).succeed()?;

    machine.sh("echo data | dd of=/dev/vdc status=none")?;
    let refused = play("zfs.yml", "not-empty", &desired).args(["--check"]).run()?;
    ensure_failed(&refused, &["disk2 is not empty", &format!("- {}", disk(node, 3))])?;
    machine.sh("dd if=/dev/zero of=/dev/vdc count=1 status=none")?;
    stage("lose_race_with_udev")?;
    play("zfs.yml", "create", &desired).succeed()?;
    machine.sh("test -e /root/lost-race")?;
    let state = machine.sh("zpool status tank; cat /etc/pve/storage.cfg")?;
    ensure!(state.contains("mirror-0") && state.contains("zfspool: tank"), "{state}");
    ensure_eq(
        "changes in the second run",
        &Vec::new(),
        &play("zfs.yml", "again", &desired).succeed()?.changed,
    )?;

    // The module's example describes the same pool.
    let run = example(ctx, "pve_zfs", &[])?.inventory(inventory.clone()).succeed()?;
    ensure_eq("changes by the example", &Vec::new(), &run.changed)?;

    stage("replicate; degrade")?;
    ensure_failed(&play("check.yml", "degraded", &none).run()?, &["ZFS pool tank is DEGRADED", "disk2"])?;
    stage("resilver; damage")?;
    let damaged = play("check.yml", "damaged", &none).run()?;
    ensure_failed(&damaged, &["1 data errors"])?;
    machine.sh(&advised(&damaged.output, "zpool scrub")?)?;
    machine.sh("zpool status -x | grep -q 'all pools are healthy'")?;
    stage("fill")?;
    ensure_failed(&play("check.yml", "full", &none).run()?, &["% full"])?;

    stage("add_special_disks; forget_pool")?;
    machine.sh(&format!("echo 'scsi0: {}' >{GUEST}", disk(node, 1)))?;
    ensure_failed(&play("zfs.yml", "of-guest", &desired).run()?, &["belongs to guest 100"])?;
    machine.sh(&format!("rm {GUEST} && zpool import -f tank"))?;

    stage("lose_log")?;
    let without_log = play("zfs.yml", "without-log", &desired).run()?;
    ensure_failed(&without_log, &["pool tank lacks a device"])?;
    machine.sh(&advised(&without_log.output, "zpool import -f -m")?)?;
    stage("record_import_without_log")?;
    play("zfs.yml", "finish-import", &desired).succeed()?;
    machine.sh("test -s /tank/subvol-101-disk-0/file8")?;
    machine.sh(&advised(&play("check.yml", "missing-log", &none).run()?.output, "zpool remove")?)?;

    stage("plug 4; use_spare")?;
    ensure_failed(&play("check.yml", "spare", &none).run()?, &["disk2-part1 (ID ", "is using the spare"])?;
    stage("abandon_replacement")?;
    play("zfs.yml", "import", &desired).succeed()?;
    machine.sh("test -s /tank/subvol-101-disk-0/file8")?;

    stage("restore_mirror; abandon_root_pool")?;
    let (root_pool, label) = (json!({"pve_zfs_pool": "rpool"}), "zdb -lu /dev/vdd1");
    let before = machine.sh(label)?;
    let preview = play("zfs.yml", "preview-old-root", &root_pool).args(["--check"]).succeed()?.output;
    ensure!(preview.contains("rpool/ROOT/pve-1 would cover /"), "{preview}");
    ensure_eq("the pool's label and transactions after the preview", &before, &machine.sh(label)?)?;
    play("zfs.yml", "old-root", &root_pool).succeed()?;
    machine.sh("zfs mount -a && test -e /rpool/data/kept && ! grep -E '^rpool/(ROOT/|var)' /proc/mounts")?;
    typed_by(ctx, "zfs", |command| machine.sh(command))?;

    stage("suspend")?;
    ensure_failed(&play("check.yml", "suspended", &none).run()?, &["ZFS pool tank is SUSPENDED"])?;
    ensure_failed(&play("zfs.yml", "suspended-zfs", &desired).run()?, &["pool tank is suspended"])?;
    if env::var_os("SDDC_PVE_REWRITE").is_some() {
        for name in machine.sh("ls /root/recorded")?.lines() {
            fs::write(
                ctx.project.path(RECORDINGS).join(name),
                machine.sh(&format!("cat /root/recorded/{name}"))?,
            )?;
        }
    }
    Ok(())
}
