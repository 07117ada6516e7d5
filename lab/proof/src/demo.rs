//! `cargo xtask demo`: starts from a checkout and forms a three-node cluster with playbooks/site.yml. Every step is
//! announced and timed, and the result is verified with corosync's own tools.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{panic, thread};

use anyhow::{Result, bail};

use crate::independent_check;
use crate::lab::{self, Node};
use xtask::command::Cmd;
use xtask::duration::format_duration;
use xtask::project::Project;
use xtask::{lab_number, stage, venv};

const NODES: u8 = 3;
const LINKS: u8 = 2;

/// Runs the demo, then prints the timings and suggested next commands.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    if !args.is_empty() {
        bail!("usage: cargo xtask demo");
    }
    let mut steps = Steps::default();
    let lab = lab::open(project)?;
    steps.run(
        "in parallel: build the collection, install ansible-core, build the nodes' Debian image",
        || {
            thread::scope(|threads| {
                let handles = [
                    threads.spawn(|| venv::ensure_ansible(project)),
                    threads.spawn(|| lab.ensure_base_layer()),
                ];
                stage::for_tests(project)?;
                handles
                    .into_iter()
                    .try_for_each(|handle| handle.join().unwrap_or_else(|panic| panic::resume_unwind(panic)))
            })
        },
    )?;
    steps.run("start three Proxmox VE nodes in containers", || {
        lab::run(project, &["up".to_owned(), "--nodes".to_owned(), NODES.to_string()])
    })?;
    steps.run("form the cluster", || playbook(project, "site.yml", &[]).run())?;
    steps.run("check every node", || playbook(project, "check.yml", &[]).run())?;
    steps.run("verify the cluster with corosync's tools", || {
        let nodes = Node::first(NODES);
        let views = independent_check::await_healthy(&lab, &nodes, LINKS)?;
        for (node, view) in views {
            println!("{node}: {view}");
        }
        Ok(())
    })?;
    steps.print();
    print!("{}", next_commands(&inventory(project), lab_number::number()));
    Ok(())
}

/// Builds the command that runs a playbook against the lab's inventory, the same way the README runs it against the
/// user's.
pub fn playbook(project: &Project, name: &str, args: &[&str]) -> Cmd {
    let cmd = venv::program(project, "ansible-playbook").arg("-i").arg(inventory(project));
    cmd.arg(format!("playbooks/{name}")).args(args)
}

/// Returns the path of the lab's inventory, relative to the checkout if possible.
fn inventory(project: &Project) -> PathBuf {
    let path = project.lab_inventory();
    path.strip_prefix(project.root()).map(Path::to_owned).unwrap_or(path)
}

/// Returns the commands to try next, adapted to the given lab.
fn next_commands(inventory: &Path, lab: u8) -> String {
    let lab = if lab == 0 { String::new() } else { format!("{}={lab} ", lab_number::VARIABLE) };
    let inventory = inventory.display();
    format!(
        "
What to try next
  {lab}cargo xtask lab status
      lists the nodes
  {lab}cargo xtask lab ssh pve1 pvecm status
      shows the cluster with Proxmox VE's own tool
  . target/venv/bin/activate
      then, as on your own nodes:
  ansible-playbook -i {inventory} playbooks/site.yml --check --diff
      no changes: the cluster matches the inventory
  ansible-playbook -i {inventory} playbooks/check.yml
      shows the status of every node
  {lab}cargo xtask lab down
      removes nodes and networks
"
    )
}

#[derive(Default)]
struct Steps {
    durations: Vec<(&'static str, Duration)>,
}

impl Steps {
    fn run(&mut self, description: &'static str, step: impl FnOnce() -> Result<()>) -> Result<()> {
        eprintln!("\n== {description}");
        let start = Instant::now();
        step()?;
        self.durations.push((description, start.elapsed()));
        Ok(())
    }

    fn print(&self) {
        println!();
        for (description, elapsed) in &self.durations {
            println!("{:>10}  {description}", format_duration(*elapsed));
        }
        let total = self.durations.iter().map(|(_, elapsed)| *elapsed).sum();
        println!("{:>10}  total", format_duration(total));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggested_commands_refer_to_the_lab_that_was_created() {
        let first = next_commands(Path::new("target/lab/inventory.ini"), 0);
        assert!(first.contains("  cargo xtask lab down") && !first.contains("SDDC_PVE_LAB"));
        let second = next_commands(Path::new("target/lab2/inventory.ini"), 2);
        assert!(second.contains("  SDDC_PVE_LAB=2 cargo xtask lab down"));
        assert_eq!(second.matches("-i target/lab2/inventory.ini").count(), 2);
    }
}
