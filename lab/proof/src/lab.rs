//! `cargo xtask lab`: manages the checkout's lab, using the current build of the emulator. This file parses the command
//! line. The commands are implemented in the `lab-nodes` crate, and the parts that only this project's tests need are
//! in `lab/`.

mod impairments;
mod machine;
mod rack;
mod selftest;
mod server;
mod status;
mod vm_network;

use std::path::Path;
use std::process::ExitStatus;

use anyhow::{Context, Result, bail};
use lab_nodes::base::KEYRING;
use lab_nodes::image::Recipe;
use lab_nodes::{lock, log_progress};

pub use impairments::NetworkImpairments;
pub use lab_nodes::engine::exec;
pub use lab_nodes::layout::{CLUSTER, LINKS, Node};
pub use lab_nodes::{Lab, layout};
pub use machine::{Boot, Machine};
pub use rack::Rack;
pub use server::{Server, ServerKind};

use xtask::project::Project;
use xtask::{build, tool};

const HELP: &str = "\
cargo xtask lab COMMAND

  up [--nodes N] [--disks N]
                            build the image, start N nodes (default 3), wait until they are ready;
                            --disks gives each node N disks and the Ceph packages
  base                      build only the Debian image, which needs no emulator
  down [--images]           remove nodes, networks, volumes and optionally the images
  status                    show each node's state
  add NODE [--disks N]      add a node
  reset [NODE…] [--disks N] recreate nodes as freshly installed (default: all)
  start|stop|kill NODE      power on, shut down, or cut the power
  cut|heal NODE [--link N]  disconnect or reconnect the network (default: all links)
  disk fail|heal NODE N     make disk N return I/O errors, or work again
  slow NODE FACTOR|off      set PVE's delays as a multiple of the measured ones
  fault NODE JSON|off       inject faults into the PVE layer (see lab/emulator/src/faults.rs)
  delays on|off             turn the measured delays on or off on all nodes
  exec NODE [--] COMMAND…   run a command on a node without SSH
  ssh NODE [COMMAND…]       log in to a node
  login [NODE…]             verify that root can open a new SSH connection (default: all)
  logs NODE [ARGS…]         show a node's journal, passing ARGS to journalctl
  snapshot NODE             list the files in /etc and /root/.ssh with mode, owner and hash
  selftest                  test nodes, networks, corosync and faults (recreates the nodes)

The nodes are pve1, pve2, … at 10.88.0.11, … (link 0) and 10.89.0.11, … (link 1). SDDC_PVE_LAB=1 selects a second
lab at 10.90.0.11 and 10.91.0.11, and so on up to 9. up, add, reset and selftest accept --emulator FILE instead of
building pve-lab. The key, known hosts and inventory are in target/lab (with the lab number appended, if set).
";

/// Runs a `lab` subcommand.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let (command, rest) = match args.split_first() {
        Some((command, rest)) => (command.as_str(), rest),
        None => ("help", args),
    };
    let arguments: Vec<&str> = rest.iter().map(String::as_str).collect();
    // These commands would interfere with each other if they ran concurrently.
    let mutating_commands =
        ["up", "down", "add", "reset", "start", "stop", "kill", "cut", "heal", "disk", "selftest"];
    let _lock =
        if mutating_commands.contains(&command) { Some(lock::acquire(&project.lab())?) } else { None };
    match (command, arguments.as_slice()) {
        ("help" | "--help" | "-h", _) => print!("{HELP}"),
        ("up", options) => {
            let mut options = Options::parse(options, &["--nodes", "--disks", "--emulator"])?;
            let count = options.number("--nodes")?;
            let mut lab = open(project)?;
            lab.disks = options.number("--disks")?;
            options.apply_emulator(&mut lab)?;
            for node in lab.up(count.unwrap_or(layout::DEFAULT_NODES))? {
                log_progress(&format!(
                    "{node} has an outdated image or different disks: recreate it with `cargo xtask lab reset`"
                ));
            }
            status::print()?;
        }
        ("add" | "reset", options) => {
            let mut options = Options::parse(options, &["--disks", "--emulator"])?;
            let mut lab = open(project)?;
            lab.disks = options.number("--disks")?;
            options.apply_emulator(&mut lab)?;
            match (command, options.nodes()?.as_slice()) {
                ("add", []) => bail!("specify the node to add, for example: cargo xtask lab add pve4"),
                ("add", nodes) => lab.add(nodes)?,
                (_, []) => lab.reset(&Lab::nodes()?)?,
                (_, nodes) => lab.reset(nodes)?,
            }
        }
        ("base", []) => open(project)?.ensure_base_layer()?,
        ("down", []) => open(project)?.down(false)?,
        ("down", ["--images"]) => open(project)?.down(true)?,
        ("status", []) => status::print()?,
        ("start", [node]) => open(project)?.start(node.parse()?)?,
        ("stop", [node]) => open(project)?.stop(node.parse()?)?,
        ("kill", [node]) => open(project)?.kill(node.parse()?)?,
        ("cut", [node]) => open(project)?.unplug(node.parse()?, None)?,
        ("cut", [node, "--link", link]) => open(project)?.unplug(node.parse()?, Some(link.parse()?))?,
        ("heal", [node]) => open(project)?.plug_in(node.parse()?, None)?,
        ("heal", [node, "--link", link]) => open(project)?.plug_in(node.parse()?, Some(link.parse()?))?,
        ("disk", [verb @ ("fail" | "heal"), node, number]) => {
            let number = number.parse().context("disks are numbered from 1")?;
            open(project)?.set_disk_failed(node.parse()?, number, *verb == "fail")?;
        }
        ("slow", [node, factor]) => open(project)?.set_delay_factor(node.parse()?, Some(factor))?,
        ("fault", [node, "off"]) => open(project)?.set_emulator_faults(node.parse()?, None)?,
        ("fault", [node, faults]) => open(project)?.set_emulator_faults(node.parse()?, Some(faults))?,
        ("delays", ["on"]) => open(project)?.set_delays(true)?,
        ("delays", ["off"]) => open(project)?.set_delays(false)?,
        ("exec", [node, "--", argv @ ..] | [node, argv @ ..]) if !argv.is_empty() => {
            exit_on_failure(open(project)?.attach(node.parse()?, argv)?)
        }
        ("ssh", [node, argv @ ..]) => exit_on_failure(open(project)?.log_in(node.parse()?, argv)?),
        ("login", []) => open(project)?.verify_root_login(&Lab::nodes()?, "now")?,
        ("login", nodes) => open(project)?.verify_root_login(&Options::parse(nodes, &[])?.nodes()?, "now")?,
        ("logs", [node, options @ ..]) => {
            let argv = [&["journalctl", "--no-pager"], options].concat();
            exit_on_failure(open(project)?.attach(node.parse()?, &argv)?)
        }
        ("snapshot", [node]) => print!("{}", open(project)?.snapshot(node.parse()?)?),
        ("selftest", options) => {
            let mut options = Options::parse(options, &["--emulator"])?;
            let mut lab = open(project)?;
            options.apply_emulator(&mut lab)?;
            selftest::run(&lab)?;
        }
        _ => bail!("invalid command: cargo xtask lab {}\n\n{HELP}", args.join(" ")),
    }
    Ok(())
}

/// Opens the checkout's lab, whether or not any of its nodes are running.
pub fn open(project: &Project) -> Result<Lab<'_>> {
    tool::require_docker()?;
    tool::require("ssh", "openssh-client")?;
    // These two are needed to build an image without a registry.
    tool::require("mmdebstrap", "mmdebstrap")?;
    tool::ensure_installed("Debian's keyring", "debian-archive-keyring", || Path::new(KEYRING).is_file())?;
    Lab::open(&project.lab(), recipe(project))
}

/// Returns the image recipe, which uses the development build of the emulator.
fn recipe(project: &Project) -> Recipe<'_> {
    Recipe::new(|| {
        build::ensure_dev_build(project)?;
        build::dev_binary(project, build::LAB_PROGRAM)
    })
}

/// If a command run on a node failed, exits with that command's status.
fn exit_on_failure(status: ExitStatus) {
    if !status.success() {
        std::process::exit(status.code().unwrap_or(1));
    }
}

/// Parsed arguments: options with their values, and positional arguments.
struct Options {
    values: Vec<(String, String)>,
    positional: Vec<String>,
}

impl Options {
    fn parse(args: &[&str], value_options: &[&str]) -> Result<Options> {
        let mut options = Options { values: Vec::new(), positional: Vec::new() };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            if value_options.contains(arg) {
                let value = args.next().with_context(|| format!("{arg} requires a value"))?;
                options.values.push((arg.to_string(), value.to_string()));
            } else if arg.starts_with('-') {
                bail!("unknown option {arg:?}\n\n{HELP}");
            } else {
                options.positional.push(arg.to_string());
            }
        }
        Ok(options)
    }

    fn take(&mut self, name: &str) -> Option<String> {
        let index = self.values.iter().position(|(option, _)| option == name)?;
        Some(self.values.remove(index).1)
    }

    fn number(&mut self, name: &str) -> Result<Option<u8>> {
        self.take(name)
            .map(|value| value.parse().with_context(|| format!("{name} requires a number")))
            .transpose()
    }

    fn apply_emulator(&mut self, lab: &mut Lab<'_>) -> Result<()> {
        self.take("--emulator").map_or(Ok(()), |path| lab.use_emulator(path.into()))
    }

    fn nodes(&self) -> Result<Vec<Node>> {
        self.positional.iter().map(|value| value.parse()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_distinguished_from_nodes() {
        let mut options = Options::parse(&["pve1", "--emulator", "/x", "pve2"], &["--emulator"]).unwrap();
        assert_eq!(options.take("--emulator").as_deref(), Some("/x"));
        assert_eq!(options.nodes().unwrap(), Node::first(2));
        assert!(Options::parse(&["--emulator"], &["--emulator"]).is_err());
        assert!(Options::parse(&["--force"], &["--emulator"]).is_err());
    }
}
