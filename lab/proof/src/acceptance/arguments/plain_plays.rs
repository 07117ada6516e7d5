//! Runs the plays in `lab/proof/plays`, which follow the modules' examples and use none of the roles.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::acceptance::backup::disaster_recovery::{
    ARCHIVE_PASSWORD_ARG, await_off, running_guests, start_guest,
};
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::ha::DEFINE_STORAGES;
use crate::acceptance::play::Play;
use crate::independent_check;

/// Prepares a run of one of the plays. `label` names its log file.
pub(crate) fn play<'a>(ctx: &ScenarioContext<'a>, name: &str, label: &str) -> Play<'a> {
    Play::new(ctx.project, format!("lab/proof/plays/{name}.yml"), ctx.dir().join(format!("{label}.log")))
}

/// Runs all plays that do not need Ceph, on two nodes that each have a guest.
pub fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(2)?;
    for (node, vmid) in [(nodes[0], 100), (nodes[1], 101)] {
        ctx.sh(node, DEFINE_STORAGES)?;
        start_guest(ctx, node, vmid, "local")?;
    }
    let guests = vec!["100".to_owned(), "101".to_owned()];
    let variables = json!({ "pve_archive": ctx.dir().join("cluster.tar.gz.age"), "vmid": "101" }).to_string();
    let succeed = |name: &str, label: &str| {
        play(ctx, name, label).args(["-e", ARCHIVE_PASSWORD_ARG, "-e", variables.as_str()]).succeed()
    };
    let ensure_idempotent = |name: &str| -> Result<()> {
        let changed = succeed(name, &format!("{name}-again"))?.changed;
        ensure_eq(&format!("changes in the second run of {name}"), &Vec::<String>::new(), &changed)
    };

    succeed("join_with_guests", "join")?;
    independent_check::await_healthy(&ctx.lab, &nodes, 1)?;
    ensure_eq("guests after the join", &guests, &running_guests(ctx, &nodes)?)?;
    ensure_idempotent("join_with_guests")?;

    succeed("links", "links")?;
    ctx.await_healthy(&nodes)?;
    ensure_idempotent("links")?;

    let read_config = "cat /etc/pve/local/lxc/101.conf";
    let config = ctx.sh(nodes[1], read_config)?;
    let output = succeed("backup", "backup")?.output;
    ensure!(output.contains("guests in the archive: 100, 101"), "a guest is not in the archive:\n{output}");
    ctx.sh(nodes[1], "pct stop 101 && rm /etc/pve/local/lxc/101.conf")?;
    succeed("restore", "restore")?;
    ensure_eq("restored configuration", &config, &ctx.sh(nodes[1], read_config)?)?;
    ensure_idempotent("restore")?;
    ctx.sh(nodes[1], "pct start 101")?;

    ensure_partial_inventory_is_refused(ctx)?;
    succeed("shutdown", "shutdown")?;
    await_off(&nodes)?;
    nodes.iter().try_for_each(|node| ctx.lab.start(*node))?;
    succeed("start", "start")?;
    ensure_eq("guests after the start", &guests, &running_guests(ctx, &nodes)?)?;
    ctx.lab.down(false)
}

/// Verifies that the playbook `shutdown` refuses an inventory that lacks the second member.
fn ensure_partial_inventory_is_refused(ctx: &ScenarioContext<'_>) -> Result<()> {
    let (text, path) = (std::fs::read_to_string(ctx.lab.inventory())?, ctx.dir().join("partial.ini"));
    std::fs::write(&path, text.replace("\npve2 ", "\n#pve2 "))?;
    let run = ctx.play("shutdown.yml", "partial").inventory(path).run()?;
    ensure_refused(&run, &["(pve2): add them to the inventory"])
}
