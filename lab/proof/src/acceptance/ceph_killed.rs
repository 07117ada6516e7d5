//! Scenario that kills ceph.yml at each of its steps. The next run either continues, or refuses and reports the command
//! that lets it continue.

use anyhow::Result;
use serde_json::{Value, json};

use super::Scenario;
use super::ceph::{
    assert_ceph_healthy, await_ceph_healthy, disk, form_with_disks, hash_objects, kill_during_osd_creation,
    osd_variables, run_and_kill,
};
use super::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::lab::Node;

/// The steps that the first node runs before Ceph has an OSD.
const INITIAL_STEPS: [&str; 3] = ["write ceph.conf", "make a monitor", "make a manager"];

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ceph-killed",
    description: "ceph.yml resumes after being killed at each of its steps, and no object is lost",
    run: killed_at_each_step,
}];

/// Makes ceph-osd fail after it has written to the disk, and verifies that the run reports its error.
fn fail_during_osd_creation(ctx: &ScenarioContext<'_>, node: Node, variables: &str) -> Result<()> {
    let wrapper_script = "#!/bin/sh\ncase \"$*\" in *--mkfs*) /usr/bin/ceph-osd.real \"$@\"; echo a sector is bad >&2; exit 1;; esac\n\
                   exec /usr/bin/ceph-osd.real \"$@\"\n";
    ctx.sh(node, "mv /usr/bin/ceph-osd /usr/bin/ceph-osd.real")?;
    ctx.lab.write(node, "/usr/bin/ceph-osd", wrapper_script)?;
    ctx.sh(node, "chmod 755 /usr/bin/ceph-osd")?;
    let run = ctx.play("ceph.yml", "failed-disk").args(["-e", variables]).run();
    ctx.sh(node, "mv /usr/bin/ceph-osd.real /usr/bin/ceph-osd")?;
    ensure_refused(&run?, &["a sector is bad"])
}

fn killed_at_each_step(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let (ctx, nodes) = form_with_disks(ctx, 3)?;
    let (first, mut variables) = (nodes[0], osd_variables(&nodes));
    for step in INITIAL_STEPS {
        run_and_kill(&ctx, first, step, &step.replace(' ', "-"), &variables)?;
    }
    kill_during_osd_creation(&ctx, first, &variables)?;
    assert_ceph_healthy(&ctx, first)?;
    let written = hash_objects(&ctx, first, "write")?;

    let mut extended: Value = serde_json::from_str(&variables)?;
    extended["pve_ceph_osds"][first.name()] = json!([disk(first, 1), disk(first, 2)]);
    extended["pve_ceph_pools"] = json!([{ "name": "ceph-vm" }, { "name": "more" }]);
    variables = extended.to_string();
    fail_during_osd_creation(&ctx, first, &variables)?;
    kill_during_osd_creation(&ctx, first, &variables)?;
    // The interrupted step is repeated, so a pool that already exists in Ceph still gets its complete configuration.
    extended["pve_ceph_pools"] = json!([{ "name": "ceph-vm" }, { "name": "more" }, "most"]);
    variables = extended.to_string();
    run_and_kill(&ctx, first, "make pool", "make-pool", &variables)?;
    ctx.play("ceph.yml", "last").args(["-e", &variables]).succeed()?;
    await_ceph_healthy(&ctx, first)?;
    let storages = ctx.sh(nodes[1], "grep '^rbd: ' /etc/pve/storage.cfg | sort")?;
    ensure_eq("storages", &"rbd: ceph-vm\nrbd: more\nrbd: most", &storages.trim())?;
    ensure_eq("objects", &written, &hash_objects(&ctx, nodes[2], "read")?)?;
    let last_run = ctx.play("ceph.yml", "again").args(["-e", &variables]).succeed()?;
    ensure_eq("changes in the last run", &Vec::<String>::new(), &last_run.changed)?;
    ctx.lab.down(false)
}
