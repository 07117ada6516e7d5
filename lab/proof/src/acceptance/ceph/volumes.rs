//! Scenario for ceph.yml on a node whose kernel has device-mapper: OSDs are encrypted, share a disk, keep their
//! databases on another disk, and leave the disks empty when destroyed. The results are verified with the Ceph and LVM
//! tools.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::ceph::disk;
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::preparation::recommended_commands::typed_by;
use crate::lab::{Machine, Node};
use lab_nodes::image::Kind;

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ceph-volumes",
    description: "ceph.yml encrypts OSDs, puts two on one disk and a database on another, is idempotent, and frees all disks \
         again",
    run: volumes,
}];

/// Removes the manager's optional modules, which take minutes to load on an emulated CPU.
const SPEED_UP_MANAGER: &str =
    "cd /usr/share/ceph/mgr && rm -r alerts nfs prometheus restful snap_schedule stats zabbix";

/// Returns one line for each OSD volume: its disk, its type, and whether it is encrypted.
fn osd_volumes(machine: &Machine) -> Result<Vec<String>> {
    let listing: Value = serde_json::from_str(&machine.sh("ceph-volume lvm list --format json")?)?;
    let osds = listing.as_object().context("ceph-volume lists no OSDs")?.values().filter_map(Value::as_array);
    let describe = |volume: &Value| {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let is_encrypted = volume["tags"]["ceph.encrypted"] == "1";
        format!("{} {} {is_encrypted}", text(&volume["devices"][0]), text(&volume["type"]))
    };
    let mut lines: Vec<String> = osds.flatten().map(describe).collect();
    lines.sort();
    Ok(lines)
}

fn volumes(ctx: &ScenarioContext<'_>) -> Result<()> {
    let node = Node::first(1)[0];
    let machine = Machine::boot(ctx.project, ctx.dir().join("machine"), Kind::VirtualMachine, 4)?;
    let inventory = machine.inventory()?;
    let play = |playbook: &str, label: &str, variables: &Value| {
        let play = ctx.play(playbook, label).inventory(inventory.clone());
        play.args(["-e", &variables.to_string()]).succeed()
    };
    play("site.yml", "form", &json!({}))?;
    // When the third OSD appears, Ceph creates the pool `.mgr`, whose three replicas must fit on this single node.
    machine.sh("sed -i 's/^CEPH_ARGS=\"/&--osd-crush-chooseleaf-type=0 /' /etc/default/ceph")?;
    machine.sh(SPEED_UP_MANAGER)?;
    let shared = json!({ "device": disk(node, 1), "encrypted": true, "osds": 2 });
    let with_database =
        json!({ "device": disk(node, 2), "encrypted": true, "db_device": disk(node, 3), "db_size": 1 });
    let desired = json!({ "pve_ceph_osds": { node.name(): [shared, with_database] }, "pve_ceph_pools": [] });
    play("ceph.yml", "ceph", &desired)?;
    let expected = ["/dev/vdb block true", "/dev/vdb block true", "/dev/vdc block true", "/dev/vdd db true"];
    ensure_eq("OSD volumes", &expected.map(str::to_owned).to_vec(), &osd_volumes(&machine)?)?;
    let second_run = play("ceph.yml", "again", &desired)?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;

    typed_by(ctx, "volumes", |command| machine.sh(command))?;

    let fsid = machine.sh("ceph fsid")?;
    play("ceph.yml", "end", &json!({ "pve_ceph_destroy": fsid.trim() }))?;
    let leftovers =
        machine.sh("lvs --noheadings; pvs --noheadings; dmsetup ls --target crypt | sed '/^No devices/d'")?;
    ensure_eq("volumes", &"", &leftovers.trim())?;
    let leftovers =
        machine.sh("for disk in vdb vdc vdd; do head -c 200M /dev/$disk | tr -d '\\0' | wc -c; done")?;
    ensure_eq("non-zero bytes left on the disks", &"0\n0\n0\n", &leftovers.as_str())
}
