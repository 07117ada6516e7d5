//! Installs the collection in each of the ways that users do: with the commands from the README, in a home directory
//! outside the checkout, with an inventory of three host names and no `ansible.cfg`.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::lab::Node;
use crate::{earlier_release, independent_check};
use xtask::command::Cmd;
use xtask::newcomer::{Newcomer, readme_commands};
use xtask::package;

const PREVIOUS_RELEASE: &str = "b4dcb61";
/// The only edit that a user makes to the generated inventory: filling in three host names.
const SET_NAMES: &str = "sed -i 's/^node\\([123]\\)$/pve\\1/' hosts.ini";

/// Verifies that each installation method runs the README's commands, replaces the previous release, and uninstalls
/// cleanly. The first method forms the cluster, and the others find it.
pub fn every_method(ctx: &ScenarioContext<'_>) -> Result<()> {
    let packages = package::package(ctx.project, &ctx.dir().join("packages"))?;
    let url = format!("git+file://{}", ctx.project.root().display());
    let previous = earlier_release::packages(ctx.project, PREVIOUS_RELEASE)?;
    let nodes = ctx.fresh(3)?;
    for (name, has_rust, install, uninstall) in [
        ("checkout", true, "pip install .", "pip uninstall"),
        ("wheel", false, "pip install ./", "pip uninstall"),
        ("tarball", false, "ansible-galaxy collection install ./", "rm -r "),
        ("url", true, "pip install git+URL", "pip uninstall"),
    ] {
        let mut user = Newcomer::new(name, has_rust)?;
        let mut work_dir = user.home().to_owned();
        match name {
            "wheel" | "tarball" => {
                for file in [&packages.wheel, &packages.tarball] {
                    fs::copy(file, work_dir.join(file.file_name().unwrap_or_default()))?;
                }
            }
            "checkout" => {
                work_dir.push("checkout");
                Cmd::new("git").args(["clone", "--quiet"]).arg(ctx.project.root()).arg(&work_dir).read()?;
            }
            // pip builds a URL from scratch for each installation. The checkout covers the optimised build.
            _ => user.set_env("CARGO_PROFILE_PIP_OPT_LEVEL", "0".to_owned()),
        }
        if name == "tarball" || name == "url" {
            user.run("pip install 'ansible-core>=2.19'")?;
        }
        // `pip install .` is also a prefix of the command that installs the wheel, so the checkout needs an exact
        // match.
        let commands = match name {
            // The README contains no URL to install from.
            "url" => vec![install.to_owned()],
            _ => readme_commands(ctx.project, install)?,
        };
        let line = commands
            .iter()
            .find(|line| name != "checkout" || *line == install)
            .context("the README does not contain the install command")?;
        let suggested = if name == "url" { Some(suggested_command(&user, &url, line)?) } else { None };
        user.run_in(&work_dir, &suggested.as_ref().unwrap_or(line).replace("git+URL", &url))?;
        form_cluster(ctx, &nodes, &mut user, &work_dir)
            .with_context(|| format!("installed from the {name}"))?;
        let uninstall = readme_commands(ctx.project, uninstall)?.join("; ");
        user.run(&uninstall)?;

        user.run(&match name {
            "tarball" => format!("ansible-galaxy collection install {}", previous.tarball.display()),
            _ => format!("pip install {}", previous.wheel.display()),
        })?;
        ensure_version(&user, "0.1.0")?;
        user.run_in(&work_dir, &line.replace("git+URL", &url))?;
        ensure_version(&user, env!("CARGO_PKG_VERSION"))?;
        user.run_in(&work_dir, "ansible-playbook -i hosts.ini sddc.pve.check")?;
        user.run(&uninstall)?;
        user.run("rm -rf checkout sddc?pve-*")?;
        ensure_eq("leftover files", &Vec::<String>::new(), &user.leftover_files()?)?;
        println!("  {name}: installed, ran site, replaced {PREVIOUS_RELEASE}, uninstalled");
    }
    Ok(())
}

/// Verifies that Ansible finds exactly one copy of the collection, with this version.
fn ensure_version(user: &Newcomer, version: &str) -> Result<()> {
    let listing = user.run("ansible-galaxy collection list sddc.pve")?;
    let versions = listing.lines().filter_map(|line| line.strip_prefix("sddc.pve ")).map(str::trim);
    ensure_eq("installed versions", &vec![version], &versions.collect())
}

/// Returns the command that the first task suggests after ansible-galaxy has installed from the URL. That installation
/// has no binary, and Ansible finds it first. The suggested command removes it, and must end with `line`.
fn suggested_command(user: &Newcomer, url: &str, line: &str) -> Result<String> {
    user.run(&format!("ansible-galaxy collection install {url}"))?;
    let output = user.run("! ansible-playbook sddc.pve.site")?;
    let command = output.lines().find_map(|line| Some(line.split_once("run `")?.1.split_once('`')?.0));
    let command = command.with_context(|| format!("the first task suggests no command: {output}"))?;
    ensure!(command.ends_with(line), "the first task suggests {command:?} instead of {line:?}");
    Ok(command.to_owned())
}

/// Forms a cluster by running the README's commands in order, starting with the one that generates the inventory.
fn form_cluster(
    ctx: &ScenarioContext<'_>,
    nodes: &[Node],
    user: &mut Newcomer,
    work_dir: &Path,
) -> Result<()> {
    user.set_env("ANSIBLE_SSH_COMMON_ARGS", format!("-F {}", ctx.ssh_config(user.home())?.display()));
    for line in readme_commands(ctx.project, "ansible-playbook sddc.pve.inventory")? {
        user.run_in(work_dir, &line)?;
    }
    user.run_in(work_dir, SET_NAMES)?;
    for line in readme_commands(ctx.project, "ansible-playbook -i hosts.ini")? {
        user.run_in(work_dir, &line)?;
    }
    // An inventory with only host names results in one link.
    independent_check::await_healthy(&ctx.lab, nodes, 1).map(drop)
}
