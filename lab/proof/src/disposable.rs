//! `cargo xtask disposable`: runs all scenarios for real Proxmox VE nodes on spare nodes, and packs their results.

mod hosts;
mod result;

use std::fs::{self, File};
use std::time::Instant;
use std::{env, io};

use anyhow::{Result, bail, ensure};
use xtask::command::Cmd;
use xtask::project::Project;
use xtask::tool;

use crate::real_servers::REINSTALL;
use crate::wait;
use hosts::{Host, Hosts, NODE_COUNT};
use result::{Outcome, Results};

const SURVIVAL: &str = "survival-proxmox";
const USED: &str = "used-proxmox";
const ADVISED: &str = "advised-proxmox";

pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let dir = project.target().join("disposable");
    let hosts = Hosts::parse(args, &dir)?;
    tool::require_lab_tools()?;
    if dir.exists() {
        fs::remove_dir_all(&dir)?;
    }
    fs::create_dir_all(&dir)?;

    println!("Checking the prerequisites. This changes nothing but apt's package lists.");
    let found = hosts.inspect();
    ensure_ready(&found)?;
    confirm(&found, io::stdin().lock())?;

    let mut results = Results::new(project, &dir, &found, &[SURVIVAL, USED, ADVISED]);
    results.add(if found.len() > NODE_COUNT {
        run_scenario(project, SURVIVAL, "SDDC_PVE_GENUINE_PAIR", &hosts.ssh_args(..))
    } else {
        Outcome::not_run(SURVIVAL, "it needs a fourth host")
    })?;
    match restore(&hosts, &found) {
        Ok(()) => {
            let nodes = hosts.ssh_args(..NODE_COUNT);
            results.add(run_scenario(project, USED, "SDDC_PVE_GENUINE_CLUSTER", &nodes))?;
            // This scenario breaks its node, so it comes last. The third node keeps its address and has no guests.
            let third = hosts.ssh_args(NODE_COUNT - 1..NODE_COUNT);
            results.add(run_scenario(project, ADVISED, "SDDC_PVE_GENUINE", &third))?;
        }
        Err(error) => {
            let reason = format!("the nodes could not be restored: {error:#}");
            for name in [USED, ADVISED] {
                results.add(Outcome::failed(name, &reason))?;
            }
        }
    }

    println!("\n{}\nAttach {} to your report.", results.table(), results.archive().display());
    println!("Its logs show the names and addresses of the nodes, and a join token of the test cluster.");
    ensure!(!results.has_failure(), "a scenario has failed");
    Ok(())
}

fn ensure_ready(found: &[Host]) -> Result<()> {
    let mut missing: Vec<String> = found.iter().flat_map(Host::missing).collect();
    if found.len() > NODE_COUNT && !REINSTALL.is_possible() {
        missing.push(format!("controller: run this at a terminal, or set {}", REINSTALL.variable));
    }
    ensure!(missing.is_empty(), "these prerequisites are missing:\n  {}", missing.join("\n  "));
    Ok(())
}

fn confirm(found: &[Host], mut input: impl io::BufRead) -> Result<()> {
    println!("\nThe tests DESTROY the installation and the data of these hosts:");
    for host in found {
        println!("  {} ({})", host.name(), host.destination);
    }
    let names: Vec<&str> = found.iter().map(Host::name).collect();
    println!("To continue, type their names ({}):", names.join(" "));
    let mut answer = String::new();
    input.read_line(&mut answer)?;
    if !answer.split_whitespace().eq(names) {
        bail!("these are not the names of the hosts, so no test was run");
    }
    Ok(())
}

/// Returns the nodes to their initial state, if a scenario has used them.
fn restore(hosts: &Hosts, found: &[Host]) -> Result<()> {
    if found.len() == NODE_COUNT {
        return Ok(());
    }
    found[..NODE_COUNT].iter().try_for_each(|host| REINSTALL.perform(host.name()))?;
    wait::until_ok("the nodes are ready again", || {
        hosts.forget_keys()?;
        ensure_ready(&hosts.inspect()[..NODE_COUNT])
    })
}

fn run_scenario(project: &Project, name: &'static str, variable: &str, ssh_args: &str) -> Outcome {
    println!("\n{name}");
    let start = Instant::now();
    let run = || -> Result<_> {
        let log = File::create(project.target().join(format!("disposable/{name}.log")))?;
        // A selection that is left in the environment would make a part of the scenario count as the whole.
        let scenario =
            Cmd::new(env::current_exe()?).env_remove("SDDC_PVE_STEPS").env_remove("SDDC_PVE_PLAYBOOKS");
        scenario.args(["acceptance", name]).env(variable, ssh_args).tee(log)
    };
    match run() {
        Ok(status) if status.success() => Outcome::passed(name, start.elapsed()),
        Ok(_) => Outcome::failed(name, &format!("see {name}.log")),
        Err(error) => Outcome::failed(name, &format!("{error:#}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_all_hosts_confirm_their_destruction() {
        let found = ["one", "two"].map(|name| Host::new("root@a", Ok(format!("name: {name}"))));
        assert!(confirm(&found, &b" one  two\n"[..]).is_ok());
        for answer in ["", "\n", "yes\n", "one\n", "one two three\n"] {
            assert!(confirm(&found, answer.as_bytes()).is_err(), "{answer:?}");
        }
    }

    #[test]
    fn everything_that_is_missing_is_listed_at_once() {
        let found = [
            Host::new("root@a", Ok("name: one\nmissing: a template\nmissing: a pool".to_owned())),
            Host::new("root@b", Err(anyhow::anyhow!("refused"))),
            Host::new("root@c", Ok("name: three".to_owned())),
        ];
        assert_eq!(
            ensure_ready(&found).unwrap_err().to_string(),
            "these prerequisites are missing:\n  root@a: a template\n  root@a: a pool\n  \
             root@b: let root log in with your SSH key (refused)"
        );
        assert!(ensure_ready(&found[2..]).is_ok());
    }
}
