//! The stops whose playbooks work on the controller. Some take files from the collection, so all are called by its name.

use std::fs;

use anyhow::{Context, Result};
use serde_json::json;

use super::super::play::Play;
use super::super::scene::same;
use super::{Visit, has};
use crate::lab::Lab;

pub(super) fn inventory(visit: &Visit<'_>) -> Result<()> {
    play(visit)?.succeed()?;
    let example = fs::read_to_string(visit.scene.project.path("inventory.example"))?;
    same("hosts.ini", &example, &written(visit, "hosts.ini")?)
}

pub(super) fn scenario(visit: &Visit<'_>) -> Result<()> {
    play(visit)?.succeed()?;
    written(visit, "molecule/default/molecule.yml")?;
    has(&written(visit, "molecule/default/create.yml")?, "sddc.pve.pve_lab")
}

/// The module runs on a standalone node as Ansible would start it, without the collection.
pub(super) fn library(visit: &Visit<'_>) -> Result<()> {
    play(visit)?.args(["-e", "pve_modules=pve_cluster_info"]).succeed()?;
    let node = visit.nodes[2];
    let module = visit.home().join("library/pve_cluster_info");
    lab_nodes::engine::client(["cp"]).arg(module).arg(format!("{}:/root/", node.container())).read()?;
    let line =
        "cd /root; echo '{}' >arguments; ./pve_cluster_info arguments && rm pve_cluster_info arguments";
    visit.prints(node, line, "\"standalone\"")
}

/// It takes the nodes down. To start some it would make an image of its own.
pub(super) fn lab(visit: &Visit<'_>) -> Result<()> {
    let wanted = json!({"pve_lab_state": "absent", "pve_lab_directory": visit.scene.project.lab(), "pve_lab_number": xtask::lab_number::number()});
    play(visit)?.args(["-e", &wanted.to_string()]).succeed()?;
    same("nodes of the lab", &Vec::new(), &Lab::nodes()?)
}

fn play<'a>(visit: &Visit<'a>) -> Result<Play<'a>> {
    let (project, name) = (visit.scene.project, visit.playbook);
    let play = Play::new(project, format!("sddc.pve.{name}"), visit.scene.dir().join(format!("{name}.log")));
    Ok(play.dir(visit.home()).env("ANSIBLE_COLLECTIONS_PATH", &project.collections().display().to_string()))
}

fn written(visit: &Visit<'_>, file: &str) -> Result<String> {
    fs::read_to_string(visit.home().join(file)).with_context(|| format!("{file} is not written"))
}
