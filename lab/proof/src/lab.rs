//! `cargo xtask lab`: the lab of a checkout, with the emulator as it is now. Reads the command line; what it does is in the crate
//! `lab-nodes`, and what only the project's tests need in `lab/`.

mod bad_networks;
mod machine;
mod rack;
mod selftest;
mod server;
mod status;
mod wired;

use std::path::Path;
use std::process::ExitStatus;

use anyhow::{Context, Result, bail};
use lab_nodes::base::KEYRING;
use lab_nodes::image::Recipe;
use lab_nodes::{lock, log_progress};

pub use bad_networks::BadNetworks;
pub use lab_nodes::engine::exec;
pub use lab_nodes::layout::{CLUSTER, LINKS, Node};
pub use lab_nodes::{Lab, layout};
pub use machine::Machine;
pub use rack::Rack;
pub use server::{Make, Server};

use xtask::project::Project;
use xtask::{build, tool};

const HELP: &str = "\
cargo xtask lab COMMAND

  up [--nodes N] [--disks N]
                            build the image, start N nodes (3), wait until they are ready;
                            with disks each has so many of its own, and Ceph's packages
  base                      only make Debian for the nodes, which needs no emulator
  down [--images]           remove nodes, networks and volumes; and the images
  status                    what runs, and how
  add NODE [--disks N]      one more node
  reset [NODE…] [--disks N] recreate nodes, as freshly installed (all, when none is named)
  start|stop|kill NODE      switch on, shut down, take the power away
  cut|heal NODE [--link N]  unplug or plug the network (of every link, when none is named)
  disk fail|heal NODE N     have disk N of a node answer with I/O errors, or work again
  slow NODE FACTOR|off      PVE's own slowness, as a multiple of what was measured
  fault NODE JSON|off       faults of PVE's layer (lab/emulator/src/faults.rs names them)
  delays on|off             the same for all nodes: as measured, or none
  exec NODE [--] COMMAND…   run a command on a node without ssh
  ssh NODE [COMMAND…]       log in to a node
  login [NODE…]             prove that root gets in by a new ssh connection (to all, when none is named)
  logs NODE [ARGS…]         the journal of a node, with arguments of journalctl
  snapshot NODE             files of /etc and /root/.ssh with mode, owner and content's hash, to compare
  selftest                  prove nodes, networks, corosync and faults (recreates the nodes)

Nodes are pve1, pve2, … on 10.88.0.11, … (link 0) and 10.89.0.11, … (link 1); with SDDC_PVE_LAB=1 a second lab
runs beside them on 10.90.0.11 and 10.91.0.11, and so on to 9. up, add, reset
and selftest take --emulator FILE in place of building pve-lab. Key, known hosts and inventory are under target/lab,
with the number behind it where there is one.
";

/// The command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let (command, rest) = match args.split_first() {
        Some((command, rest)) => (command.as_str(), rest),
        None => ("help", args),
    };
    let words: Vec<&str> = rest.iter().map(String::as_str).collect();
    // Two of these at once would pull each other's cables.
    let changes = ["up", "down", "add", "reset", "start", "stop", "kill", "cut", "heal", "disk", "selftest"];
    let _lock = if changes.contains(&command) { Some(lock::acquire(&project.lab())?) } else { None };
    match (command, words.as_slice()) {
        ("help" | "--help" | "-h", _) => print!("{HELP}"),
        ("up", options) => {
            let mut options = Options::parse(options, &["--nodes", "--disks", "--emulator"])?;
            let count = options.number("--nodes")?;
            let mut lab = open(project)?;
            lab.disks = options.number("--disks")?;
            options.emulator(&mut lab)?;
            for node in lab.up(count.unwrap_or(layout::DEFAULT_NODES))? {
                log_progress(&format!("{node} has an older image or other disks: `cargo xtask lab reset` renews it"));
            }
            status::print()?;
        }
        ("add" | "reset", nodes) => {
            let mut options = Options::parse(nodes, &["--disks", "--emulator"])?;
            let mut lab = open(project)?;
            lab.disks = options.number("--disks")?;
            options.emulator(&mut lab)?;
            match (command, options.nodes()?.as_slice()) {
                ("add", []) => bail!("name the node to add: cargo xtask lab add pve4"),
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
            leave_with(open(project)?.attach(node.parse()?, argv)?)
        }
        ("ssh", [node, argv @ ..]) => leave_with(open(project)?.log_in(node.parse()?, argv)?),
        ("login", []) => open(project)?.verify_root_login(&Lab::nodes()?, "now")?,
        ("login", nodes) => open(project)?.verify_root_login(&Options::parse(nodes, &[])?.nodes()?, "now")?,
        ("logs", [node, options @ ..]) => {
            let argv = [&["journalctl", "--no-pager"], options].concat();
            leave_with(open(project)?.attach(node.parse()?, &argv)?)
        }
        ("snapshot", [node]) => print!("{}", open(project)?.snapshot(node.parse()?)?),
        ("selftest", options) => {
            let mut options = Options::parse(options, &["--emulator"])?;
            let mut lab = open(project)?;
            options.emulator(&mut lab)?;
            selftest::run(&lab)?;
        }
        _ => bail!("cargo xtask lab {} is not understood\n\n{HELP}", args.join(" ")),
    }
    Ok(())
}

/// The checkout's lab, whatever runs of it.
pub fn open(project: &Project) -> Result<Lab<'_>> {
    tool::require_docker()?;
    tool::require("ssh", "openssh-client")?;
    // With these an image is made without a registry.
    tool::require("mmdebstrap", "mmdebstrap")?;
    tool::ensure_installed("Debian's keyring", "debian-archive-keyring", || Path::new(KEYRING).is_file())?;
    Lab::open(&project.lab(), recipe(project))
}

/// With the emulator of the development build.
fn recipe(project: &Project) -> Recipe<'_> {
    Recipe::new(|| {
        build::ensure_dev_build(project)?;
        build::dev_binary(project, "pve-lab")
    })
}

/// What a command took for itself ends with its own exit status.
fn leave_with(status: ExitStatus) {
    if !status.success() {
        std::process::exit(status.code().unwrap_or(1));
    }
}

/// Options with a value, and what stands between them.
struct Options {
    given: Vec<(String, String)>,
    words: Vec<String>,
}

impl Options {
    fn parse(args: &[&str], known: &[&str]) -> Result<Options> {
        let mut options = Options { given: Vec::new(), words: Vec::new() };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            if known.contains(arg) {
                let value = args.next().with_context(|| format!("{arg} takes a value"))?;
                options.given.push((arg.to_string(), value.to_string()));
            } else if arg.starts_with('-') {
                bail!("unknown option {arg:?}\n\n{HELP}");
            } else {
                options.words.push(arg.to_string());
            }
        }
        Ok(options)
    }

    fn take(&mut self, name: &str) -> Option<String> {
        let at = self.given.iter().position(|(given, _)| given == name)?;
        Some(self.given.remove(at).1)
    }

    fn number(&mut self, name: &str) -> Result<Option<u8>> {
        self.take(name).map(|word| word.parse().with_context(|| format!("{name} takes a number"))).transpose()
    }

    fn emulator(&mut self, lab: &mut Lab<'_>) -> Result<()> {
        self.take("--emulator").map_or(Ok(()), |path| lab.use_emulator(path.into()))
    }

    fn nodes(&self) -> Result<Vec<Node>> {
        self.words.iter().map(|word| word.parse()).collect()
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
