//! The commands that messages give a person, typed on nodes. The scripts are in `lab/proof/commands`; scenarios run them on
//! clusters that they are about to throw away.

use std::time::Instant;
use std::{env, fs};

use anyhow::{Context, Result, ensure};

use super::Scenario;
use super::scene::Scene;
use crate::lab::Node;
use xtask::command::Cmd;
use xtask::cannot_run::CannotRun;

pub(super) const NODE_PACKAGES: [&str; 1] = ["prometheus-node-exporter"];

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "advised-variables",
        what: "the variables that messages advise, and no other scenario sets, have their effect",
        run: variables,
    },
    Scenario {
        name: "advised-proxmox",
        what: "the commands that the emulator lacks work on the genuine node of SDDC_PVE_GENUINE",
        run: genuine,
    },
];

/// Runs these scripts on a node, one after the other.
pub(super) fn typed(scene: &Scene<'_>, node: Node, scripts: &[&str]) -> Result<()> {
    scripts.iter().try_for_each(|name| typed_by(scene, name, |line| scene.sh(node, line)))
}

/// Runs a script by whatever runs a line of the shell.
pub(super) fn typed_by(scene: &Scene<'_>, name: &str, sh: impl Fn(&str) -> Result<String>) -> Result<()> {
    for file in ["typed", name] {
        let path = scene.project.path(&format!("lab/proof/commands/{file}.sh"));
        let text = fs::read_to_string(&path).with_context(|| format!("can't read {}", path.display()))?;
        sh(&format!("cat >/root/{file}.sh <<'END'\n{text}END\n"))?;
    }
    let start = Instant::now();
    sh(&format!("bash -c '. /root/typed.sh; . /root/{name}.sh'"))?;
    println!("  {name}.sh in {:.1} s", start.elapsed().as_secs_f64());
    Ok(())
}

fn genuine(scene: &Scene<'_>) -> Result<()> {
    let login = env::var("SDDC_PVE_GENUINE").map_err(|_| {
        CannotRun(
            "set SDDC_PVE_GENUINE to ssh's arguments for a node that you throw away, such as root@pve1"
                .into(),
        )
    })?;
    typed_by(scene, "proxmox", |line| Cmd::new("ssh").args(login.split_whitespace()).arg(line).read())
}

/// The lab reaches none of Proxmox' package sources, so only the plan is seen.
fn variables(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.formed(3)?;
    let run = scene.play("site.yml", "sources");
    let run = run.args(["--check", "--diff", "-e", "pve_repository=no-subscription"]).succeed()?;
    ensure!(
        run.output.contains("+Components: pve-no-subscription"),
        "no source would be added:\n{}",
        run.output
    );

    scene.lab.provide_packages(&nodes, &NODE_PACKAGES)?;
    let booted = || scene.sh(nodes[0], "systemctl show --property=UserspaceTimestamp");
    let before = booted()?;
    scene.sh(nodes[0], "touch /run/reboot-required")?;
    scene.play("update.yml", "no-reboot").args(["-e", "pve_update_reboot=never"]).succeed()?;
    ensure!(booted()? == before, "{} was rebooted", nodes[0]);
    scene.lab.down(false)
}
