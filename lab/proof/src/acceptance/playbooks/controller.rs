//! The stages whose playbooks run on the controller. Some of them read files from the collection, so all are called by
//! their fully qualified name.

use std::fs;

use anyhow::{Context, Result};
use serde_json::json;

use super::{StageContext, ensure_contains};
use crate::acceptance::context::ensure_eq;
use crate::acceptance::play::Play;
use crate::lab::Lab;

pub(super) fn inventory(context: &StageContext<'_>) -> Result<()> {
    play(context)?.succeed()?;
    let example = fs::read_to_string(context.ctx.project.path("inventory.example"))?;
    ensure_eq("hosts.ini", &example, &read_output(context, "hosts.ini")?)
}

pub(super) fn scenario(context: &StageContext<'_>) -> Result<()> {
    play(context)?.succeed()?;
    read_output(context, "molecule/default/molecule.yml")?;
    ensure_contains(&read_output(context, "molecule/default/create.yml")?, "sddc.pve.pve_lab")
}

/// Verifies that the exported module runs on a standalone node as Ansible would start it, without the collection.
pub(super) fn library(context: &StageContext<'_>) -> Result<()> {
    let run = play(context)?.args(["-e", "pve_modules=pve_cluster_info"]).succeed()?;
    context.ensure_summary_of_changes(&run, "pve_cluster_info")?;
    let node = context.nodes[2];
    // Unlike scp, the container engine would copy the link instead of its target.
    let module = context.home().join("library/pve_cluster_info").canonicalize()?;
    let destination = format!("{}:/root/pve_cluster_info", node.container());
    lab_nodes::engine::client(["cp"]).arg(module).arg(destination).read()?;
    let command =
        "cd /root; echo '{}' >arguments; ./pve_cluster_info arguments && rm pve_cluster_info arguments";
    context.ensure_prints(node, command, "\"standalone\"")
}

/// Tests only the removal of the nodes, because starting nodes would build a separate image.
pub(super) fn lab(context: &StageContext<'_>) -> Result<()> {
    let variables = json!({"pve_lab_state": "absent", "pve_lab_directory": context.ctx.project.lab(), "pve_lab_number": xtask::lab_number::number()});
    play(context)?.args(["-e", &variables.to_string()]).succeed()?;
    ensure_eq("lab nodes", &Vec::new(), &Lab::nodes()?)
}

fn play<'a>(context: &StageContext<'a>) -> Result<Play<'a>> {
    let (project, name) = (context.ctx.project, context.playbook);
    let play = Play::new(project, format!("sddc.pve.{name}"), context.ctx.dir().join(format!("{name}.log")));
    Ok(play.dir(context.home()).env("ANSIBLE_COLLECTIONS_PATH", &project.collections().display().to_string()))
}

fn read_output(context: &StageContext<'_>, file: &str) -> Result<String> {
    fs::read_to_string(context.home().join(file)).with_context(|| format!("{file} was not written"))
}
