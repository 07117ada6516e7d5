//! `pve_lab`: nodes in containers, and their inventory.

mod plan;
pub mod spec;

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use ansible_module::{Module, Outcome};
use anyhow::{Context, Result, bail, ensure};
use lab_nodes::access::{self, HEADING};
use lab_nodes::image::Recipe;
use lab_nodes::layout::Node;
use lab_nodes::{Fault, Lab, engine, lock, rights};

use crate::place::{self, absolute};
use plan::{Change, Found};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| Ok(run(&call.args()?, call.check_mode)?) };

fn run(args: &Args, is_check: bool) -> Result<Outcome> {
    let directory = place::choose(args.number, &args.engine, args.directory.as_deref())?;
    let inventory = args.inventory.as_deref().map(absolute).transpose()?;
    let written = inventory.as_deref().map(read_ours).transpose()?.flatten();
    let _lock = (!is_check).then(|| lock::take(&directory)).transpose()?;
    match args.state.as_str() {
        "present" => start(is_check, args, &directory, inventory.as_deref(), written),
        _ => remove(is_check, args.force, &directory, inventory.as_deref().filter(|_| written.is_some())),
    }
}

fn start(
    is_check: bool,
    args: &Args,
    directory: &Path,
    inventory: Option<&Path>,
    written: Option<String>,
) -> Result<Outcome> {
    let Args { nodes: count, disks, .. } = *args;
    let recipe = Recipe {
        packages: args.packages.clone(),
        cache: args.cache.as_deref().map(absolute).transpose()?,
        debian: args.debian_image.clone(),
        ..place::recipe()
    };
    recipe.check()?;
    ensure!(Path::new("/dev/fuse").exists(), "the nodes need /dev/fuse: load the kernel module fuse");
    if disks > 0 {
        rights::need_root("disks")?;
    }
    let mut lab = Lab::at(directory, recipe);
    lab.check_ours()?;
    lab.disks = Some(disks);
    let nodes = Node::first(count);
    let mut lines = plan::plan(&gather(&lab)?, &nodes, disks, args.cluster)?;
    if lab.has_delays() != args.delays {
        lines.push(Change(
            ["switch", "switched"],
            format!("delays {}", if args.delays { "on" } else { "off" }),
        ));
    }
    let mut stale = Vec::new();
    if !is_check {
        access::Access::prepare(directory)?;
        stale = lab.up(count)?;
        if args.cluster {
            lab.form(&nodes)?;
        }
        lab.delays(args.delays)?;
    }
    let text = fs::read_to_string(lab.inventory()).ok();
    if let Some(path) = inventory.filter(|_| text.is_none() || text != written) {
        lines.push(Change(["write", "wrote"], path.display().to_string()));
        if !is_check {
            fs::create_dir_all(path.parent().unwrap_or(path))
                .with_context(|| format!("can't write {}", path.display()))?;
            access::replace(path, &text.context("the lab has no inventory")?)?;
        }
    }
    let outcome = outcome(is_check, &lines, "the lab is running")
        .with("inventory", inventory.unwrap_or(lab.inventory()));
    let warning = |node: Node| {
        format!("{node} has other packages, or is of another release: take the lab down to renew it")
    };
    Ok(stale.into_iter().map(warning).fold(outcome, Outcome::warn))
}

fn gather(lab: &Lab<'_>) -> Result<Vec<Found>> {
    let running = Lab::running()?;
    let standalone = lab.standalone(&running)?;
    let found = |node: Node| {
        let is_up = running.contains(&node) && lab.is_so(node, &Fault::CableOut(None), false)?;
        Ok(Found { node, disks: lab.disks().count(node), is_up, is_standalone: standalone.contains(&node) })
    };
    Lab::nodes()?.into_iter().map(found).collect()
}

fn remove(is_check: bool, is_forced: bool, directory: &Path, inventory: Option<&Path>) -> Result<Outcome> {
    let lab = Lab::at(directory, place::recipe());
    if !is_forced {
        lab.check_ours()?;
    }
    let mut things: Vec<String> = Lab::nodes()?.into_iter().map(Node::name).collect();
    things.extend(engine::names("network")?);
    things.extend(engine::names("volume")?);
    things.extend(inventory.map(|path| path.display().to_string()));
    if !is_check {
        // First: it may be the lab's own, which goes with it.
        inventory.map(fs::remove_file).transpose().context("can't remove the inventory")?;
        lab.down(false)?;
    }
    let lines =
        Vec::from_iter((!things.is_empty()).then(|| Change(["remove", "removed"], things.join(", "))));
    Ok(outcome(is_check, &lines, "there is no lab"))
}

fn outcome(is_check: bool, lines: &[Change], otherwise: &str) -> Outcome {
    if lines.is_empty() {
        Outcome::unchanged(otherwise)
    } else {
        Outcome::changed(plan::sentence(lines, is_check))
    }
}

/// An inventory that the lab has written. Any other file may be that of a real cluster.
fn read_ours(path: &Path) -> Result<Option<String>> {
    match fs::read_to_string(path) {
        Ok(text) if text.starts_with(HEADING) => Ok(Some(text)),
        Ok(_) => bail!("{} was not written by the lab: name another file as its inventory", path.display()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("can't read {}", path.display())),
    }
}
