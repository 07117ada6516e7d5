//! The collection as each of its users installs it: by the lines of the README, in a home outside of the checkout, with an
//! inventory of three names and no `ansible.cfg`.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::scene::{Scene, same};
use crate::{against, second_opinion};
use xtask::command::Cmd;
use xtask::newcomer::{Newcomer, readme_commands};
use xtask::package;

const FORMER: &str = "b4dcb61";
/// What a person does with the inventory that was written: three names, and nothing else.
const NAMES: &str = "sed -i 's/^node\\([123]\\)$/pve\\1/' hosts.ini";

/// Each way to install forms a cluster, replaces the former release, and goes again.
pub fn every_way(scene: &Scene<'_>) -> Result<()> {
    let packages = package::package(scene.project, &scene.dir().join("packages"))?;
    let url = format!("git+file://{}", scene.project.root().display());
    let former = against::packages(scene.project, FORMER)?;
    for (name, has_rust, install, uninstall) in [
        ("wheel", false, "pip install ./", "pip uninstall"),
        ("tarball", false, "ansible-galaxy collection install ./", "rm -r "),
        ("url", true, "pip install git+URL", "pip uninstall"),
        ("checkout", true, "pip install .", "pip uninstall"),
    ] {
        let mut user = Newcomer::new(name, has_rust)?;
        let mut present = user.home().to_owned();
        match name {
            "wheel" | "tarball" => {
                for file in [&packages.wheel, &packages.tarball] {
                    fs::copy(file, present.join(file.file_name().unwrap_or_default()))?;
                }
            }
            "checkout" => {
                present.push("checkout");
                Cmd::new("git").args(["clone", "--quiet"]).arg(scene.project.root()).arg(&present).read()?;
            }
            _ => {}
        }
        if name == "tarball" || name == "url" {
            user.run("pip install 'ansible-core>=2.19'")?;
        }
        // `pip install .` also begins a line that names a file.
        let lines = match name {
            // The README has no address to give.
            "url" => vec![install.to_owned()],
            _ => readme_commands(scene.project, install)?,
        };
        let line =
            lines.iter().find(|line| name != "checkout" || *line == install).context("no such line")?;
        let reported = if name == "url" { Some(says_what_to_run(&user, &url, line)?) } else { None };
        user.run_in(&present, &reported.as_ref().unwrap_or(line).replace("git+URL", &url))?;
        forms(scene, &mut user, &present).with_context(|| format!("installed from the {name}"))?;
        let uninstall = readme_commands(scene.project, uninstall)?.join("; ");
        user.run(&uninstall)?;

        user.run(&match name {
            "tarball" => format!("ansible-galaxy collection install {}", former.tarball.display()),
            _ => format!("pip install {}", former.wheel.display()),
        })?;
        has_version(&user, "0.1.0")?;
        user.run_in(&present, &line.replace("git+URL", &url))?;
        has_version(&user, env!("CARGO_PKG_VERSION"))?;
        user.run_in(&present, "ansible-playbook -i hosts.ini sddc.pve.check")?;
        user.run(&uninstall)?;
        user.run("rm -rf checkout sddc?pve-*")?;
        same("files left", &Vec::<String>::new(), &user.leftover_files()?)?;
        println!("  {name}: installed, forms a cluster, replaces {FORMER}, removed");
    }
    Ok(())
}

/// Ansible finds one copy, and it has this version.
fn has_version(user: &Newcomer, version: &str) -> Result<()> {
    let listed = user.run("ansible-galaxy collection list sddc.pve")?;
    let versions = listed.lines().filter_map(|line| line.strip_prefix("sddc.pve ")).map(str::trim);
    same("installed versions", &vec![version], &versions.collect())
}

/// ansible-galaxy installs from the URL too, but no binary, and its copy is found first. The command that the first task says
/// removes the copy and ends with this line.
fn says_what_to_run(user: &Newcomer, url: &str, line: &str) -> Result<String> {
    user.run(&format!("ansible-galaxy collection install {url}"))?;
    let output = user.run("! ansible-playbook sddc.pve.site")?;
    let command = output.lines().find_map(|line| Some(line.split_once("run `")?.1.split_once('`')?.0));
    let command = command.with_context(|| format!("the first task says no command: {output}"))?;
    ensure!(command.ends_with(line), "the first task says {command:?}, not {line:?}");
    Ok(command.to_owned())
}

/// The README's lines from the inventory on, typed in one go.
fn forms(scene: &Scene<'_>, user: &mut Newcomer, present: &Path) -> Result<()> {
    let nodes = scene.fresh(3)?;
    user.set_env("ANSIBLE_SSH_COMMON_ARGS", format!("-F {}", scene.ssh_config(user.home())?.display()));
    for line in readme_commands(scene.project, "ansible-playbook sddc.pve.inventory")? {
        user.run_in(present, &line)?;
    }
    user.run_in(present, NAMES)?;
    for line in readme_commands(scene.project, "ansible-playbook -i hosts.ini")? {
        user.run_in(present, &line)?;
    }
    // Three names give one link.
    second_opinion::await_healthy(&scene.lab, &nodes, 1).map(drop)
}
