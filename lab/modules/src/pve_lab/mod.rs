//! `pve_lab`: starts or removes nodes in containers, and writes their inventory.

mod plan;
pub mod spec;

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use ansible_module::{Module, Outcome};
use anyhow::{Context, Result, bail, ensure};
use lab_nodes::access::{self, INVENTORY_HEADER};
use lab_nodes::image::Recipe;
use lab_nodes::layout::{LINKS, Node};
use lab_nodes::{Fault, Lab, engine, lock, privileges, subnets};

use crate::selection::{self, absolute};
use plan::{Change, ExistingNode};
use spec::{Args, Output};

/// The `pve_lab` module.
pub static MODULE: Module<(), Output> =
    Module { spec: &spec::SPEC, run: |(), call| Ok(run(&call.args()?, call.check_mode)?) };

fn run(args: &Args, check_mode: bool) -> Result<Outcome<Output>> {
    let directory = selection::select(args.number, &args.engine, args.directory.as_deref())?;
    let inventory = args.inventory.as_deref().map(absolute).transpose()?;
    let existing_inventory = inventory.as_deref().map(read_lab_inventory).transpose()?.flatten();
    let _lock = (!check_mode).then(|| lock::acquire(&directory)).transpose()?;
    match args.state.as_str() {
        "present" => start(check_mode, args, &directory, inventory.as_deref(), existing_inventory),
        _ => remove(
            check_mode,
            args.force,
            &directory,
            inventory.as_deref().filter(|_| existing_inventory.is_some()),
        ),
    }
}

fn start(
    check_mode: bool,
    args: &Args,
    directory: &Path,
    inventory: Option<&Path>,
    existing_inventory: Option<String>,
) -> Result<Outcome<Output>> {
    let Args { nodes: count, disks, .. } = *args;
    let recipe = Recipe {
        packages: args.packages.clone(),
        cache: args.cache.as_deref().map(absolute).transpose()?,
        debian: args.debian_image.clone(),
        ..selection::recipe()
    };
    recipe.check()?;
    ensure!(Path::new("/dev/fuse").exists(), "the nodes require /dev/fuse: load the fuse kernel module");
    if disks > 0 {
        privileges::require_root("disks")?;
    }
    let mut lab = Lab::at(directory, recipe);
    lab.check_ownership()?;
    LINKS.into_iter().try_for_each(subnets::check_free)?;
    lab.disks = Some(disks);
    let nodes = Node::first(count);
    let mut changes = plan::plan(&gather(&lab)?, &nodes, disks, args.cluster)?;
    if lab.has_delays() != args.delays {
        changes.push(Change(
            ["switch", "switched"],
            format!("delays {}", if args.delays { "on" } else { "off" }),
        ));
    }
    let mut outdated_nodes = Vec::new();
    if !check_mode {
        access::Access::prepare(directory)?;
        outdated_nodes = lab.up(count)?;
        if args.cluster {
            lab.form_cluster(&nodes)?;
        }
        lab.set_delays(args.delays)?;
    }
    let lab_inventory = fs::read_to_string(lab.inventory()).ok();
    if let Some(path) = inventory.filter(|_| lab_inventory.is_none() || lab_inventory != existing_inventory) {
        changes.push(Change(["write", "wrote"], path.display().to_string()));
        if !check_mode {
            fs::create_dir_all(path.parent().unwrap_or(path))
                .with_context(|| format!("can't write {}", path.display()))?;
            access::replace(path, &lab_inventory.context("the lab has no inventory")?)?;
        }
    }
    let outcome = outcome(check_mode, &changes, "the lab is running")
        .returning(Output { inventory: inventory.unwrap_or(lab.inventory()).to_owned() });
    let warning = |node: Node| {
        format!(
            "{node} has different packages or was built from another release: take the lab down and start it again \
             to rebuild the node"
        )
    };
    Ok(outdated_nodes.into_iter().map(warning).fold(outcome, Outcome::warn))
}

fn gather(lab: &Lab<'_>) -> Result<Vec<ExistingNode>> {
    let running = Lab::running()?;
    let standalone = lab.standalone(&running)?;
    let inspect_node = |node: Node| {
        let is_up =
            running.contains(&node) && lab.fault_state_is(node, &Fault::CableUnplugged(None), false)?;
        Ok(ExistingNode {
            node,
            disks: lab.disks().count(node),
            is_up,
            is_standalone: standalone.contains(&node),
        })
    };
    Lab::nodes()?.into_iter().map(inspect_node).collect()
}

fn remove(
    check_mode: bool,
    is_forced: bool,
    directory: &Path,
    inventory: Option<&Path>,
) -> Result<Outcome<Output>> {
    let lab = Lab::at(directory, selection::recipe());
    if !is_forced {
        lab.check_ownership()?;
    }
    let mut objects: Vec<String> = Lab::nodes()?.into_iter().map(Node::name).collect();
    objects.extend(engine::names("network")?);
    objects.extend(engine::names("volume")?);
    objects.extend(inventory.map(|path| path.display().to_string()));
    if !check_mode {
        // Remove the inventory first, because it may be the lab's internal one, which is deleted along with the lab.
        inventory.map(fs::remove_file).transpose().context("can't remove the inventory")?;
        lab.down(false)?;
    }
    let changes =
        Vec::from_iter((!objects.is_empty()).then(|| Change(["remove", "removed"], objects.join(", "))));
    Ok(outcome(check_mode, &changes, "there is no lab"))
}

fn outcome(check_mode: bool, changes: &[Change], unchanged_msg: &str) -> Outcome<Output> {
    if changes.is_empty() {
        Outcome::unchanged(unchanged_msg)
    } else {
        Outcome::changed(plan::describe(changes, check_mode))
    }
}

/// Reads an inventory that the lab has written. Any other file is refused, because it may belong to a real cluster.
fn read_lab_inventory(path: &Path) -> Result<Option<String>> {
    match fs::read_to_string(path) {
        Ok(text) if text.starts_with(INVENTORY_HEADER) => Ok(Some(text)),
        Ok(_) => bail!(
            "{} was not written by the lab: specify a different file for the lab's inventory",
            path.display()
        ),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("can't read {}", path.display())),
    }
}
