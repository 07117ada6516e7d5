//! `cargo xtask demo`: from a checkout to three nodes that playbooks/site.yml made one cluster, every step said
//! and timed, the result confirmed by corosync's own tools.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{panic, thread};

use anyhow::{Result, bail};

use crate::lab::{self, Node};
use crate::second_opinion;
use xtask::command::Cmd;
use xtask::duration::format_duration;
use xtask::project::Project;
use xtask::{lab_number, stage, venv};

const NODES: u8 = 3;
const LINKS: u8 = 2;

/// The command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    if !args.is_empty() {
        bail!("usage: cargo xtask demo");
    }
    let mut steps = Steps::default();
    let lab = lab::open(project)?;
    steps.run(
        "side by side: build the collection, install ansible-core, make Debian for the nodes",
        || {
            thread::scope(|threads| {
                let others = [threads.spawn(|| venv::ensure(project)), threads.spawn(|| lab.ensure_base_layer())];
                stage::for_tests(project)?;
                others
                    .into_iter()
                    .try_for_each(|one| one.join().unwrap_or_else(|panic| panic::resume_unwind(panic)))
            })
        },
    )?;
    steps.run("three Proxmox VE nodes in containers", || {
        lab::run(project, &["up".to_owned(), "--nodes".to_owned(), NODES.to_string()])
    })?;
    steps.run("form the cluster", || playbook(project, "site.yml", &[]).run())?;
    steps.run("ask every node", || playbook(project, "check.yml", &[]).run())?;
    steps.run("ask corosync itself", || {
        let nodes = Node::first(NODES);
        let views = second_opinion::await_healthy(&lab, &nodes, LINKS)?;
        for (node, view) in views {
            println!("{node}: {view}");
        }
        Ok(())
    })?;
    steps.print();
    print!("{}", next(&inventory(project), lab_number::number()));
    Ok(())
}

/// A playbook over the lab's inventory, as the README runs it over the user's.
pub fn playbook(project: &Project, name: &str, args: &[&str]) -> Cmd {
    let cmd = venv::program(project, "ansible-playbook").arg("-i").arg(inventory(project));
    cmd.arg(format!("playbooks/{name}")).args(args)
}

/// The lab's inventory, as somebody in the checkout names it.
fn inventory(project: &Project) -> PathBuf {
    let path = project.lab_inventory();
    path.strip_prefix(project.root()).map(Path::to_owned).unwrap_or(path)
}

/// What to type next, in this lab.
fn next(inventory: &Path, lab: u8) -> String {
    let lab = if lab == 0 { String::new() } else { format!("{}={lab} ", lab_number::VARIABLE) };
    let inventory = inventory.display();
    format!(
        "
What to look at next
  {lab}cargo xtask lab status
      the nodes
  {lab}cargo xtask lab ssh pve1 pvecm status
      the cluster, as Proxmox VE's own tool shows it
  . target/venv/bin/activate
      then, as on your own nodes:
  ansible-playbook -i {inventory} playbooks/site.yml --check --diff
      nothing to do: the cluster is as the inventory says
  ansible-playbook -i {inventory} playbooks/check.yml
      the status of every node
  {lab}cargo xtask lab down
      removes nodes and networks
"
    )
}

#[derive(Default)]
struct Steps {
    taken: Vec<(&'static str, Duration)>,
}

impl Steps {
    fn run(&mut self, what: &'static str, step: impl FnOnce() -> Result<()>) -> Result<()> {
        eprintln!("\n== {what}");
        let start = Instant::now();
        step()?;
        self.taken.push((what, start.elapsed()));
        Ok(())
    }

    fn print(&self) {
        println!();
        for (what, elapsed) in &self.taken {
            println!("{:>10}  {what}", format_duration(*elapsed));
        }
        let all = self.taken.iter().map(|(_, elapsed)| *elapsed).sum();
        println!("{:>10}  in all", format_duration(all));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_to_type_next_is_about_the_lab_that_was_made() {
        let first = next(Path::new("target/lab/inventory.ini"), 0);
        assert!(first.contains("  cargo xtask lab down") && !first.contains("SDDC_PVE_LAB"));
        let second = next(Path::new("target/lab2/inventory.ini"), 2);
        assert!(second.contains("  SDDC_PVE_LAB=2 cargo xtask lab down"));
        assert_eq!(second.matches("-i target/lab2/inventory.ini").count(), 2);
    }
}
