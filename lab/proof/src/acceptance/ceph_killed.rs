//! ceph.yml, killed at each of its steps: the next run goes on, or refuses and says by which command it can.

use anyhow::Result;
use serde_json::{Value, json};

use super::Scenario;
use super::ceph::{becomes_healthy, begin, disk, is_healthy, killed, killed_at_disk, objects, wanted};
use super::scene::{Scene, refused, same};
use crate::lab::Node;

/// What the first node does before there is a Ceph that has an OSD.
const BEFORE: [&str; 3] = ["write ceph.conf", "make a monitor", "make a manager"];

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ceph-killed",
    what: "ceph.yml goes on after it was killed at each of its steps, and no object is lost",
    run: at_each_step,
}];

/// ceph-osd writes to the disk, and then fails.
fn fails_at_disk(scene: &Scene<'_>, node: Node, variables: &str) -> Result<()> {
    let failing = "#!/bin/sh\ncase \"$*\" in *--mkfs*) /usr/bin/ceph-osd.real \"$@\"; echo a sector is bad >&2; exit 1;; esac\n\
                   exec /usr/bin/ceph-osd.real \"$@\"\n";
    scene.sh(node, "mv /usr/bin/ceph-osd /usr/bin/ceph-osd.real")?;
    scene.lab.write(node, "/usr/bin/ceph-osd", failing)?;
    scene.sh(node, "chmod 755 /usr/bin/ceph-osd")?;
    let run = scene.play("ceph.yml", "failed-disk").args(["-e", variables]).run();
    scene.sh(node, "mv /usr/bin/ceph-osd.real /usr/bin/ceph-osd")?;
    refused(&run?, &["a sector is bad"])
}

fn at_each_step(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    let (scene, nodes) = begin(scene, 3)?;
    let (first, mut variables) = (nodes[0], wanted(&nodes));
    for step in BEFORE {
        killed(&scene, first, step, &step.replace(' ', "-"), &variables)?;
    }
    killed_at_disk(&scene, first, &variables)?;
    is_healthy(&scene, first)?;
    let written = objects(&scene, first, "write")?;

    let mut more: Value = serde_json::from_str(&variables)?;
    more["pve_ceph_osds"][first.name()] = json!([disk(first, 1), disk(first, 2)]);
    more["pve_ceph_pools"] = json!([{ "name": "ceph-vm" }, { "name": "more" }]);
    variables = more.to_string();
    fails_at_disk(&scene, first, &variables)?;
    killed_at_disk(&scene, first, &variables)?;
    // What was cut off is recreated: a pool that Ceph has by now is there with all that belongs to it.
    more["pve_ceph_pools"] = json!([{ "name": "ceph-vm" }, { "name": "more" }, "most"]);
    variables = more.to_string();
    killed(&scene, first, "make pool", "make-pool", &variables)?;
    scene.play("ceph.yml", "last").args(["-e", &variables]).succeed()?;
    becomes_healthy(&scene, first)?;
    let storages = scene.sh(nodes[1], "grep '^rbd: ' /etc/pve/storage.cfg | sort")?;
    same("storages", &"rbd: ceph-vm\nrbd: more\nrbd: most", &storages.trim())?;
    same("objects", &written, &objects(&scene, nodes[2], "read")?)?;
    let again = scene.play("ceph.yml", "again").args(["-e", &variables]).succeed()?;
    same("changes of the last run", &Vec::<String>::new(), &again.changed)?;
    scene.lab.down(false)
}
