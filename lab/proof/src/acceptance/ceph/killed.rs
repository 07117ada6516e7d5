//! Scenario that kills ceph.yml. The next run either continues, or refuses and reports the command that lets it continue.
//! The resulting Ceph cluster is then shrunk and destroyed.

use anyhow::{Result, anyhow, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::ceph::{
    assert_ceph_healthy, await_ceph_healthy, disk, form_with_disks, hash_objects, osd_variables, run_and_kill,
};
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::play::Run;
use crate::lab::Node;
use crate::stop_at_step::UNIT;

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ceph-killed",
    description: "ceph.yml resumes after being killed, and drains one OSD; Ceph is destroyed only when its fsid is given, \
         and its disks can be reused",
    run: run_all,
}];

/// Runs the playbook with a ceph-osd that runs the command `fault` and fails after it has written to the disk.
fn run_with_fault_after_mkfs(
    ctx: &ScenarioContext<'_>,
    node: Node,
    label: &str,
    fault: &str,
    variables: &str,
) -> Result<Run> {
    let wrapper_script = &format!(
        "#!/bin/sh\ncase \"$*\" in *--mkfs*) /usr/bin/ceph-osd.real \"$@\"; {fault}; exit 1;; esac\n\
         exec /usr/bin/ceph-osd.real \"$@\"\n"
    );
    ctx.sh(node, "mv /usr/bin/ceph-osd /usr/bin/ceph-osd.real")?;
    ctx.lab.write(node, "/usr/bin/ceph-osd", wrapper_script)?;
    ctx.sh(node, "chmod 755 /usr/bin/ceph-osd")?;
    let run = ctx.play("ceph.yml", label).args(["-e", variables]).run();
    ctx.sh(node, "mv /usr/bin/ceph-osd.real /usr/bin/ceph-osd")?;
    run
}

/// Kills a run while it creates an OSD. This leaves a partly written disk and an unused OSD ID, so the next run must
/// report the commands that free both.
fn kill_during_osd_creation(ctx: &ScenarioContext<'_>, node: Node, variables: &str) -> Result<()> {
    let kill = format!("systemctl kill --signal=KILL {UNIT}");
    let run = run_with_fault_after_mkfs(ctx, node, "killed-disk", &kill, variables)?;
    ensure!(!run.is_success, "the playbook succeeded although its operation was killed");
    let next_run = ctx.play("ceph.yml", "after-disk").args(["-e", variables]).run()?;
    ensure_refused(&next_run, &["its creation was interrupted"])?;
    let check = ctx.play("check.yml", "leftover-id").run()?;
    ensure_refused(&check, &["not assigned to any node: osd.3"])?;
    for start in ["ceph-volume lvm zap --destroy ", "ceph osd purge-new "] {
        let command = next_run.output.split('"').find(|part| part.starts_with(start));
        let command =
            command.ok_or_else(|| anyhow!("the output does not contain {start:?}:\n{}", next_run.output))?;
        // The output is JSON, so the closing quote is preceded by a backslash.
        ctx.sh(node, command.trim_end_matches('\\'))?;
    }
    ctx.play("ceph.yml", "freed").args(["-e", variables]).succeed().map(drop)
}

fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let (ctx, nodes) = form_with_disks(ctx, 3)?;
    let (first, mut variables) = (nodes[0], osd_variables(&nodes));
    // One step is enough, because the unit tests kill the operation at every command.
    run_and_kill(&ctx, first, "make a manager", "make-a-manager", &variables)?;
    ctx.play("ceph.yml", "first-osds").args(["-e", &variables]).succeed()?;
    assert_ceph_healthy(&ctx, first)?;
    let written = hash_objects(&ctx, first, "write")?;

    let mut extended: Value = serde_json::from_str(&variables)?;
    extended["pve_ceph_osds"][first.name()] = json!([disk(first, 1), disk(first, 2)]);
    extended["pve_ceph_pools"] = json!([{ "name": "ceph-vm" }, { "name": "more" }]);
    variables = extended.to_string();
    let failed =
        run_with_fault_after_mkfs(&ctx, first, "failed-disk", "echo a sector is bad >&2", &variables)?;
    ensure_refused(&failed, &["a sector is bad"])?;
    kill_during_osd_creation(&ctx, first, &variables)?;
    await_ceph_healthy(&ctx, first)?;
    ensure_eq("OSD IDs", &"0\n1\n2\n3", &ctx.sh(first, "ceph osd ls")?.trim())?;
    let storages = ctx.sh(nodes[1], "grep '^rbd: ' /etc/pve/storage.cfg | sort")?;
    ensure_eq("storages", &"rbd: ceph-vm\nrbd: more", &storages.trim())?;
    let last_run = ctx.play("ceph.yml", "again").args(["-e", &variables]).succeed()?;
    ensure_eq("changes in the last run", &Vec::<String>::new(), &last_run.changed)?;

    extended["pve_ceph_osds"][first.name()] = json!([disk(first, 1)]);
    extended["pve_ceph_drain"] = json!("osd.3");
    ctx.play("ceph.yml", "drain-osd").args(["-e", &extended.to_string()]).succeed()?;
    ensure_eq("OSD IDs", &"0\n1\n2", &ctx.sh(first, "ceph osd ls")?.trim())?;
    ensure_eq("objects", &written, &hash_objects(&ctx, nodes[2], "read")?)?;
    destroy_ceph(&ctx, &nodes)?;
    ctx.lab.down(false)
}

/// Destroys Ceph, sets it up again on the same disks, destroys it again, and resets the cluster.
fn destroy_ceph(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let run =
        ctx.play("reset.yml", "reset-too-early").args(["-e", "pve_reset_confirm=sddc-cluster"]).run()?;
    ensure_refused(&run, &["ceph-services", "pve_ceph_destroy"])?;
    let wrong_fsid = ctx.play("ceph.yml", "wrong-id").args(["-e", "pve_ceph_destroy=1"]).run()?;
    ensure_refused(&wrong_fsid, &["ceph-fsid"])?;
    let destroy = |label: &str| {
        let fsid = ctx.sh(nodes[0], "ceph fsid")?;
        ctx.play("ceph.yml", label).args(["-e", &format!("pve_ceph_destroy={}", fsid.trim())]).succeed()
    };
    destroy("destroy")?;
    ctx.play("ceph.yml", "next").args(["-e", &osd_variables(nodes)]).succeed()?;
    destroy("destroy-next")?;
    let preview = ctx.play("ceph.yml", "free").args(["--check"]).succeed()?;
    for &node in nodes {
        ensure!(!ctx.sh(node, "ls /etc/pve")?.contains("ceph"), "{node} still has a ceph.conf");
        let is_listed_as_free = |number| preview.output.contains(&format!("- {}", disk(node, number)));
        ensure!(is_listed_as_free(1), "disk 1 of {node} is not listed as free:\n{}", preview.output);
    }
    ctx.play("reset.yml", "reset").args(["-e", "pve_reset_confirm=sddc-cluster"]).succeed().map(drop)
}
