//! Runs the commands that our messages recommend to the administrator. The scripts are in `lab/proof/commands`, and
//! scenarios run them on clusters that they are about to discard.

use std::time::Instant;
use std::{env, fs};

use anyhow::{Context, Result};

use crate::acceptance::Scenario;
use crate::acceptance::context::ScenarioContext;
use crate::lab::Node;
use xtask::cannot_run::CannotRun;
use xtask::command::Cmd;

pub(crate) const NODE_PACKAGES: [&str; 1] = ["prometheus-node-exporter"];

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "advised-proxmox",
    description: "the commands that the emulator lacks work on the real Proxmox VE node given in SDDC_PVE_GENUINE",
    run: commands_on_real_node,
}];

/// Runs the named scripts on a node, in order.
pub(crate) fn typed(ctx: &ScenarioContext<'_>, node: Node, scripts: &[&str]) -> Result<()> {
    scripts.iter().try_for_each(|name| typed_by(ctx, name, |command| ctx.sh(node, command)))
}

/// Runs the named script, using `sh` to execute shell commands on the target.
pub(crate) fn typed_by(
    ctx: &ScenarioContext<'_>,
    name: &str,
    sh: impl Fn(&str) -> Result<String>,
) -> Result<()> {
    for file in ["typed", name] {
        let path = ctx.project.path(&format!("lab/proof/commands/{file}.sh"));
        let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
        sh(&format!("cat >/root/{file}.sh <<'END'\n{text}END\n"))?;
    }
    let start = Instant::now();
    sh(&format!("bash -c '. /root/typed.sh; . /root/{name}.sh'"))?;
    println!("  {name}.sh took {:.1} s", start.elapsed().as_secs_f64());
    Ok(())
}

fn commands_on_real_node(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ssh_args = env::var("SDDC_PVE_GENUINE").map_err(|_| {
        CannotRun("set SDDC_PVE_GENUINE to the ssh arguments for a disposable node, such as root@pve1".into())
    })?;
    typed_by(ctx, "proxmox", |command| Cmd::new("ssh").args(ssh_args.split_whitespace()).arg(command).read())
}
