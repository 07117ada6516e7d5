//! Scenario that kills ceph.yml at each of its steps. The next run either continues, or refuses and reports the command
//! that lets it continue.

use anyhow::Result;
use serde_json::{Value, json};

use super::Scenario;
use super::ceph::{
    assert_ceph_healthy, await_ceph_healthy, disk, form_with_disks, hash_objects, kill_during_osd_creation,
    osd_variables, run_and_kill,
};
use super::scene::{Scene, ensure_eq, ensure_refused};
use crate::lab::Node;

/// The steps that the first node runs before Ceph has an OSD.
const INITIAL_STEPS: [&str; 3] = ["write ceph.conf", "make a monitor", "make a manager"];

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ceph-killed",
    description: "ceph.yml resumes after being killed at each of its steps, and no object is lost",
    run: killed_at_each_step,
}];

/// Makes ceph-osd fail after it has written to the disk, and verifies that the run reports its error.
fn fail_during_osd_creation(scene: &Scene<'_>, node: Node, variables: &str) -> Result<()> {
    let wrapper_script = "#!/bin/sh\ncase \"$*\" in *--mkfs*) /usr/bin/ceph-osd.real \"$@\"; echo a sector is bad >&2; exit 1;; esac\n\
                   exec /usr/bin/ceph-osd.real \"$@\"\n";
    scene.sh(node, "mv /usr/bin/ceph-osd /usr/bin/ceph-osd.real")?;
    scene.lab.write(node, "/usr/bin/ceph-osd", wrapper_script)?;
    scene.sh(node, "chmod 755 /usr/bin/ceph-osd")?;
    let run = scene.play("ceph.yml", "failed-disk").args(["-e", variables]).run();
    scene.sh(node, "mv /usr/bin/ceph-osd.real /usr/bin/ceph-osd")?;
    ensure_refused(&run?, &["a sector is bad"])
}

fn killed_at_each_step(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    let (scene, nodes) = form_with_disks(scene, 3)?;
    let (first, mut variables) = (nodes[0], osd_variables(&nodes));
    for step in INITIAL_STEPS {
        run_and_kill(&scene, first, step, &step.replace(' ', "-"), &variables)?;
    }
    kill_during_osd_creation(&scene, first, &variables)?;
    assert_ceph_healthy(&scene, first)?;
    let written = hash_objects(&scene, first, "write")?;

    let mut extended: Value = serde_json::from_str(&variables)?;
    extended["pve_ceph_osds"][first.name()] = json!([disk(first, 1), disk(first, 2)]);
    extended["pve_ceph_pools"] = json!([{ "name": "ceph-vm" }, { "name": "more" }]);
    variables = extended.to_string();
    fail_during_osd_creation(&scene, first, &variables)?;
    kill_during_osd_creation(&scene, first, &variables)?;
    // The interrupted step is repeated, so a pool that already exists in Ceph still gets its complete configuration.
    extended["pve_ceph_pools"] = json!([{ "name": "ceph-vm" }, { "name": "more" }, "most"]);
    variables = extended.to_string();
    run_and_kill(&scene, first, "make pool", "make-pool", &variables)?;
    scene.play("ceph.yml", "last").args(["-e", &variables]).succeed()?;
    await_ceph_healthy(&scene, first)?;
    let storages = scene.sh(nodes[1], "grep '^rbd: ' /etc/pve/storage.cfg | sort")?;
    ensure_eq("storages", &"rbd: ceph-vm\nrbd: more\nrbd: most", &storages.trim())?;
    ensure_eq("objects", &written, &hash_objects(&scene, nodes[2], "read")?)?;
    let second_run = scene.play("ceph.yml", "again").args(["-e", &variables]).succeed()?;
    ensure_eq("changes in the last run", &Vec::<String>::new(), &second_run.changed)?;
    scene.lab.down(false)
}
